//! The settings that only the leader acts on. They belong to the cluster, so that it does not matter who leads.

use std::fmt;

use super::limits;

/// The value of `--auto-compaction-mode` and `--auto-compaction-retention`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AutoCompaction {
    /// No automatic compaction.
    #[default]
    Off,
    /// Keep the revisions of this many milliseconds.
    Periodic(u64),
    /// Keep this number of revisions.
    Revision(i64),
}

/// The settings of a cluster, or those that one member's flags ask for. Each field is named after its flag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// The history to keep.
    pub auto_compaction: AutoCompaction,
    /// Whether a slow leader hands over by itself.
    pub auto_leader_transfer: bool,
    /// Time between checks whether a downgrade is complete; 0 for none.
    pub downgrade_check_ms: u64,
    /// Maximum number of learners.
    pub max_learners: u64,
    /// Whether members that have lost their data are replaced when they ask for it.
    pub replace_lost_member: bool,
    /// Whether changes of the membership that endanger the quorum are refused.
    pub strict_reconfig_check: bool,
    /// The continuous backup.
    pub backup: Option<BackupPolicy>,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        ClusterSettings {
            auto_compaction: AutoCompaction::Off,
            auto_leader_transfer: true,
            downgrade_check_ms: limits::DOWNGRADE_CHECK_MS,
            max_learners: limits::MAX_LEARNERS as u64,
            replace_lost_member: false,
            strict_reconfig_check: true,
            backup: None,
        }
    }
}

impl ClusterSettings {
    /// The name of each flag, and its value for a reader.
    pub fn flags(&self) -> [(&'static str, String); 10] {
        let ClusterSettings {
            auto_compaction,
            auto_leader_transfer,
            downgrade_check_ms,
            max_learners,
            replace_lost_member,
            strict_reconfig_check,
            backup,
        } = self;
        let retention = match auto_compaction {
            AutoCompaction::Off => "0".to_owned(),
            AutoCompaction::Periodic(ms) => duration(*ms),
            AutoCompaction::Revision(revisions) => format!("{revisions} revisions"),
        };
        let backup = backup.as_ref();
        let or_none = |value: Option<String>| value.unwrap_or_else(|| "none".to_owned());
        [
            ("auto-compaction-retention", retention),
            ("auto-leader-transfer", auto_leader_transfer.to_string()),
            ("backup-interval", or_none(backup.map(|it| duration(it.interval_ms)))),
            ("backup-key-file", or_none(backup.and_then(|it| it.key).map(|key| key.to_string()))),
            ("backup-retention", or_none(backup.map(|it| duration(it.retention_ms)))),
            ("backup-url", or_none(backup.map(|it| it.url.clone()))),
            ("downgrade-check-time", duration(*downgrade_check_ms)),
            ("max-learners", max_learners.to_string()),
            ("replace-lost-member", replace_lost_member.to_string()),
            ("strict-reconfig-check", strict_reconfig_check.to_string()),
        ]
    }
}

/// In the largest unit that is exact.
fn duration(ms: u64) -> String {
    let units = [(3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}

/// Where and how a cluster is backed up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupPolicy {
    /// The destination.
    pub url: String,
    /// The key of new objects.
    pub key: Option<KeyId>,
    /// Time between two uploads of the log.
    pub interval_ms: u64,
    /// Time for which a state can be restored.
    pub retention_ms: u64,
}

/// Identifies a backup key without revealing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyId(pub u64);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// How far a backup has got. Times are in milliseconds since the Unix epoch, by the clock of whoever has noted them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupHealth {
    /// `None` until the destination has a complete base.
    pub end: Option<BackupEnd>,
    /// The time up to which it has all writes.
    pub complete_ms: i64,
    /// The time of the last restore point that was verified, or else that at which the backup began.
    pub verified_ms: i64,
}

/// The last log entry that can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupEnd {
    /// The id under which the cluster is saved.
    pub cluster_id: u64,
    /// The number of its history.
    pub history: u32,
    /// The index of the entry.
    pub index: u64,
}

/// What the leader keeps in the replicated state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsRecord {
    /// The cluster's settings.
    pub settings: ClusterSettings,
    /// `None` without a backup.
    pub health: Option<BackupHealth>,
}

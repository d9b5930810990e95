//! The cluster's settings on the wire, and the leader's question about a member's own. The question and its answer
//! travel like a [read](super::read).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{decode_exact, encode_into};
use crate::types::{
    AutoCompaction, BackupEnd, BackupHealth, BackupPolicy, ClusterSettings, KeyId, SettingsRecord,
};

/// No read begins with this byte, so a release that does not know the question declines it.
const QUESTION: u8 = 20;

/// What the leader tells a member, which answers with a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The leader's term.
    pub term: u64,
    /// `None` until the leader knows the cluster's settings.
    pub record: Option<SettingsRecord>,
    /// The leader's clock, to which the times of the record refer.
    pub now_ms: i64,
    /// Whether a leader has found the record's end in the backup, as opposed to reading it from the state.
    pub is_end_checked: bool,
    /// Whether the member is to try writing to the backup.
    pub wants_probe: bool,
}

/// What a member's flags ask for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    pub settings: ClusterSettings,
    /// The backup keys that it has besides the one in `settings`.
    pub other_keys: Vec<KeyId>,
    /// Whether `--backup-retention` was given.
    pub has_retention: bool,
    /// Whether it has `--backup-url=none`.
    pub ends_backup: bool,
    /// Whether it was asked to write to the backup, and could.
    pub has_probed: bool,
    /// Its clock.
    pub now_ms: i64,
}

#[derive(PartialEq, Serialize, Deserialize)]
enum CompactionV1 {
    Off,
    Periodic(u64),
    Revision(i64),
}

#[derive(PartialEq, Serialize, Deserialize)]
struct SettingsV1 {
    auto_compaction: CompactionV1,
    auto_leader_transfer: bool,
    downgrade_check_ms: u64,
    max_learners: u64,
    replace_lost_member: bool,
    strict_reconfig_check: bool,
    backup: Option<PolicyV1>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct PolicyV1 {
    url: String,
    key: Option<u64>,
    interval_ms: u64,
    retention_ms: u64,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct HealthV1 {
    /// Cluster id, history and index.
    end: Option<(u64, u32, u64)>,
    complete_ms: i64,
    verified_ms: i64,
}

#[derive(PartialEq, Serialize, Deserialize)]
pub(super) struct RecordV1 {
    settings: SettingsV1,
    health: Option<HealthV1>,
}

impl From<&ClusterSettings> for SettingsV1 {
    fn from(settings: &ClusterSettings) -> Self {
        SettingsV1 {
            auto_compaction: match settings.auto_compaction {
                AutoCompaction::Off => CompactionV1::Off,
                AutoCompaction::Periodic(ms) => CompactionV1::Periodic(ms),
                AutoCompaction::Revision(revisions) => CompactionV1::Revision(revisions),
            },
            auto_leader_transfer: settings.auto_leader_transfer,
            downgrade_check_ms: settings.downgrade_check_ms,
            max_learners: settings.max_learners,
            replace_lost_member: settings.replace_lost_member,
            strict_reconfig_check: settings.strict_reconfig_check,
            backup: settings.backup.as_ref().map(|policy| PolicyV1 {
                url: policy.url.clone(),
                key: policy.key.map(|key| key.0),
                interval_ms: policy.interval_ms,
                retention_ms: policy.retention_ms,
            }),
        }
    }
}

impl From<SettingsV1> for ClusterSettings {
    fn from(mirror: SettingsV1) -> Self {
        ClusterSettings {
            auto_compaction: match mirror.auto_compaction {
                CompactionV1::Off => AutoCompaction::Off,
                CompactionV1::Periodic(ms) => AutoCompaction::Periodic(ms),
                CompactionV1::Revision(revisions) => AutoCompaction::Revision(revisions),
            },
            auto_leader_transfer: mirror.auto_leader_transfer,
            downgrade_check_ms: mirror.downgrade_check_ms,
            max_learners: mirror.max_learners,
            replace_lost_member: mirror.replace_lost_member,
            strict_reconfig_check: mirror.strict_reconfig_check,
            backup: mirror.backup.map(|PolicyV1 { url, key, interval_ms, retention_ms }| BackupPolicy {
                url,
                key: key.map(KeyId),
                interval_ms,
                retention_ms,
            }),
        }
    }
}

impl From<&SettingsRecord> for RecordV1 {
    fn from(record: &SettingsRecord) -> Self {
        let health = record.health.map(|BackupHealth { end, complete_ms, verified_ms }| HealthV1 {
            end: end.map(|end| (end.cluster_id, end.history, end.index)),
            complete_ms,
            verified_ms,
        });
        RecordV1 { settings: (&record.settings).into(), health }
    }
}

impl From<RecordV1> for SettingsRecord {
    fn from(mirror: RecordV1) -> Self {
        let health = mirror.health.map(|HealthV1 { end, complete_ms, verified_ms }| BackupHealth {
            end: end.map(|(cluster_id, history, index)| BackupEnd { cluster_id, history, index }),
            complete_ms,
            verified_ms,
        });
        SettingsRecord { settings: mirror.settings.into(), health }
    }
}

pub fn encode_question(question: &Question) -> Bytes {
    let Question { term, record, now_ms, is_end_checked, wants_probe } = question;
    let (mut buffer, record) = (vec![QUESTION], record.as_ref().map(RecordV1::from));
    encode_into(&mut buffer, &(term, record, now_ms, is_end_checked, wants_probe));
    buffer.into()
}

/// `None` if `input` is something else.
pub fn decode_question(input: &[u8]) -> Option<Question> {
    let (term, record, now_ms, is_end_checked, wants_probe): (_, Option<RecordV1>, _, _, _) =
        decode_exact("question about settings", input.strip_prefix(&[QUESTION])?).ok()?;
    Some(Question { term, record: record.map(Into::into), now_ms, is_end_checked, wants_probe })
}

pub fn encode_report(report: &Report) -> Bytes {
    let Report { settings, other_keys, has_retention, ends_backup, has_probed, now_ms } = report;
    let (mut buffer, keys) = (Vec::new(), Vec::from_iter(other_keys.iter().map(|key| key.0)));
    encode_into(
        &mut buffer,
        &(SettingsV1::from(settings), keys, has_retention, ends_backup, has_probed, now_ms),
    );
    buffer.into()
}

pub fn decode_report(input: &[u8]) -> Option<Report> {
    let (settings, keys, has_retention, ends_backup, has_probed, now_ms): (SettingsV1, Vec<u64>, _, _, _, _) =
        decode_exact("report of settings", input).ok()?;
    let other_keys = keys.into_iter().map(KeyId).collect();
    Some(Report { settings: settings.into(), other_keys, has_retention, ends_backup, has_probed, now_ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let policy = BackupPolicy { url: "u".into(), key: Some(KeyId(7)), interval_ms: 8, retention_ms: 9 };
        let settings = ClusterSettings {
            auto_compaction: AutoCompaction::Revision(2),
            downgrade_check_ms: 5,
            backup: Some(policy),
            ..ClusterSettings::default()
        };
        let end = Some(BackupEnd { cluster_id: 10, history: 11, index: 12 });
        let health = Some(BackupHealth { end, complete_ms: 3, verified_ms: 2 });
        let record = Some(SettingsRecord { settings: settings.clone(), health });
        let question = Question { term: 3, record, now_ms: 4, is_end_checked: true, wants_probe: false };
        let bytes = encode_question(&question);
        assert_eq!(
            bytes[..],
            [20, 3, 1, 2, 4, 1, 5, 1, 0, 1, 1, 1, b'u', 1, 7, 8, 9, 1, 1, 10, 11, 12, 6, 4, 8, 1, 0]
        );
        assert_eq!(decode_question(&bytes), Some(question));
        assert!(crate::store::codec::read::decode(&bytes).is_err(), "earlier releases decline it");
        let report =
            Report { settings, other_keys: vec![KeyId(1)], has_retention: true, ..Report::default() };
        assert_eq!(decode_report(&encode_report(&report)), Some(report));
    }
}

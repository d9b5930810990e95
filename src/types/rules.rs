//! The rules that contain a tenant: quotas of prefixes and limits of users (docs/operate/tenants.md).

use super::LeaseId;

/// A limit that is not set.
pub const UNLIMITED: u64 = u64::MAX;

/// What the keys with one prefix may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The size of all versions that are not compacted.
    pub bytes: u64,
    /// Live keys.
    pub keys: u64,
}

impl Quota {
    /// That of a prefix without a rule.
    pub const NONE: Quota = Quota { bytes: UNLIMITED, keys: UNLIMITED };
}

/// How much of its roles' permissions a user has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// All.
    Full,
    /// It may read, and keep its leases alive.
    ReadOnly,
    /// None.
    Suspended,
}

impl Standing {
    /// As in `--access`.
    pub fn name(self) -> &'static str {
        match self {
            Standing::Full => "full",
            Standing::ReadOnly => "read-only",
            Standing::Suspended => "suspended",
        }
    }
}

/// What one user may ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UserLimits {
    /// Per second and member.
    pub requests: u64,
    /// Per second and member.
    pub bytes: u64,
    /// In the whole cluster.
    pub leases: u64,
    /// On each member.
    pub watchers: u64,
    /// See [`Standing`].
    pub standing: Standing,
}

impl UserLimits {
    /// Those of a user without a rule.
    pub const NONE: UserLimits = UserLimits {
        requests: UNLIMITED,
        bytes: UNLIMITED,
        leases: UNLIMITED,
        watchers: UNLIMITED,
        standing: Standing::Full,
    };
}

/// A change of one rule. `None` keeps a limit as it is. Add variants at the end only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleChange {
    /// Changes a [`Quota`].
    Quota {
        /// Not empty.
        prefix: Vec<u8>,
        /// See [`Quota::bytes`].
        bytes: Option<u64>,
        /// See [`Quota::keys`].
        keys: Option<u64>,
    },
    /// Changes [`UserLimits`].
    Limits {
        /// The user's name.
        user: String,
        /// See [`UserLimits::requests`].
        requests: Option<u64>,
        /// See [`UserLimits::bytes`].
        bytes: Option<u64>,
        /// See [`UserLimits::leases`].
        leases: Option<u64>,
        /// See [`UserLimits::watchers`].
        watchers: Option<u64>,
        /// See [`UserLimits::standing`].
        standing: Option<Standing>,
    },
}

impl RuleChange {
    /// What it sets, as the flags of `etched util` name it.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let (numbers, standing) = match *self {
            RuleChange::Quota { bytes, keys, .. } => (vec![("bytes", bytes), ("keys", keys)], None),
            RuleChange::Limits { requests, bytes, leases, watchers, standing, .. } => (
                vec![("requests", requests), ("bytes", bytes), ("leases", leases), ("watchers", watchers)],
                standing,
            ),
        };
        let text = |limit: u64| if limit == UNLIMITED { "none".to_owned() } else { limit.to_string() };
        let numbers = numbers.into_iter().filter_map(|(name, limit)| Some((name, text(limit?))));
        numbers.chain(standing.map(|standing| ("access", standing.name().to_owned()))).collect()
    }
}

/// All rules, as they are stored. The use of a quota follows from the records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rules {
    /// By prefix.
    pub quotas: Vec<(Vec<u8>, Quota)>,
    /// By the user's name.
    pub users: Vec<(String, UserLimits)>,
    /// The leases that users were granted while their number was limited, by id.
    pub lease_owners: Vec<(LeaseId, String)>,
}

/// An operator's task that can be granted without the role root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Looking at sizes, load, rules and hashes.
    Inspect,
    /// Saving a snapshot.
    Snapshot,
    /// Compaction and defragmentation.
    Compact,
    /// Raising and disarming alarms.
    Alarm,
}

impl Duty {
    /// The name of the role that grants it.
    pub fn role(self) -> &'static str {
        match self {
            Duty::Inspect => "etched:inspect",
            Duty::Snapshot => "etched:snapshot",
            Duty::Compact => "etched:compact",
            Duty::Alarm => "etched:alarm",
        }
    }
}

//! Names of buckets, and of records in them.

/// Records by revision.
pub(crate) const KEY: &str = "key";
/// Leases by id.
pub(crate) const LEASE: &str = "lease";
/// Alarms, each as a key without a value.
pub(crate) const ALARM: &str = "alarm";
/// The enabled flag and the auth revision.
pub(crate) const AUTH: &str = "auth";
pub(crate) const AUTH_ENABLED: &str = "authEnabled";
pub(crate) const AUTH_REVISION: &str = "authRevision";
/// Users and roles by name.
pub(crate) const USERS: &str = "authUsers";
pub(crate) const ROLES: &str = "authRoles";
/// The cluster version.
pub(crate) const CLUSTER: &str = "cluster";
pub(crate) const CLUSTER_VERSION: &str = "clusterVersion";
/// Members by id in hexadecimal.
pub(crate) const MEMBERS: &str = "members";
pub(crate) const REMOVED_MEMBERS: &str = "members_removed";
/// Positions in log and history, and versions.
pub(crate) const META: &str = "meta";
pub(crate) const RAFT_MEMBERS: &str = "confState";
pub(crate) const APPLIED_INDEX: &str = "consistent_index";
pub(crate) const TERM: &str = "term";
pub(crate) const STORAGE_VERSION: &str = "storageVersion";
/// Revision of the last compaction, and of the last one whose records are all removed.
pub(crate) const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
pub(crate) const FINISHED_COMPACTION: &str = "finishedCompactRev";
/// Quotas and limits, in one record of the same name. etcd ignores this bucket.
pub(crate) const RULES: &str = "rules";
/// The chunks of the v2 store by number. etcd ignores this bucket.
pub(crate) const V2: &str = "v2";

/// The records of a small bucket, in order.
pub(super) type Records = Vec<(Vec<u8>, Vec<u8>)>;

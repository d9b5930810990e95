//! Names of buckets, and of records in them.

/// Records by revision.
pub(super) const KEY: &str = "key";
/// Leases by id.
pub(super) const LEASE: &str = "lease";
/// Alarms, each as a key without a value.
pub(super) const ALARM: &str = "alarm";
/// The enabled flag and the auth revision.
pub(super) const AUTH: &str = "auth";
pub(super) const AUTH_ENABLED: &str = "authEnabled";
pub(super) const AUTH_REVISION: &str = "authRevision";
/// Users and roles by name.
pub(super) const USERS: &str = "authUsers";
pub(super) const ROLES: &str = "authRoles";
/// The cluster version.
pub(super) const CLUSTER: &str = "cluster";
pub(super) const CLUSTER_VERSION: &str = "clusterVersion";
/// Members by id in hexadecimal.
pub(super) const MEMBERS: &str = "members";
pub(super) const REMOVED_MEMBERS: &str = "members_removed";
/// Positions in log and history, and versions.
pub(super) const META: &str = "meta";
pub(super) const RAFT_MEMBERS: &str = "confState";
pub(super) const APPLIED_INDEX: &str = "consistent_index";
pub(super) const TERM: &str = "term";
pub(super) const STORAGE_VERSION: &str = "storageVersion";
/// Revision of the last compaction, and of the last one whose records are all removed.
pub(super) const SCHEDULED_COMPACTION: &str = "scheduledCompactRev";
pub(super) const FINISHED_COMPACTION: &str = "finishedCompactRev";
/// The chunks of the v2 store by number. etcd ignores this bucket.
pub(super) const V2: &str = "v2";

/// The records of a small bucket, in order.
pub(super) type Records = Vec<(Vec<u8>, Vec<u8>)>;

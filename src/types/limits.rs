//! Limits and defaults (docs/reference/limits.md). Relations between them are checked at compile time.

/// Default size limit of a request (`--max-request-bytes`).
pub const MAX_REQUEST_BYTES: usize = 1_572_864;
/// Bytes that a gRPC message may have in addition to the request limit (etcd:M7).
pub const GRPC_OVERHEAD_BYTES: usize = 512 * 1024;
/// Default limit of operations in a transaction (`--max-txn-ops`, etcd:T1).
pub const MAX_TXN_OPS: usize = 128;
/// Maximum nesting of transactions. Bounds the stack of recursive functions.
pub const MAX_TXN_DEPTH: usize = 64;
/// Time after which a request is logged as slow (`--warning-unary-request-duration`).
pub const SLOW_REQUEST_MS: u64 = 300;
/// Time after which the application of log entries is logged as slow (`--warning-apply-duration`).
pub const SLOW_APPLY_MS: u64 = 100;
/// Default storage quota (`--quota-backend-bytes` 0).
pub const QUOTA_BYTES: i64 = 2 * 1024 * 1024 * 1024;
/// Memory of a record besides its key and value, about, and memory of a lease. The quota counts it.
pub const RECORD_OVERHEAD_BYTES: u64 = 128;
/// Size of an empty store, as the quota counts it.
pub const EMPTY_STORE_BYTES: u64 = 4096;
/// Default heartbeat interval.
pub const HEARTBEAT_INTERVAL_MS: u64 = 100;
/// Default election timeout.
pub const ELECTION_TIMEOUT_MS: u64 = 1000;
/// Maximum election timeout.
pub const MAX_ELECTION_TIMEOUT_MS: u64 = 50_000;
/// Minimum election timeout, in heartbeat intervals.
pub const MIN_ELECTION_HEARTBEATS: u64 = 5;
/// Default interval between progress notifications of a watcher (etcd:W18).
pub const PROGRESS_INTERVAL_MS: u64 = 600_000;
/// Minimum interval between progress notifications of a watcher.
pub const MIN_PROGRESS_INTERVAL_MS: u64 = 100;
/// Maximum number of pending proposals of a member.
pub const MAX_PENDING_PROPOSALS: usize = 5000;
/// Maximum total size of a member's pending proposals.
pub const MAX_PENDING_PROPOSAL_BYTES: usize = 256 * 1024 * 1024;
/// Default number of records that one step of physical compaction examines (etcd:C5).
pub const COMPACTION_BATCH_LIMIT: usize = 1000;
/// Default pause between two steps of physical compaction (etcd:C5).
pub const COMPACTION_SLEEP_MS: u64 = 10;
/// Time between two automatic compactions that keep a number of revisions.
pub const REVISION_COMPACTION_INTERVAL_MS: u64 = 300_000;
/// Number of clients whose last numbered write is stored for exactly-once retries. Small in the simulator, so
/// that its clients exceed it.
pub const MAX_RETRY_CLIENTS: usize = if cfg!(mutants) { 16 } else { 4096 };
/// Memory for range responses of one member, over all requests.
pub const READ_BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// Memory for requests to one member that have arrived in part.
pub const REQUEST_BUDGET_BYTES: usize = 256 * 1024 * 1024;
/// Maximum time for a request to arrive, and for a client to take no data of a large response.
pub const TRANSFER_TIMEOUT_MS: u64 = 60_000;
/// Largest message a member sends (etcd:M8).
pub const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;
/// Maximum TTL of a lease in seconds (etcd:L2).
pub const MAX_LEASE_TTL_S: i64 = 9_000_000_000;
/// Added to each lease deadline. A client counts its TTL from the response, which arrives one commit
/// after the lease clock was read.
pub const LEASE_GRACE_MS: u64 = 50;
/// Maximum number of leases that one tick renews.
pub const MAX_TICK_RENEWALS: usize = 4096;
/// Maximum number of leases that one tick expires. Other log entries get through between ticks.
pub const MAX_TICK_EXPIRIES: usize = 500;
/// A tick expires no further lease after it has deleted this many keys. The keys of one lease are
/// always deleted together.
pub const MAX_TICK_EXPIRED_KEYS: usize = 1000;
/// Maximum number of unanswered keep-alives of one stream.
pub const MAX_STREAM_KEEP_ALIVES: usize = 1024;
/// Default bcrypt cost, as a power of two (etcd:A13).
pub const BCRYPT_COST: u32 = 10;
/// Minimum bcrypt cost.
pub const MIN_BCRYPT_COST: u32 = 4;
/// Maximum bcrypt cost.
pub const MAX_BCRYPT_COST: u32 = 31;
/// Size limit of a user's or role's name and of each end of a permission's range.
pub const MAX_AUTH_NAME_BYTES: usize = 4096;
/// Size up to which users and roles may grow in a full store, so that it does not lock its operator out.
pub const ESSENTIAL_AUTH_BYTES: u64 = 1 << 20;
/// Maximum number of prefixes with a quota.
pub const MAX_QUOTAS: usize = 100_000;
/// Size limit of such a prefix.
pub const MAX_QUOTA_PREFIX_BYTES: usize = 256;
/// Default time after which an unused token expires (etcd:A14).
pub const AUTH_TOKEN_TTL_MS: u64 = 300_000;
/// Default maximum number of learners (etcd:CL2).
pub const MAX_LEARNERS: usize = 1;
/// Oldest version of the replicated state machine that this build can run.
pub const MIN_LEVEL: u32 = 1;
/// The level that every member supports, even one that has never started, because older releases cannot connect. Its
/// commands may be proposed at any level, and a leader raises the cluster to it at once.
pub(crate) const COMMON_LEVEL: u32 = DELEGATION_LEVEL;
/// The version that brought alarms.
pub const ALARM_LEVEL: u32 = 2;
/// Maximum number of alarms, except that NOSPACE and CORRUPT may each have one. Operators may raise them for any number of members.
pub const MAX_ALARMS: usize = 1000;
/// The level from which on the cluster knows downgrades. A downgrade leads no further back.
pub const DOWNGRADE_LEVEL: u32 = 2;
/// The version that brought the v2 API.
pub(crate) const V2_LEVEL: u32 = 3;
/// The version that brought delegated leases.
pub const DELEGATION_LEVEL: u32 = 4;
/// The version that brought the safeguards against an operator's mistakes.
pub const SAFEGUARDS_LEVEL: u32 = 5;
/// The version from which on all members read compressed tables, snapshots and backups.
pub(crate) const COMPRESSION_LEVEL: u32 = SAFEGUARDS_LEVEL;
/// Newest version of the replicated state machine that this build can run.
pub const MAX_LEVEL: u32 = SAFEGUARDS_LEVEL;
/// Pause between two passes in which a member verifies its data in memory and on the disk. Short in the simulator.
pub const SCRUB_INTERVAL_MS: u64 = if cfg!(mutants) { 3000 } else { USUAL_SCRUB_INTERVAL_MS };
pub(crate) const USUAL_SCRUB_INTERVAL_MS: u64 = 600_000;
/// Version reported to clients (etcd:CC1).
pub const ETCD_VERSION: &str = "3.7.5";
/// Default interval between checks whether a downgrade is complete (`--downgrade-check-time`).
pub const DOWNGRADE_CHECK_MS: u64 = 5000;
/// Version of etcd's storage format in snapshot files (etcd:MA11).
pub const STORAGE_VERSION: &str = "3.7.0";

/// Time limit of a request: 5 s plus two election timeouts, after which it fails with `Timeout`.
pub const fn request_timeout_ms(election_timeout_ms: u64) -> u64 {
    5000 + 2 * election_timeout_ms
}

/// Minimum TTL of a lease in seconds: 1.5 election timeouts, rounded up (etcd:L3).
pub const fn min_lease_ttl_s(election_timeout_ms: u64) -> i64 {
    (election_timeout_ms * 3).div_ceil(2000).cast_signed()
}

const _: () = assert!(min_lease_ttl_s(ELECTION_TIMEOUT_MS) == 2);
const _: () = assert!(ELECTION_TIMEOUT_MS >= MIN_ELECTION_HEARTBEATS * HEARTBEAT_INTERVAL_MS);
const _: () = assert!(MAX_REQUEST_BYTES <= u32::MAX as usize);
const _: () = assert!(MIN_LEVEL <= COMMON_LEVEL && COMMON_LEVEL <= MAX_LEVEL);
const _: () = assert!(ALARM_LEVEL <= COMMON_LEVEL && DOWNGRADE_LEVEL <= COMMON_LEVEL);

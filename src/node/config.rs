//! The configuration of a node.

use std::io;

use super::AutoCompaction;
use crate::backup::archive::BackupSettings;
use crate::node::jwt::JwtSettings;
use crate::transport::tls::{FileFlag, TlsSettings};
use crate::types::limits;

/// A member of `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// The member's name.
    pub name: String,
    /// The peer URLs, unchanged.
    pub peer_urls: Vec<String>,
}

/// `--members-file`.
#[derive(Clone, Debug)]
pub struct MembersFile {
    pub(crate) path: String,
    /// What it listed at the start.
    pub(crate) members: Vec<InitialMember>,
    /// Takes the path and the result of reading it. Errors: one line with the remedy.
    pub(crate) parse: ParseMembers,
}

type ParseMembers = fn(&str, io::Result<Vec<u8>>) -> Result<Vec<InitialMember>, String>;

/// The configuration of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The name of this member.
    pub name: String,
    /// All members at bootstrap, including this one. Only used for a new data directory.
    pub initial_cluster: Vec<InitialMember>,
    /// Whether a new member joins a cluster that runs already (`--initial-cluster-state=existing`).
    pub joins_existing_cluster: bool,
    /// Time for which a new member of a new cluster listens for a running one that has a member at its address.
    pub founding_wait_ms: u64,
    /// Whether the member goes on alone, without the members that it has lost (`--force-new-cluster`).
    pub force_new_cluster: bool,
    /// Whether members that have lost their data are replaced by new ones (`--replace-lost-member`).
    pub replace_lost_member: bool,
    /// The voters that the cluster should have.
    pub members_file: Option<MembersFile>,
    /// Whether changes of the membership that endanger the quorum are refused.
    pub strict_reconfig_check: bool,
    /// Maximum number of learners.
    pub max_learners: usize,
    /// Whether writes are synced to disk. Without syncs a data directory may return with less than it had.
    pub sync: bool,
    /// Whether the others must confirm this member's data before it serves clients.
    pub checks_data_first: bool,
    /// Newest level of the replicated state machine that this member supports. Tests lower it to run members of
    /// different versions together.
    pub newest_level: u32,
    /// Time between checks whether a downgrade is complete; 0 for none.
    pub downgrade_check_ms: u64,
    /// Token that distinguishes clusters with the same URLs.
    pub initial_cluster_token: String,
    /// Addresses (`host:port` or `https://host:port`) to listen on for peers.
    pub listen_peer: Vec<String>,
    /// Certificates for the connections between members.
    pub peer_tls: TlsSettings,
    /// Client URLs that this member publishes.
    pub advertise_client_urls: Vec<String>,
    /// Time between heartbeats of the leader.
    pub heartbeat_interval_ms: u64,
    /// Minimum time without a leader before a follower campaigns.
    pub election_timeout_ms: u64,
    /// Maximum number of applied entries between checkpoints.
    pub snapshot_count: u64,
    /// Log entries kept behind the checkpoint for slow followers.
    pub catchup_entries: u64,
    /// Log segments to keep beyond those needed for recovery; 0 keeps all.
    pub max_wals: u64,
    /// Size of a log segment and of a table, unless the volume is small.
    pub segment_bytes: u64,
    /// Storage quota; zero and negative numbers mean none.
    pub quota_bytes: i64,
    /// Maximum number of operations in a transaction.
    pub max_txn_ops: usize,
    /// Maximum size of a request.
    pub max_request_bytes: usize,
    /// Time after which a request is logged as slow.
    pub slow_request_ms: u64,
    /// Time after which the application of log entries is logged as slow.
    pub slow_apply_ms: u64,
    /// Automatic compaction by the leader.
    pub auto_compaction: AutoCompaction,
    /// Time between two automatic compactions that keep a number of revisions.
    pub revision_compaction_interval_ms: u64,
    /// Maximum number of records that a compaction processes in one step (etcd:C5).
    pub compaction_batch_limit: usize,
    /// Pause between two steps of a compaction.
    pub compaction_sleep_ms: u64,
    /// Maximum memory for read responses, over all requests. A small machine gives less.
    pub read_budget_bytes: usize,
    /// Maximum memory for requests, over all connections. One connection may take half, and a small machine gives less.
    pub request_budget_bytes: usize,
    /// Maximum time for a request to arrive, and for a client to take no data of a large response.
    pub transfer_timeout_ms: u64,
    /// Time between progress notifications of watchers that requested them (etcd:W18), at least
    /// `limits::MIN_PROGRESS_INTERVAL_MS`.
    pub progress_interval_ms: u64,
    /// Cost of bcrypt, from `limits::MIN_BCRYPT_COST` to `limits::MAX_BCRYPT_COST`.
    pub bcrypt_cost: u32,
    /// Maximum number of passwords that are hashed or verified at the same time; at least 1.
    pub hashes_at_a_time: usize,
    /// Maximum number of reads of many keys that run at the same time; at least 1.
    pub slow_reads_at_a_time: usize,
    /// Whether the member enables authentication before it serves clients (`--enable-auth`).
    pub enables_auth: bool,
    /// Time after which an unused token expires (etcd:A14).
    pub auth_token_ttl_ms: u64,
    /// Signs tokens instead of keeping them in memory (etcd:A15).
    pub jwt: Option<JwtSettings>,
    /// Whether the metrics have the time that gRPC calls take (`--metrics=extensive`).
    pub extensive_metrics: bool,
    /// The certificates whose expiry is in the metrics.
    pub certificates: Vec<FileFlag>,
    /// The continuous backup.
    pub backup: Option<BackupSettings>,
    /// Whether the member asks for the cluster's backup to end (`--backup-url=none`).
    pub ends_backup: bool,
    /// Whether a slow leader hands over by itself.
    pub auto_leader_transfer: bool,
    /// `--leader-priority`.
    pub leader_priority: u32,
    /// Capacity of the cache of values. `None` leaves it to the memory limit.
    pub value_cache_bytes: Option<u64>,
}

impl NodeConfig {
    /// etcd's defaults for the member `name` of `initial_cluster`.
    pub fn new(name: &str, initial_cluster: Vec<InitialMember>) -> Self {
        NodeConfig {
            name: name.to_string(),
            initial_cluster,
            joins_existing_cluster: false,
            founding_wait_ms: 0,
            force_new_cluster: false,
            replace_lost_member: false,
            members_file: None,
            strict_reconfig_check: true,
            max_learners: limits::MAX_LEARNERS,
            sync: true,
            checks_data_first: false,
            newest_level: limits::MAX_LEVEL,
            downgrade_check_ms: limits::DOWNGRADE_CHECK_MS,
            initial_cluster_token: "etcd-cluster".to_string(),
            listen_peer: Vec::new(),
            peer_tls: TlsSettings::default(),
            advertise_client_urls: Vec::new(),
            heartbeat_interval_ms: limits::HEARTBEAT_INTERVAL_MS,
            election_timeout_ms: limits::ELECTION_TIMEOUT_MS,
            snapshot_count: 10_000,
            catchup_entries: 5_000,
            max_wals: 5,
            segment_bytes: 64_000_000,
            quota_bytes: limits::QUOTA_BYTES,
            max_txn_ops: limits::MAX_TXN_OPS,
            max_request_bytes: limits::MAX_REQUEST_BYTES,
            slow_request_ms: limits::SLOW_REQUEST_MS,
            slow_apply_ms: limits::SLOW_APPLY_MS,
            auto_compaction: AutoCompaction::Off,
            revision_compaction_interval_ms: limits::REVISION_COMPACTION_INTERVAL_MS,
            compaction_batch_limit: limits::COMPACTION_BATCH_LIMIT,
            compaction_sleep_ms: limits::COMPACTION_SLEEP_MS,
            read_budget_bytes: limits::READ_BUDGET_BYTES,
            request_budget_bytes: limits::REQUEST_BUDGET_BYTES,
            transfer_timeout_ms: limits::TRANSFER_TIMEOUT_MS,
            progress_interval_ms: limits::PROGRESS_INTERVAL_MS,
            bcrypt_cost: limits::BCRYPT_COST,
            hashes_at_a_time: 1,
            slow_reads_at_a_time: 1,
            enables_auth: false,
            auth_token_ttl_ms: limits::AUTH_TOKEN_TTL_MS,
            jwt: None,
            extensive_metrics: false,
            certificates: Vec::new(),
            backup: None,
            ends_backup: false,
            auto_leader_transfer: true,
            leader_priority: 0,
            value_cache_bytes: None,
        }
    }
}

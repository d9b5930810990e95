//! Types of the interface between the API layer and the node.

use super::sharing::Origin;
use crate::runtime::Instant;
pub use crate::state::watch::{SharedEvent, WatchEvents, WatchOutput};
use crate::types::{KeyRange, Login, Response};

/// Properties of a request besides its content.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestContext {
    /// The client's deadline on this member's clock.
    pub deadline: Option<Instant>,
    /// The client's number of the request, for the simulator's checks.
    pub trace: Option<u64>,
    /// Client id and sequence number of the write, for exactly-once retries.
    pub client: Option<(u64, u64)>,
    /// The authenticated user.
    pub login: Option<Login>,
    /// The number of the client's connection.
    pub connection: u64,
}

impl RequestContext {
    /// The user and the connection, which share the member's resources with others.
    pub fn origin(&self) -> Origin {
        Origin { user: self.login.map_or(0, |login| login.user), connection: self.connection }
    }
}

/// The header of a response (etcd:M4, etcd:M5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The cluster.
    pub cluster_id: u64,
    /// The responding member.
    pub member_id: u64,
    /// The store's revision at the time of the response; 0 where etcd has none.
    pub revision: i64,
    /// Term of the current vote.
    pub raft_term: u64,
}

/// Maintenance.Status (etcd:MA6).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Version shown to clients (etcd:CC1).
    pub version: String,
    /// The leader, 0 if its leader lease has expired or there is none.
    pub leader: u64,
    /// Last committed index, plus one (etcd's begins at 1).
    pub raft_index: u64,
    /// Last applied index, plus one.
    pub raft_applied_index: u64,
    /// Term of the current vote.
    pub raft_term: u64,
    /// Logical size in bytes (etcd:CC5).
    pub db_size: i64,
    /// The part in use.
    pub db_size_in_use: i64,
    /// The quota.
    pub db_size_quota: i64,
    /// Whether this member is a learner.
    pub is_learner: bool,
    /// Version of this member's data (etcd:MA13).
    pub storage_version: String,
    /// Target of the downgrade in progress.
    pub downgrade_target: Option<String>,
    /// Current problems: a missing leader, alarms.
    pub errors: Vec<String>,
}

/// Events that a watcher filters out (etcd:W16).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchFilter {
    /// Filter out puts.
    NoPut,
    /// Filter out deletes.
    NoDelete,
}

/// Parameters of a new watcher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchCreate {
    /// The watched keys, as in the request.
    pub range: KeyRange,
    /// First revision to send; 0 means the next one.
    pub start_revision: i64,
    /// Send periodic progress notifications (etcd:W18).
    pub progress_notify: bool,
    /// Events to filter out.
    pub filters: Vec<WatchFilter>,
    /// Include the previous record of each key.
    pub prev_kv: bool,
    /// Requested id; 0 lets the stream assign one.
    pub watch_id: i64,
    /// Split large responses between events (etcd:W15).
    pub fragment: bool,
}

/// Panics, because a command and its response always match.
pub(super) fn unexpected<T>(response: &Response) -> T {
    let kind = std::mem::discriminant(response);
    panic!("the response does not match the command: {kind:?}")
}

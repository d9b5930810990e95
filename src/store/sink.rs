//! The receivers of applied entries and of new views, which the node implements.

use std::time::Duration;

use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::state::v2::{Change, Command, Outcome, Store};
use crate::state::{Applied, State, View};
use crate::types::{Digest, Envelope, LogPosition, RequestId};

/// One applied command.
#[derive(Debug)]
pub(crate) struct AppliedEntry {
    /// Position in the log.
    pub position: LogPosition,
    /// Id of the client's request.
    pub request_id: RequestId,
    /// Outcome and events of the command.
    pub applied: Applied,
}

/// Receives applied batches, in log order and from one task at a time. Implemented by the node.
pub(crate) trait ApplySink: Send + Sync + 'static {
    /// Takes memory for the command that `state` applies next. False if it must wait: for memory, for a reading, or
    /// until compacted records are removed, if `is_removing`.
    fn take_memory(&self, _state: &State, _envelope: &Envelope, _is_removing: bool) -> bool {
        true
    }
    /// The same for a command of the v2 API.
    fn take_memory_for_v2(&self, _state: &State, _command: &Command) -> bool {
        true
    }
    /// Whether a snapshot, of which `held_bytes` are in memory, can take `more_bytes` by the last reading.
    fn fits_snapshot(&self, _held_bytes: u64, _more_bytes: u64) -> bool {
        true
    }
    /// Finds out how much memory is left, because an envelope or a snapshot waits.
    fn read_memory(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
    /// The entry at `index` was executed, and has led to `state`. Its batch follows. For metrics and the log.
    fn executed(&self, _state: &State, _index: u64, _envelope: &Envelope, _applied: &Applied) {}
    /// Applying a client's command has taken this long. For metrics.
    fn took(&self, _time: Duration) {}
    /// The state's digest after the log entry at `index`, where all members note theirs.
    fn noted(&self, _index: u64, _digest: Digest) {}
    /// A committed command will have this response. Its batch follows after a large delete.
    fn previewed(&self, _entry: AppliedEntry) {}
    /// A batch was applied; `view` is the state after it.
    fn applied(&self, batch: Vec<AppliedEntry>, view: View);
    /// A snapshot replaced the state, or removal freed a part of it; `view` is the state after that.
    fn installed(&self, view: View);
    /// The entries up to `index` were skipped by the snapshot that was just installed.
    fn skipped(&self, _index: u64) {}
}

/// What some entries have done to the store of the v2 API.
#[derive(Default)]
pub(crate) struct V2Batch {
    pub changes: Vec<Change>,
    pub outcomes: Vec<(RequestId, Command, Outcome)>,
}

/// Receives each batch and each snapshot before the `ApplySink` does.
pub(crate) trait V2Sink: Send + Sync + 'static {
    /// `clock` is the lease clock. A snapshot has no batch.
    fn publish(&self, store: &Arc<Store>, clock: u64, batch: Option<V2Batch>);
}

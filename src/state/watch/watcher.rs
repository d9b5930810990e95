//! One watcher.

use super::allowance::{WATCHER_STEPS, steps_for};
use crate::types::{KeyRange, KeyValue};

/// The kinds of events that a watcher leaves out (etcd:W16).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// Leave puts out.
    pub no_put: bool,
    /// Leave deletes out.
    pub no_delete: bool,
}

/// The parameters of a watcher.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatcherSpec {
    /// The watched keys.
    pub range: KeyRange,
    /// First revision of interest. 0 means the next one (etcd:W6). Negative values are refused (etcd:W9).
    pub start_revision: i64,
    /// The watcher's id on its stream; 0 lets the hub choose one (etcd:W4).
    pub watch_id: i64,
    /// The kinds of events to leave out.
    pub filters: Filters,
    /// Attach previous records.
    pub prev_kv: bool,
    /// Send periodic progress notifications (etcd:W18).
    pub progress_notify: bool,
    /// Allow large messages to be split between events (etcd:W15).
    pub fragment: bool,
}

impl WatcherSpec {
    /// Whether the filters pass this record. The caller checks the range.
    pub(crate) fn wants(&self, kv: &KeyValue) -> bool {
        !(if kv.is_tombstone() { self.filters.no_delete } else { self.filters.no_put })
    }
}

/// The one list that has a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// The hub's index.
    Synced,
    /// It lags, and is in its stream's list until the client reads.
    Parked,
    /// It lags, and is in the hub's list for this pass of the catch-up.
    Due(u64),
}

/// A registered watcher.
#[derive(Debug)]
pub(super) struct Watcher {
    /// Index of its stream in the hub.
    pub session: usize,
    /// Its id on that stream.
    pub watch_id: i64,
    /// Its parameters.
    pub spec: WatcherSpec,
    /// The first revision whose events are not queued yet. Invariant: the stream got, or has in its
    /// queue, all matching events before it. Decreases only when the hub sheds the queue.
    pub next: i64,
    pub place: Place,
    /// Orders the lagging watchers of a stream. Unique in the hub, and new whenever `next` of a lagging watcher changes.
    pub ticket: u64,
    /// Whether an event was queued since the last periodic progress notification.
    pub active: bool,
}

impl Watcher {
    /// The steps of moving it to another list.
    pub fn steps(&self) -> usize {
        WATCHER_STEPS * steps_for(self.spec.range.key.len() + self.spec.range.range_end.len())
    }
}

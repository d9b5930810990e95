//! The messages that a watch stream gets.

use super::shared_event::{WatchEvents, queued_bytes};

/// Approximate size of a message besides its events.
pub(super) const MESSAGE_BYTES: usize = 64;

/// One message to a watch stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchOutput {
    /// A watcher was created (etcd:W1).
    Created {
        /// The watcher.
        watch_id: i64,
        /// The store's revision. A watcher without a start revision gets all later events.
        revision: i64,
    },
    /// A watcher was refused: created and canceled in one message, with id -1 (etcd:W3, etcd:W5, etcd:W9).
    Refused {
        /// The store's revision.
        revision: i64,
        /// The reason for the client.
        reason: &'static str,
    },
    /// Events of one or more whole revisions (etcd:W14).
    Events {
        /// The watcher.
        watch_id: i64,
        /// Header revision (etcd:W21).
        revision: i64,
        /// In revision order.
        events: WatchEvents,
        /// Whether the watcher wants previous records (etcd:W17).
        prev_kv: bool,
        /// Whether the message may be sent in fragments (etcd:W15).
        fragment: bool,
    },
    /// A watcher was cancelled (etcd:W10, etcd:W11, etcd:W13).
    Canceled {
        /// The watcher.
        watch_id: i64,
        /// The store's revision.
        revision: i64,
        /// The compact revision if compaction passed the watcher, else 0.
        compact_revision: i64,
        /// Empty unless the client has lost its permission.
        reason: &'static str,
    },
    /// All events up to `revision` were sent (etcd:W18–W20).
    Progress {
        /// The watcher, or -1 for all watchers of the stream.
        watch_id: i64,
        /// The revision.
        revision: i64,
    },
}

impl WatchOutput {
    pub(crate) fn event_count(&self) -> usize {
        if let WatchOutput::Events { events, .. } = self { events.as_slice().len() } else { 0 }
    }

    /// Approximate size of the encoded message.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            WatchOutput::Events { events, prev_kv, .. } => {
                events.as_slice().iter().map(|event| queued_bytes(event.event(), *prev_kv)).sum()
            }
            _ => MESSAGE_BYTES,
        }
    }
}

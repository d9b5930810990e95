//! The watch hub: the watch streams of one member, their watchers, and the events queued for them.
//! Synchronous, without clients and connections.
//!
//! A *synced* watcher gets each published event through the queue of its stream. When the queue is full,
//! the watcher becomes *lagging*: published events pass it by. Once the client has read the queue, the
//! watcher catches up from the store's history, in steps of whole revisions, and is synced again. So no
//! event is lost, memory is bounded for any number of slow streams, and apply never waits for a client.
//!
//! If compaction passes a lagging watcher, the watcher is cancelled with the compact revision (etcd:W11).

#[path = "../deprecated/watch.rs"]
mod deprecated;
pub use deprecated::*;

mod catch_up;
mod hub;
mod large_revision;
#[cfg(mutants)]
#[path = "../mutants/watch.rs"]
mod mutants;
mod output;
mod publish;
mod session;
mod shared_event;
#[cfg(test)]
mod tests;
mod watcher;
mod watcher_index;

pub use catch_up::CatchUp;
pub use hub::{Hub, SessionId};
pub use output::WatchOutput;
pub use shared_event::{SharedEvent, WatchEvents};
pub use watcher::{Filters, WatcherSpec};

use crate::types::{Event, Hold, KeyValue};

/// The store's history at one revision. Lagging watchers read it. A clone takes constant time.
pub trait History: Clone {
    /// The newest revision.
    fn revision(&self) -> i64;
    /// The oldest readable revision.
    fn compact_revision(&self) -> i64;
    /// The records from main revision `from` on, in revision order.
    fn changes(&self, from: i64) -> impl Iterator<Item = KeyValue> + '_;
    /// The event of a record, with the live record before it unless that is compacted (etcd:W17).
    fn event(&self, kv: &KeyValue) -> Event;
    /// Keeps the values of these records after a compaction.
    #[doc(hidden)]
    fn hold(&self) -> Hold {
        Hold::default()
    }
}

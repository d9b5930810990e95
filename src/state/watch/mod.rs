//! The watch hub: the watch streams of one member, their watchers, and the events queued for them.
//! Synchronous, without clients and connections.
//!
//! A *synced* watcher gets each published event through the queue of its stream. When the queue is full,
//! the watcher becomes *lagging*: published events pass it by. Once the client has read the queue, the
//! watcher catches up from the store's history, in whole revisions, and is synced again. So no
//! event is lost, memory is bounded for any number of slow streams, and apply never waits for a client.
//!
//! Each call does a bounded amount of work, and leaves the rest to [`upkeep`] and [`catch_up`], which the member runs
//! in turns.
//!
//! If compaction passes a lagging watcher, the watcher is cancelled with the compact revision (etcd:W11).

mod allowance;
mod catch_up;
mod hub;
mod lag;
mod large_revision;
#[cfg(mutants)]
#[path = "../../mutants/watch.rs"]
mod mutants;
mod output;
mod progress;
mod publish;
mod recheck;
mod requests;
mod session;
mod shared_event;
mod sweep;
#[cfg(test)]
mod tests;
mod trash;
mod upkeep;
mod watcher;
mod watcher_index;

pub(crate) use allowance::{Steps, WATCHER_STEPS, steps_for};
pub(crate) use catch_up::{Planned, Share, SharedHub};
pub use hub::{Hub, SessionId};
pub(crate) use large_revision::{LARGE_BYTES, TakeMemory, memory_for};
pub use output::WatchOutput;
pub(crate) use shared_event::{Parcel, queued_bytes};
pub use shared_event::{SharedEvent, WatchEvents};
pub use watcher::{Filters, WatcherSpec};

use crate::types::{Event, Hold, KeyRange, KeyValue, Revision};

/// The store's history at one revision. Lagging watchers read it. A clone takes constant time.
pub trait History: Clone + Send + Sync {
    /// The newest revision.
    fn revision(&self) -> i64;
    /// The oldest readable revision.
    fn compact_revision(&self) -> i64;
    /// The records from `from` on, which is not compacted, in revision order.
    fn changes(&self, from: Revision) -> impl Iterator<Item = &KeyValue> + Send;
    /// For each key in `range`, its newest record, and then its older ones back to the main revision `from`, which is
    /// not compacted. Their keys are verified.
    fn versions(&self, range: &KeyRange, from: i64) -> impl Iterator<Item = &KeyValue> + Send;
    /// The event of a record, with the live record before it unless that is compacted (etcd:W17).
    fn event(&self, kv: &KeyValue) -> Event;
    /// Keeps the values of these records after a compaction.
    #[doc(hidden)]
    fn hold(&self) -> Hold {
        Hold::default()
    }
}

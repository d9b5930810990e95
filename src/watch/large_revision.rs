//! The memory for the events of a large revision. A watcher gets a revision as a whole, so the limits of the queues do
//! not bound it.

use std::collections::BTreeSet;

use super::History;
use super::hub::Hub;
use crate::types::{Event, KeyValue};

/// Takes bytes of the member's memory. False if it does not have them.
pub(super) type TakeMemory<'a> = &'a dyn Fn(u64) -> bool;

/// The events of a revision ask for their memory from this size on. The request limit bounds a single event.
pub(super) const LARGE_BYTES: u64 = 1024 * 1024;
/// A shared event with its encoding, besides keys and values.
const EVENT_BYTES: u64 = 256;
/// This many events are large, whatever their size.
const LARGE_EVENTS: usize = (LARGE_BYTES / EVENT_BYTES) as usize;
/// What each watcher adds to that.
const WATCHER_BYTES: u64 = 128;
/// Streams copy smaller events into their buffers.
const COPIED_BYTES: u64 = 8 * 1024;

fn data_bytes(event: &Event, prev_kv: bool) -> u64 {
    let previous = event.prev_kv.as_ref().filter(|_| prev_kv).map_or(0, KeyValue::data_bytes);
    (event.kv.data_bytes() + previous) as u64
}

fn shared_bytes(event: &Event, prev_kv: bool) -> u64 {
    EVENT_BYTES + data_bytes(event, prev_kv) * 5 / 4
}

fn watcher_bytes(event: &Event, prev_kv: bool) -> u64 {
    // A buffer doubles as it grows.
    WATCHER_BYTES
        + Some(data_bytes(event, prev_kv)).filter(|bytes| *bytes < COPIED_BYTES).map_or(0, |it| 2 * it)
}

/// The memory for an event that has one watcher.
pub(super) fn memory_for_one(event: &Event, prev_kv: bool) -> u64 {
    shared_bytes(event, prev_kv) + watcher_bytes(event, prev_kv)
}

impl<H: History> Hub<H> {
    /// The numbers of the synced watchers of a large revision, if it has none or there is no memory to queue it for all.
    pub(super) fn watchers_without_memory(
        &self,
        revision: &[Event],
        take_memory: TakeMemory<'_>,
    ) -> Option<BTreeSet<usize>> {
        let is_large = || {
            revision.iter().take(LARGE_EVENTS).map(|it| shared_bytes(it, true)).sum::<u64>()
                >= knob!(LARGE_BYTES, 1000)
        };
        if revision.len() == 1 || !is_large() {
            return None;
        }
        let main = revision[0].kv.fields().mod_revision;
        let (mut bytes, mut watchers) = (0, BTreeSet::new());
        if self.watchers.iter().all(Option::is_none) {
            return Some(watchers);
        }
        for event in revision {
            let mut is_encoded = [false; 2];
            self.visit_synced(event, main, |number, spec| {
                watchers.insert(number);
                bytes += match std::mem::replace(&mut is_encoded[usize::from(spec.prev_kv)], true) {
                    true => watcher_bytes(event, spec.prev_kv),
                    false => memory_for_one(event, spec.prev_kv),
                };
            });
        }
        (bytes == 0 || !take_memory(bytes)).then_some(watchers)
    }
}

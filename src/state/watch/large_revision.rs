//! The memory for the events of a large revision. A watcher gets a revision as a whole, so the limits of the queues do
//! not bound it.

use crate::types::{Event, KeyValue};

/// Takes bytes of the member's memory. False if it does not have them.
pub(crate) type TakeMemory<'a> = &'a (dyn Fn(u64) -> bool + Sync);

/// The events of a revision ask for their memory from this size on. The request limit bounds a single event.
pub(crate) const LARGE_BYTES: u64 = 1024 * 1024;
/// A shared event with its encoding, besides keys and values.
const EVENT_BYTES: u64 = 256;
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

/// The memory for giving `event` to a watcher. `is_shared` if another one has it already.
pub(crate) fn memory_for(event: &Event, prev_kv: bool, is_shared: bool) -> u64 {
    watcher_bytes(event, prev_kv) + if is_shared { 0 } else { shared_bytes(event, prev_kv) }
}

/// Whether the events of a revision must ask for their memory.
pub(super) fn is_large(revision: &[Event]) -> bool {
    revision.len() > 1
        && revision.iter().map(|it| shared_bytes(it, true)).sum::<u64>() >= knob!(LARGE_BYTES, 1000)
}

//! The saved values that are in memory. Each is held by its record, so a hit takes no shared lock. The cache only decides
//! which ones go, in the order of their arrival, with a second chance for those that were used.
//!
//! Decompressed packs take their memory from the values for as long as scans use them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use crate::metrics::Page;
use crate::runtime::{MachineMemory, lock};
use crate::types::{Gauges, KeyValue, PackCache};

/// The default capacity is this part of the memory...
const MEMORY_PART: u64 = 16;
/// ... but no more than this. The operating system caches the tables in what is left.
const MAX_DEFAULT_BYTES: u64 = 64 << 20;
/// Packs get the same part up to this size, whatever the capacity. That is enough for a list of 4 GB in any order.
const MAX_PACK_BYTES: u64 = 32 << 20;
/// Memory of a cached value besides its bytes.
const ENTRY_BYTES: u64 = 48;
/// Used values that are passed over for one new value. Readers mark records all the time, and Raft's thread may be waiting.
const MAX_CHANCES: usize = 32;

pub(crate) struct Cache {
    /// Invariant: each of these has a place, and its value in memory unless that is released.
    records: Mutex<VecDeque<KeyValue>>,
    /// Invariant: the sum of [`cost`] over `records`. Changes only under their lock.
    bytes: AtomicU64,
    capacity: AtomicU64,
    /// Whether the member needs the memory for other things.
    is_suspended: AtomicBool,
    packs: Arc<PackCache>,
    pack_capacity: u64,
}

/// Allocators round sizes up by an eighth on average.
fn cost(record: &KeyValue) -> u64 {
    ENTRY_BYTES + record.value_len() as u64 * 9 / 8
}

impl Cache {
    /// A cache with the default capacity.
    pub(super) fn new(memory: Option<MachineMemory>, packs: Arc<PackCache>) -> Cache {
        let part = memory.map_or(u64::MAX, |memory| memory.total_bytes / MEMORY_PART);
        let (capacity, pack_capacity) = (part.min(MAX_DEFAULT_BYTES), part.min(knob!(MAX_PACK_BYTES, 1000)));
        packs.set_capacity(pack_capacity);
        let (records, bytes, is_suspended) = Default::default();
        Cache { records, bytes, capacity: AtomicU64::new(capacity), is_suspended, packs, pack_capacity }
    }

    /// It gets at most half of `memory`.
    pub fn set_capacity(&self, wanted: u64, memory: Option<MachineMemory>) {
        let bytes = memory.map_or(wanted, |memory| wanted.min(memory.total_bytes / 2));
        if bytes < wanted {
            tracing::warn!(
                bytes,
                "--value-cache-bytes exceeds half of the memory, so the cache gets only that"
            );
        }
        let mut records = lock(&self.records);
        self.capacity.store(bytes, Ordering::Relaxed);
        self.shrink_to(&mut records, bytes);
    }

    /// Empties the cache and keeps it empty, or ends that. Blocks.
    pub fn suspend(&self, is_suspended: bool) {
        self.packs.set_capacity(if is_suspended { 0 } else { self.pack_capacity });
        if !self.is_suspended.swap(is_suspended, Ordering::Relaxed) && is_suspended {
            self.shrink_to(&mut lock(&self.records), 0);
        }
    }

    pub fn is_suspended(&self) -> bool {
        self.is_suspended.load(Ordering::Relaxed)
    }

    /// Takes a saved record whose value has just come into memory.
    pub fn admit(&self, record: &KeyValue) {
        self.admit_to(&mut lock(&self.records), record);
    }

    /// Keeps the value of `loaded`, a loaded copy of `record`, unless that would mean waiting for another thread.
    pub fn offer(&self, record: &KeyValue, loaded: &KeyValue) {
        if let Ok(mut records) = self.records.try_lock()
            && record.fill(loaded)
        {
            self.admit_to(&mut records, record);
        }
    }

    /// Makes up for the packs that a read has decompressed, unless that would mean waiting for another thread.
    pub fn yield_to_packs(&self) {
        if self.bytes() > self.room()
            && let Ok(mut records) = self.records.try_lock()
        {
            self.shrink_to(&mut records, self.room());
        }
    }

    /// The memory for values, of which packs take up to half.
    fn room(&self) -> u64 {
        let capacity = if self.is_suspended() { 0 } else { self.capacity() };
        capacity - self.packs.bytes().min(capacity / 2)
    }

    fn admit_to(&self, records: &mut VecDeque<KeyValue>, record: &KeyValue) {
        let Some(left) = self.room().checked_sub(cost(record)) else { return record.evict() };
        self.shrink_to(records, left);
        self.bytes.fetch_add(cost(record), Ordering::Relaxed);
        records.push_back(record.clone());
    }

    fn shrink_to(&self, records: &mut VecDeque<KeyValue>, bytes: u64) {
        let mut chances = records.len().min(MAX_CHANCES);
        while self.bytes() > bytes {
            let record = records.pop_front().expect("the bytes are those of the records");
            if chances > 0 && record.take_use() {
                chances -= 1;
                records.push_back(record);
            } else {
                self.bytes.fetch_sub(cost(&record), Ordering::Relaxed);
                record.evict();
            }
        }
    }

    /// Drops the records that no state has any more. Blocks.
    pub(super) fn forget_removed(&self) {
        lock(&self.records).retain(|record| {
            let is_removed = record.is_unshared();
            if is_removed {
                self.bytes.fetch_sub(cost(record), Ordering::Relaxed);
            }
            !is_removed
        });
    }

    pub fn capacity(&self) -> u64 {
        self.capacity.load(Ordering::Relaxed)
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        // An idle member's cache is full, and not a leak.
        let excess = self.bytes().saturating_sub(self.capacity.load(Ordering::Relaxed));
        gauges.add("cache.excess_bytes", usize::try_from(excess).unwrap_or(usize::MAX)).limit(0);
        gauges.add("cache.pack_bytes", usize::try_from(self.packs.bytes()).unwrap_or(usize::MAX));
    }

    pub fn metrics(&self, page: &mut Page) {
        page.gauge("etched_value_cache_bytes", "Memory of the cached values.").value(self.bytes());
        page.gauge("etched_value_cache_pack_bytes", "Memory of the decompressed packs of values.")
            .value(self.packs.bytes());
        page.gauge("etched_value_cache_capacity_bytes", "The limit of the cached values' memory.")
            .value(self.capacity.load(Ordering::Relaxed));
    }
}

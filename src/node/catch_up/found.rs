//! The events that a search has found for a batch of watchers, and the share of each.

use std::sync::Arc;

use super::Allowance;
use crate::state::watch::{
    History, LARGE_BYTES, Parcel, Share, SharedEvent, TakeMemory, WatcherSpec, memory_for, queued_bytes,
    steps_for,
};
use crate::types::{Event, KeyRange, KeyValue};

/// Revisions in one message (etcd:W22).
const STEP_REVISIONS: usize = 1000;
/// Size of the events in one message. The last revision is always completed (etcd:W14).
const STEP_BYTES: usize = 256 * 1024;
/// A search collects so many events for each watcher, if that is more than a message. They pay for the batch's planning.
const EVENTS_PER_WATCHER: usize = 4;
/// Events that are sorted at once.
const CHUNK_EVENTS: usize = 1024;
/// So many watchers read a whole chunk before sorting it pays.
const UNSORTED_READS: usize = 4;

/// Counts events up to the limits of a message.
#[derive(Default)]
struct Measure {
    events: usize,
    revisions: usize,
    bytes: usize,
    /// The revision of the last event.
    last: i64,
}

impl Measure {
    /// Whether a message ends before an event of revision `main`.
    fn ends_before(&self, main: i64) -> bool {
        main != self.last
            && (self.revisions >= knob!(STEP_REVISIONS, 3) || self.bytes >= knob!(STEP_BYTES, 500))
    }

    fn add(&mut self, main: i64, bytes: usize) {
        self.revisions += usize::from(std::mem::replace(&mut self.last, main) != main);
        self.events += 1;
        self.bytes += bytes;
    }
}

struct Entry {
    event: Event,
    main: i64,
    /// Made for the first watcher that gets it.
    shared: Option<Arc<SharedEvent>>,
}

/// Consecutive events.
#[derive(Default)]
struct Chunk {
    entries: Vec<Entry>,
    /// The indexes of `entries` in key order, or empty.
    by_key: Vec<usize>,
    reads: usize,
}

impl Chunk {
    /// The indexes of the entries in `range`, in order, and the steps that finding them took.
    fn find(&mut self, range: &KeyRange) -> (Vec<usize>, usize) {
        let (all, key) = (0..self.entries.len(), |index: &usize| self.entries[*index].event.kv.key());
        let mut steps = steps_for(range.key.len());
        self.reads += 1;
        if self.reads <= knob!(UNSORTED_READS, 0) {
            return (all.clone().filter(|index| range.contains(key(index))).collect(), steps * all.len());
        }
        if self.by_key.is_empty() {
            self.by_key = all.collect();
            self.by_key.sort_by_key(key);
            steps += self.by_key.iter().map(|index| 4 * steps_for(key(index).len())).sum::<usize>();
        }
        let later = &self.by_key[self.by_key.partition_point(|index| key(index) < range.key.as_ref())..];
        let mut indexes = later[..later.partition_point(|index| range.contains(key(index)))].to_vec();
        indexes.sort_unstable();
        steps += 2 + indexes.len() / 4;
        (indexes, steps)
    }
}

/// All events of the batch's ranges in some consecutive revisions.
pub(super) struct Found {
    chunks: Vec<Chunk>,
    measure: Measure,
    min_events: usize,
    /// The first revision that is not covered.
    pub next: i64,
}

impl Found {
    /// For a search up to `revision`.
    pub fn new(watchers: usize, revision: i64) -> Self {
        let min_events = EVENTS_PER_WATCHER * (watchers - 1);
        Found { chunks: Vec::new(), measure: Measure::default(), min_events, next: revision + 1 }
    }

    pub fn end_before(&mut self, main: i64) {
        sometimes!("a catch-up takes several steps");
        self.next = main;
    }

    /// Adds the next record, unless the search must end before it.
    pub fn add(&mut self, history: &impl History, kv: &KeyValue) -> bool {
        let main = kv.revision().main;
        if self.measure.ends_before(main) && self.measure.events >= self.min_events {
            self.end_before(main);
            return false;
        }
        if self.measure.events.is_multiple_of(knob!(CHUNK_EVENTS, 3)) {
            self.chunks.push(Chunk::default());
        }
        let event = history.event(kv);
        self.measure.add(main, queued_bytes(&event, false));
        self.chunks.last_mut().expect("a chunk was added").entries.push(Entry { event, main, shared: None });
        true
    }

    /// The next message of a watcher that needs the revisions from `from` on.
    pub async fn share<H: History>(
        &mut self,
        history: &H,
        (spec, from): (&WatcherSpec, i64),
        take_memory: TakeMemory<'_>,
        allowance: &mut Allowance,
    ) -> Share {
        let (mut measure, mut next, mut wanted) = (Measure::default(), self.next.max(from), Vec::new());
        // The number and the memory of the events of the last revision. Only that one can be large.
        let (mut count, mut memory) = (0, 0);
        let first =
            self.chunks.partition_point(|chunk| chunk.entries.last().is_some_and(|it| it.main < from));
        'chunks: for number in first..self.chunks.len() {
            let (indexes, steps) = self.chunks[number].find(&spec.range);
            allowance.spend(steps).await;
            for index in indexes {
                let Entry { event, main, shared } = &self.chunks[number].entries[index];
                if *main < from || !spec.wants(&event.kv) && !mutant!(CatchUpIgnoresFilters) {
                    continue;
                }
                if measure.ends_before(*main) {
                    next = *main;
                    break 'chunks;
                }
                if *main != measure.last {
                    (count, memory) = (0, 0);
                }
                (count, memory) = (count + 1, memory + memory_for(event, spec.prev_kv, shared.is_some()));
                measure.add(*main, queued_bytes(event, spec.prev_kv));
                wanted.push((number, index));
            }
        }
        if count > 1 && memory >= LARGE_BYTES && !take_memory(memory) {
            return Share::TooLarge(measure.last);
        }
        let mut parcel = None;
        for (number, index) in wanted {
            let Entry { event, shared, .. } = &mut self.chunks[number].entries[index];
            let steps = if shared.is_some() { 1 } else { 2 };
            Parcel::add(
                &mut parcel,
                shared.get_or_insert_with(|| SharedEvent::of(history, event.clone())),
                spec.prev_kv,
            );
            allowance.spend(steps).await;
        }
        Share::Events { parcel, next }
    }

    /// Drops the events in turns.
    pub async fn free(self, allowance: &mut Allowance) {
        for chunk in self.chunks {
            allowance.spend(chunk.entries.len()).await;
        }
    }
}

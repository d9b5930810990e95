//! Counts the keys of a large range at any readable revision without visiting them (etcd:R10).
//!
//! - [`buckets`] divides the index into runs of a few hundred keys, and knows how many are live before each.
//! - [`turnover`] has the keys that a block of records has created and deleted, in key order.
//!
//! A write only counts its record. Both structures follow when a block is full, so they describe the store as it was
//! at the start of the open block. A count corrects that by the records between there and its revision: binary
//! searches for each whole block, and a scan of one partial block.

mod buckets;
mod turnover;

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use im::OrdMap;

use super::history::History;
use super::index::Index;
use crate::types::{KeyRange, KeyValue, Revision, Steps};
use buckets::{Buckets, Counted};
use turnover::Turnover;

/// Records in a block. Few in tests and simulations, whose stores are small.
const BLOCK_RECORDS: usize = if cfg!(test) { 7 } else { 2048 };
/// The searches of one block.
const BLOCK_STEPS: usize = 8 * Steps::SEARCH;

/// The count of the whole buckets inside a range.
#[derive(Clone, Debug)]
pub struct Middle {
    pub keys: Range<Bytes>,
    live: i64,
    /// `live` still includes the blocks from here on.
    later: Revision,
}

/// See the [module documentation](self). A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// Invariant: counts the keys that were live before `open_start`.
    buckets: Buckets,
    /// Closed blocks by their start. Invariant: has all that start after the compact revision.
    blocks: OrdMap<Revision, Arc<Turnover>>,
    /// Invariant: compaction has removed no record from here on.
    open_start: Revision,
    open_records: usize,
}

impl Counts {
    /// The counts of a restored store.
    pub fn of(index: &Index, history: &History, compact_revision: i64, revision: i64) -> Counts {
        let mut records = history.from(first_after(compact_revision)).peekable();
        let mut blocks = OrdMap::new();
        while let Some(start) = records.peek().map(|record| record.revision()) {
            blocks.insert(start, Arc::new(Turnover::of(records.by_ref().take(scaled!(BLOCK_RECORDS, 7)))));
        }
        Counts { buckets: Buckets::of(index), blocks, open_start: first_after(revision), open_records: 0 }
    }

    /// Notes that a record was added to `index` and `history`.
    pub fn add(&mut self, index: &Index, history: &History) {
        self.open_records += 1;
        if self.open_records >= scaled!(BLOCK_RECORDS, 7) {
            self.close_block(index, history);
        }
    }

    /// Ends the open block. Must precede a compaction, which may remove its records.
    pub fn close_block(&mut self, index: &Index, history: &History) {
        let mut last = None;
        let turnover = Turnover::of(history.from(self.open_start).inspect(|record| last = Some(*record)));
        let Some(Revision { main, sub }) = last.map(KeyValue::revision) else { return };
        self.buckets.apply(&turnover, index);
        self.blocks.insert(self.open_start, Arc::new(turnover));
        (self.open_start, self.open_records) = (Revision { main, sub: sub.saturating_add(1) }, 0);
    }

    /// Drops the blocks that start at or before `examined`, so that they keep no dead records in memory.
    pub fn forget(&mut self, examined: Revision) {
        while let Some(start) = self.blocks.get_min().map(|(start, _)| *start).filter(|it| *it <= examined) {
            self.blocks.remove(&start);
        }
    }

    /// Joins the buckets from which a compaction has removed most keys.
    pub fn join_small_buckets(&mut self, index: &Index) {
        self.buckets.join_small(index);
    }

    /// Begins to count the whole buckets inside `range` at the readable `revision`. Scans at most one block.
    pub fn begin(
        &self,
        range: &KeyRange,
        revision: i64,
        history: &History,
        steps: &mut Steps,
    ) -> Option<Middle> {
        let Counted { keys, live } = self.buckets.within(range)?;
        let later = first_after(revision);
        let mut growth = |records: Range<Revision>| {
            let records = history.from(records.start).take_while(|record| record.revision() < records.end);
            turnover::growth_of(records.inspect(|_| steps.spend(1)), &keys)
        };
        let live = if self.open_start <= later {
            live + growth(self.open_start..later)
        } else {
            live - growth(later..self.blocks.get_next(&later).map_or(self.open_start, |(start, _)| *start))
        };
        Some(Middle { keys, live, later })
    }

    /// The number of live keys in `middle`. `None` if that takes another call with more steps.
    pub fn finish(&self, middle: &mut Middle, steps: &mut Steps) -> Option<i64> {
        for (start, turnover) in self.blocks.range(middle.later..) {
            if steps.is_spent() {
                middle.later = *start;
                return None;
            }
            steps.spend(BLOCK_STEPS);
            let growth = turnover.growth(&middle.keys);
            sometimes!("a count at an older revision undoes whole blocks of records", growth != 0);
            middle.live -= growth;
        }
        Some(middle.live)
    }
}

fn first_after(main: i64) -> Revision {
    Revision { main: main + 1, sub: 0 }
}

#[cfg(test)]
mod tests;

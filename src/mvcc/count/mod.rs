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
use crate::types::{KeyRange, KeyValue, Revision};
use buckets::{Buckets, Counted};
use turnover::Turnover;

/// Records in a block. Few in tests and simulations, whose stores are small.
const BLOCK_RECORDS: usize = if cfg!(any(test, mutants)) { 7 } else { 2048 };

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
            blocks.insert(start, Arc::new(Turnover::of(records.by_ref().take(BLOCK_RECORDS))));
        }
        Counts { buckets: Buckets::of(index), blocks, open_start: first_after(revision), open_records: 0 }
    }

    /// Notes that a record was added to `index` and `history`.
    pub fn add(&mut self, index: &Index, history: &History) {
        self.open_records += 1;
        if self.open_records == BLOCK_RECORDS {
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

    /// Drops the blocks that start at or before `compacted`, so that they keep no dead records in memory.
    pub fn forget(&mut self, compacted: i64) {
        while let Some(start) =
            self.blocks.get_min().map(|(start, _)| *start).filter(|it| it.main <= compacted)
        {
            self.blocks.remove(&start);
        }
    }

    /// Joins the buckets from which a compaction has removed most keys.
    pub fn join_small_buckets(&mut self, index: &Index) {
        self.buckets.join_small(index);
    }

    /// The keys of the whole buckets inside `range`, and how many of them are live at the readable `revision`.
    pub fn within(&self, range: &KeyRange, revision: i64, history: &History) -> Option<(Range<Bytes>, i64)> {
        let Counted { keys, live } = self.buckets.within(range)?;
        let later = first_after(revision);
        let growth = |records: Range<Revision>| {
            let records = history.from(records.start).take_while(|record| record.revision() < records.end);
            turnover::growth_of(records, &keys)
        };
        if self.open_start <= later {
            let live = live + growth(self.open_start..later);
            return Some((keys, live));
        }
        let first_whole = self.blocks.range(later..).next().map_or(self.open_start, |(start, _)| *start);
        let in_whole: i64 = self.blocks.range(later..).map(|(_, turnover)| turnover.growth(&keys)).sum();
        sometimes!("a count at an older revision undoes whole blocks of records", in_whole != 0);
        mutant!(CountHasLaterKeys if in_whole != 0 => let in_whole = 0);
        let live = live - in_whole - growth(later..first_whole);
        Some((keys, live))
    }
}

fn first_after(main: i64) -> Revision {
    Revision { main: main + 1, sub: 0 }
}

#[cfg(test)]
mod tests;

//! Which records are in which table, and how much of each table they still use.

use std::iter::Peekable;
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::folder::Claim;
use crate::state::View;
use crate::store::codec::Encoding;
use crate::store::codec::manifest::{BlockRef, TableRef};
use crate::store::codec::table::Revisions;
use crate::types::{KeyValue, Revision};

/// Usual length of an entry besides its key and value.
const ENTRY_BYTES: u64 = 24;

/// The share of a record with `data_bytes` in the size of its block.
pub(super) fn weight(data_bytes: usize) -> u64 {
    ENTRY_BYTES + data_bytes as u64
}

/// The records of a block that are part of the checkpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Live {
    pub records: usize,
    weight: u64,
    first: Revision,
    last: Revision,
}

impl Live {
    pub fn add(&mut self, record: &KeyValue) {
        self.last = record.revision();
        if self.records == 0 {
            self.first = self.last;
        }
        self.records += 1;
        self.weight += weight(record.data_bytes());
    }
}

#[derive(Clone)]
pub(super) struct Block {
    pub stored: BlockRef,
    /// Its length without compression.
    pub plain_bytes: u64,
    /// Of all its entries, as [`Revisions`] encodes them.
    pub revisions: Bytes,
    /// Of all its entries.
    pub weight: u64,
    pub live: Live,
}

/// `bytes * numerator / denominator`, without an overflow in between.
fn scale(bytes: u64, numerator: u64, denominator: u64) -> u64 {
    (u128::from(bytes) * u128::from(numerator) / u128::from(denominator.max(1))) as u64
}

impl Block {
    fn stored_bytes(&self) -> u64 {
        self.stored.value_bytes + self.stored.index_bytes
    }

    fn live_bytes(&self) -> u64 {
        scale(self.stored_bytes(), self.live.weight, self.weight)
    }

    /// Marks the entries as removed that `view` lacks, and those after main revision `upto`.
    fn retain(&mut self, view: &View, upto: i64) {
        let mut records = view.physical_records_from(self.live.first).peekable();
        let (mut removed, mut live) = (self.stored.removed.to_vec(), Live::default());
        for (entry, revision) in Revisions::decode(&self.revisions).enumerate() {
            if self.stored.is_removed(entry) {
                continue;
            }
            match take(&mut records, revision).filter(|_| revision.main <= upto) {
                Some(record) => live.add(record),
                None => {
                    removed.resize(removed.len().max(entry / 8 + 1), 0);
                    removed[entry / 8] |= 1 << (entry % 8);
                }
            }
        }
        assert!(live.records <= self.live.records, "a removed record never returns");
        (self.stored.removed, self.live) = (removed.into(), live);
    }
}

/// Advances `records` to `revision`, and takes the record there.
fn take<'a>(
    records: &mut Peekable<impl Iterator<Item = &'a KeyValue>>,
    revision: Revision,
) -> Option<&'a KeyValue> {
    while records.next_if(|record| record.revision() < revision).is_some() {}
    records.next_if(|record| record.revision() == revision)
}

#[derive(Clone)]
pub(super) struct Table {
    pub claim: Claim,
    /// The end of its last block, listed or not.
    pub length: u64,
    /// Invariant: each has a live record. In a [`Layout`] there is at least one.
    pub blocks: Vec<Block>,
}

impl Table {
    pub fn number(&self) -> u64 {
        self.claim.open.number
    }

    pub fn live_bytes(&self) -> u64 {
        self.blocks.iter().map(Block::live_bytes).sum()
    }

    pub fn garbage_bytes(&self) -> u64 {
        self.length - self.live_bytes()
    }

    /// An estimate of what some of its `bytes` would be without compression. Tables are filled and rewritten by that
    /// measure, so that the work on one does not grow with the compression ratio.
    pub fn uncompressed(&self, bytes: u64) -> u64 {
        let plain_bytes = self.blocks.iter().map(|block| block.plain_bytes).sum();
        scale(bytes, plain_bytes, self.blocks.iter().map(Block::stored_bytes).sum())
    }

    pub fn has_only(&self, encoding: Encoding) -> bool {
        self.blocks.iter().all(|block| block.stored.encoding == encoding)
    }

    /// From its first live record to its last.
    pub fn revisions(&self) -> RangeInclusive<Revision> {
        let (first, last) = self.blocks.first().zip(self.blocks.last()).expect("a table has a block");
        first.live.first..=last.live.last
    }

    pub fn to_ref(&self) -> TableRef {
        let blocks = self.blocks.iter().map(|block| block.stored.clone()).collect();
        TableRef { number: self.number(), length: self.length, blocks }
    }
}

/// The tables of a checkpoint.
#[derive(Clone, Default)]
pub(super) struct Layout {
    /// Invariant: their live records are in revision order.
    pub tables: Vec<Table>,
    /// They have all records up to this main revision, and no later one.
    pub revision: i64,
}

impl Layout {
    /// Drops the records that `view` lacks, of which none is before `from`, and all after the layout's revision.
    pub fn retain(&mut self, view: &View, from: Revision) {
        let upto = self.revision;
        let may_change = |live: Live| {
            live.last.main > upto || live.last >= from && live.first.main <= view.compact_revision()
        };
        for table in &mut self.tables {
            for block in
                table.blocks.iter_mut().filter(|block| from == Revision::default() || may_change(block.live))
            {
                block.retain(view, upto);
            }
            table.blocks.retain(|block| block.live.records > 0);
        }
        self.tables.retain(|table| !table.blocks.is_empty());
        assert!(
            self.tables.iter().all(|table| table.revisions().end().main <= upto),
            "a layout has no record after its revision"
        );
    }

    /// Adds tables with records that it lacks.
    pub fn insert(&mut self, tables: Vec<Table>) {
        self.tables.extend(tables);
        self.tables.sort_by_key(|table| *table.revisions().start());
    }

    /// The sum of `bytes` over the tables, without compression.
    pub fn uncompressed(&self, bytes: fn(&Table) -> u64) -> u64 {
        self.tables.iter().map(|table| table.uncompressed(bytes(table))).sum()
    }

    pub fn record_count(&self) -> usize {
        self.tables.iter().flat_map(|table| &table.blocks).map(|block| block.live.records).sum()
    }

    /// Panics unless a start would find exactly the records of `view`.
    pub fn assert_holds(&self, view: &View) {
        let is_before = |left: &Table, right: &Table| left.revisions().end() < right.revisions().start();
        assert!(self.tables.is_sorted_by(is_before), "tables do not overlap");
        assert_eq!(self.revision, view.revision(), "a checkpoint ends at the revision of its state");
        let is_whole = self.record_count() == view.record_count();
        assert!(is_whole || mutant!(LargeTxnSavedInPart), "a checkpoint has each record of its state once");
    }
}

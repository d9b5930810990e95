//! The part of the [size](super::size) that the keys with one prefix take, and their number.
//!
//! As there, a compaction frees bytes at once, so all members have the same figures. It takes no work here: the bytes
//! that are dead at each revision are summed up beforehand.

use std::collections::BTreeMap;

use im::OrdMap;

use super::size::record_bytes;
use super::store::{Change, Store};
use crate::types::{KeyRange, KeyValue};

/// A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(crate) struct PrefixSize {
    keys: u64,
    /// Bytes of all records that were counted, dead ones included.
    written: u64,
    /// The part of `written` that is dead at a compact revision. It has an entry wherever that grows.
    dead: OrdMap<i64, u64>,
    /// The same before the first entry.
    forgotten: u64,
}

/// The compact revision from which on `record` is dead. `next` is the following record of its key.
fn dead_from(record: &KeyValue, next: Option<&KeyValue>) -> Option<i64> {
    let earliest = record.revision().main + 1;
    if record.is_tombstone() { Some(earliest) } else { next.map(|next| next.revision().main.max(earliest)) }
}

impl PrefixSize {
    pub fn keys(&self) -> u64 {
        self.keys
    }

    pub fn bytes(&self, compact_revision: i64) -> u64 {
        self.written - self.dead_at(compact_revision)
    }

    /// An upper bound that takes no search. It is exact once the compacted records are removed.
    pub fn bytes_at_most(&self) -> u64 {
        self.written - self.forgotten
    }

    fn dead_at(&self, revision: i64) -> u64 {
        match self.dead.get_max() {
            // A write asks for the newest entry, and a search would allocate.
            Some((newest, bytes)) if *newest <= revision => *bytes,
            _ => self.dead.get_prev(&revision).map_or(self.forgotten, |(_, bytes)| *bytes),
        }
    }

    /// Counts a change of a key with the prefix. Changes must come in revision order.
    pub fn add(&mut self, Change { record, replaced }: &Change) {
        self.written += record_bytes(record);
        self.keys = self.keys + u64::from(!record.is_tombstone()) - u64::from(replaced.is_some());
        let ended = replaced.iter().map(|replaced| (replaced, Some(record))).chain([(record, None)]);
        for (ended, next) in ended {
            let Some(revision) = dead_from(ended, next) else { continue };
            let bytes = record_bytes(ended);
            self.dead.insert(revision, self.dead_at(revision) + bytes);
            // A tombstone of this revision has made the only later entry.
            if let Some(&(later, sum)) = self.dead.get_max().filter(|(later, _)| *later > revision) {
                self.dead.insert(later, sum + bytes);
            }
        }
    }

    /// Frees the entries of one compacted record, and of the tombstone that may have followed it.
    pub fn forget_one(&mut self, compact_revision: i64) {
        for _ in 0..2 {
            let Some(&(oldest, sum)) = self.dead.get_min().filter(|(at, _)| *at <= compact_revision) else {
                return;
            };
            self.dead.remove(&oldest);
            self.forgotten = sum;
        }
    }
}

impl Store {
    /// Visits all readable versions of the keys with `prefix`.
    pub(crate) fn prefix_size(&self, prefix: &[u8]) -> PrefixSize {
        let (mut size, mut dying) = (PrefixSize::default(), BTreeMap::<i64, u64>::new());
        for newest in self.index.range(&KeyRange::of_prefix(prefix)) {
            size.keys += u64::from(!newest.is_tombstone());
            let mut next = None;
            for record in std::iter::successors(Some(newest), |it| self.history.get(it.previous()?)) {
                match dead_from(record, next) {
                    Some(revision) if revision <= self.compact_revision => break,
                    Some(revision) => *dying.entry(revision).or_default() += record_bytes(record),
                    None => {}
                }
                size.written += record_bytes(record);
                next = Some(record);
            }
        }
        let mut sum = 0;
        for (revision, bytes) in dying {
            sum += bytes;
            size.dead.insert(revision, sum);
        }
        size
    }
}

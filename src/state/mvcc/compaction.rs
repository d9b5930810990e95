//! Compaction (etcd:C1–C5): logical at once, physical in bounded steps.
//!
//! Compaction at revision C makes these records dead:
//! - a record before C whose key has a newer record at or before C;
//! - a tombstone before C.
//!
//! All records at C itself stay, so a watch from C on gets that whole revision (etcd:C2, etcd:W10).
//! A record is dead by the first rule if it is the `previous` of a record at or before C, so finding
//! dead records needs no search.
//!
//! Physical compaction examines the records up to C once, in revision order. A record that is dead at
//! C is also dead at any later compact revision, so a further compaction only extends the work.

use super::size::record_bytes;
use super::store::Store;
use crate::types::{Error, KeyRange, KeyValue, Revision};

/// The result of one step of physical compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactionStep {
    /// The records that were removed from memory. The checkpoint may drop them too.
    pub removed: Vec<Revision>,
    /// Whether there are more records to examine.
    pub more: bool,
}

impl Store {
    /// Sets the compact revision (etcd:C1).
    pub fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision <= self.compact_revision {
            return Err(Error::Compacted);
        }
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        self.size.compact(revision);
        self.counts.close_block(&self.index, &self.history);
        let first_kept = Revision { main: self.compact_revision, sub: 0 };
        sometimes!("a compaction begins while an older one still removes", self.removal_cursor < first_kept);
        mutant!(TombstonesKeptForever if self.removal_cursor > first_kept =>
            self.compact_revision = revision;
            return Ok(()));
        // Records at the old compact revision were kept and must be examined again.
        self.removal_cursor = self.removal_cursor.min(first_kept);
        self.compact_revision = revision;
        Ok(())
    }

    #[cfg(test)]
    pub fn remove_compacted(&mut self, max_records: usize) -> CompactionStep {
        self.remove_compacted_into(max_records, drop)
    }

    /// Examines up to `max_records` records and removes dead ones. Passes each that may have a value to `take`.
    pub(crate) fn remove_compacted_into(
        &mut self,
        max_records: usize,
        mut take: impl FnMut(KeyValue),
    ) -> CompactionStep {
        let mut unexamined = self.unexamined();
        let examined: Vec<KeyValue> = unexamined.by_ref().take(max_records).cloned().collect();
        let more = unexamined.next().is_some();
        drop(unexamined);
        let mut removed = Vec::new();
        for record in &examined {
            self.landmarks.remove(record);
            for dead in self.superseded_by(record).filter_map(|dead| self.history.remove(dead)) {
                removed.push(dead.revision());
                take(dead);
            }
            if self.is_dead_tombstone(record) {
                self.remove_tombstone(record);
                removed.push(record.revision());
            }
            let Revision { main, sub } = record.revision();
            self.removal_cursor = Revision { main, sub: sub.saturating_add(1) };
        }
        self.size.forget_before(self.removal_cursor.main);
        self.counts.forget(self.removal_cursor);
        if !more && !examined.is_empty() {
            self.counts.join_small_buckets(&self.index);
        }
        CompactionStep { removed, more }
    }

    /// Whether all compacted records are removed.
    pub fn has_removed_compacted(&self) -> bool {
        self.unexamined().next().is_none()
    }

    /// Whether the records that the compactions up to `revision` have made dead are removed.
    pub(crate) fn has_removed_up_to(&self, revision: i64) -> bool {
        self.unexamined().next().is_none_or(|record| record.revision().main > revision)
    }

    /// All records except dead ones, in revision order, whatever the progress of physical compaction. Takes
    /// long to begin if much of that is left.
    pub fn records(&self) -> impl Iterator<Item = &KeyValue> {
        let dead = self.dead();
        let mut next = 0;
        self.physical_records(0).filter(move |record| {
            while dead.get(next).is_some_and(|dead| *dead < record.revision()) {
                next += 1;
            }
            dead.get(next) != Some(&record.revision())
        })
    }

    /// The newest record of each key with `prefix`, in key order, and the sizes of that key's records from the newest
    /// on. Dead records are left out, whatever the progress of physical compaction.
    pub(crate) fn version_sizes(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (&KeyValue, impl Iterator<Item = u64>)> {
        let older = |record: &&KeyValue| {
            let is_compacted = record.revision().main <= self.compact_revision;
            let is_dead = is_compacted && self.superseded_by(record).next().is_some();
            self.history.get(record.previous().filter(|_| !is_dead)?)
        };
        let keys = self.index.range(&KeyRange::new(prefix.to_vec(), &[0][..]));
        keys.take_while(move |newest| newest.key().starts_with(prefix)).map(move |newest| {
            let records = std::iter::successors(Some(newest), older);
            (newest, records.take_while(|record| !self.is_dead_tombstone(record)).map(record_bytes))
        })
    }

    /// The revisions of dead records that may still be in memory, in order.
    fn dead(&self) -> Vec<Revision> {
        let mut dead = Vec::new();
        for record in self.unexamined() {
            dead.extend(self.superseded_by(record));
            if self.is_dead_tombstone(record) {
                dead.push(record.revision());
            }
        }
        dead.sort_unstable();
        dead
    }

    /// The records at or before the compact revision that physical compaction has not examined.
    fn unexamined(&self) -> impl Iterator<Item = &KeyValue> {
        let compact_revision = self.compact_revision;
        self.history
            .from(self.removal_cursor)
            .take_while(move |record| record.revision().main <= compact_revision)
    }

    /// The record that is dead because of `record`, which is at or before the compact revision.
    fn superseded_by(&self, record: &KeyValue) -> impl Iterator<Item = Revision> + use<> {
        let compact_revision = self.compact_revision;
        record.previous().filter(move |previous| previous.main < compact_revision).into_iter()
    }

    fn is_dead_tombstone(&self, record: &KeyValue) -> bool {
        let end = self.compact_revision + i64::from(mutant!(TombstoneLostByCompaction));
        record.is_tombstone() && record.revision().main < end
    }

    fn remove_tombstone(&mut self, tombstone: &KeyValue) {
        self.history.remove(tombstone.revision());
        let is_newest =
            self.index.get(tombstone.key()).is_some_and(|newest| newest.revision() == tombstone.revision());
        if is_newest {
            self.index.remove(tombstone.key());
        }
    }
}

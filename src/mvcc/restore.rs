//! Restores the store from the records of a checkpoint or snapshot.

use std::fmt;

use super::count::Counts;
use super::index::Index;
use super::mutant_breaks_history;
use super::size::Size;
use super::sort;
use super::store::Store;
use crate::types::{KeyValue, Revision};

/// Upper bound of a valid revision, far from an overflow.
const MAX_REVISION: i64 = i64::MAX / 2;

/// An error in restored records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadHistory {
    /// The pair of revision and compact revision is impossible.
    Revisions {
        /// The restored revision.
        revision: i64,
        /// The restored compact revision.
        compact_revision: i64,
    },
    /// The record is not after the preceding one, or its `previous` is not before it.
    Order(Revision),
    /// The record is newer than the store's revision.
    Future(Revision),
    /// No record has this revision.
    Gap(Revision),
}

impl fmt::Display for BadHistory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (at, what) = match self {
            BadHistory::Revisions { revision, compact_revision } => {
                return write!(f, "revision {revision} with compact revision {compact_revision} is invalid");
            }
            BadHistory::Order(at) => (at, "is out of order or links forward"),
            BadHistory::Future(at) => (at, "is newer than the store"),
            BadHistory::Gap(at) => (at, "is missing"),
        };
        write!(f, "the record at revision {}.{} {what}", at.main, at.sub)
    }
}

impl Store {
    /// Restores the store from `records`, in revision order. They may include compacted records. Calls
    /// `live` with each live record, in key order.
    pub fn restore(
        revision: i64,
        compact_revision: i64,
        records: impl Iterator<Item = KeyValue>,
        live: impl FnMut(&KeyValue),
    ) -> Result<Store, BadHistory> {
        let is_valid = (1..=MAX_REVISION).contains(&revision) && (-1..=revision).contains(&compact_revision);
        if !is_valid && !mutant_breaks_history() {
            return Err(BadHistory::Revisions { revision, compact_revision });
        }
        let size = Size::new(compact_revision);
        let mut store = Store { revision, compact_revision, size, ..Store::default() };
        let mut superseded = Vec::new();
        let mut last = Revision::default();
        for record in records {
            store.check_next(last, &record)?;
            last = record.revision();
            let previous = record.previous().and_then(|previous| store.history.get(previous));
            superseded.extend(previous.filter(|it| it.key() == record.key()).map(KeyValue::revision));
            store.size.add(&record, previous.filter(|previous| !previous.is_tombstone()));
            store.history.push(record);
        }
        store.size.compact(compact_revision);
        if last.main < revision && revision >= store.first_complete() && !mutant_breaks_history() {
            let first_missing = store.first_complete().max(last.main + 1);
            return Err(BadHistory::Gap(Revision { main: first_missing, sub: 0 }));
        }
        store.build_index(superseded, live);
        mutant!(RevisionBackAfterCompaction => super::mutants::lose_revision(&mut store));
        store.counts = Counts::of(&store.index, &store.history, compact_revision, store.revision);
        Ok(store)
    }

    /// The first main revision from which on no record may be missing. The first write has revision
    /// 2, and compaction keeps the records at the compact revision.
    fn first_complete(&self) -> i64 {
        self.compact_revision.max(2)
    }

    /// Whether `record` can come directly after a record at `last`.
    fn check_next(&self, last: Revision, record: &KeyValue) -> Result<(), BadHistory> {
        let at = record.revision();
        if mutant_breaks_history() {
            return Ok(());
        }
        if at <= last || record.previous().is_some_and(|previous| previous >= at) {
            return Err(BadHistory::Order(at));
        }
        if at.main > self.revision {
            return Err(BadHistory::Future(at));
        }
        let expected = match last {
            last if last.main == at.main => Revision { sub: last.sub.saturating_add(1), ..last },
            last => Revision { main: self.first_complete().max(last.main.saturating_add(1)), sub: 0 },
        };
        if at.main >= self.first_complete() && at != expected {
            return Err(BadHistory::Gap(expected));
        }
        Ok(())
    }

    /// Inserts the newest record of each key in key order. Sorting first is several times faster than
    /// inserting in revision order. The `superseded` records have a newer one, and need not be sorted.
    fn build_index(&mut self, mut superseded: Vec<Revision>, mut live: impl FnMut(&KeyValue)) {
        superseded.sort_unstable();
        superseded.dedup();
        let mut superseded = superseded.into_iter().peekable();
        let may_be_newest = |record: &&KeyValue| superseded.next_if_eq(&record.revision()).is_none();
        let candidates = self.history.from(Revision::default()).filter(may_be_newest);
        let candidates = candidates.cloned().map(sort::with_prefix).collect();
        let mut index = Index::default();
        for record in sort::newest_by_key(candidates) {
            mutant!(TombstoneNotRestored => if record.is_tombstone() { continue });
            if !record.is_tombstone() {
                live(&record);
            }
            index.put(record);
        }
        self.index = index;
    }
}

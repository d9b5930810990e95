//! Restores the store from the records of a checkpoint or snapshot.

use super::count::Counts;
use super::index::Index;
use super::mutant_breaks_history;
use super::size::{Size, record_bytes};
use super::sort;
use super::store::Store;
use crate::types::{KeyValue, Revision};

/// Upper bound of a valid revision, far from an overflow.
const MAX_REVISION: i64 = i64::MAX / 2;

/// An error in restored records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadHistory {
    /// The pair of revision and compact revision is impossible.
    #[error("revision {revision} with compact revision {compact_revision} is invalid")]
    Revisions {
        /// The restored revision.
        revision: i64,
        /// The restored compact revision.
        compact_revision: i64,
    },
    /// The record is not after the preceding one, or its `previous` is not before it.
    #[error("the record at revision {}.{} is out of order or links forward", .0.main, .0.sub)]
    Order(Revision),
    /// The record is newer than the store's revision.
    #[error("the record at revision {}.{} is newer than the store", .0.main, .0.sub)]
    Future(Revision),
    /// No record has this revision.
    #[error("the record at revision {}.{} is missing", .0.main, .0.sub)]
    Gap(Revision),
}

/// The `previous` revision of a record, and that record's position among the restored ones.
type Link = (Revision, usize);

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
        let (records, mut links): (Vec<KeyValue>, Vec<Link>) = (records.collect(), Vec::new());
        let mut last = Revision::default();
        for (at, record) in records.iter().enumerate() {
            store.check_next(last, record)?;
            last = record.revision();
            links.extend(record.previous().map(|previous| (previous, at)));
            if last.main > compact_revision {
                store.landmarks.add(record);
            }
        }
        let candidates = store.build_history(records, links);
        store.size.compact(compact_revision);
        if last.main < revision && revision >= store.first_complete() && !mutant_breaks_history() {
            let first_missing = store.first_complete().max(last.main + 1);
            return Err(BadHistory::Gap(Revision { main: first_missing, sub: 0 }));
        }
        store.build_index(candidates, live);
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

    /// Builds the history and the size. Returns the records that no later one of their key links to.
    ///
    /// Looking up each record's predecessor would miss the CPU's cache several times. With the links in the order of
    /// their targets, one pass meets each predecessor instead, before the record that replaces it.
    fn build_history(&mut self, records: Vec<KeyValue>, mut links: Vec<Link>) -> Vec<KeyValue> {
        links.sort_unstable_by_key(|(target, _)| *target);
        let (count, mut links) = (records.len(), links.into_iter().peekable());
        // For each record, the size of the live one that it replaces, or 0.
        let mut replaced_bytes = vec![0; count];
        let (mut records, mut candidates, size) = (records.into_iter(), Vec::new(), &mut self.size);
        let next = || {
            let (record, later) = (records.next()?, records.as_slice());
            let (revision, first_later, mut is_superseded) = (record.revision(), count - later.len(), false);
            while let Some((target, source)) = links.next_if(|(target, _)| *target <= revision) {
                if target == revision
                    && let Some(successor) = source.checked_sub(first_later).map(|at| &later[at])
                {
                    replaced_bytes[source] = if record.is_tombstone() { 0 } else { record_bytes(&record) };
                    is_superseded |= successor.key() == record.key();
                }
            }
            let replaced = record.previous().map(|previous| (previous.main, replaced_bytes[first_later - 1]));
            size.add_replacing(&record, replaced);
            candidates.extend((!is_superseded).then(|| record.clone()));
            Some(record)
        };
        self.history = std::iter::from_fn(next).collect();
        candidates
    }

    /// Inserts the newest of the `candidates` of each key in key order. Sorting first is several times faster than
    /// inserting in revision order.
    fn build_index(&mut self, candidates: Vec<KeyValue>, mut live: impl FnMut(&KeyValue)) {
        let candidates = candidates.into_iter().map(sort::with_prefix).collect();
        let mut index = Index::default();
        for record in sort::newest_by_key(candidates) {
            if !record.is_tombstone() {
                live(&record);
            }
            index.put(record);
        }
        self.index = index;
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use crate::state::mvcc::{Store, Write};

    /// The size now, and after each compaction that is still possible.
    fn sizes(store: &Store) -> Vec<u64> {
        let compacted = |revision| {
            let mut store = store.clone();
            store.compact(revision).expect("a past revision");
            store.size_bytes()
        };
        let revisions = store.compact_revision().max(1) + 1..=store.revision();
        revisions.map(compacted).chain([store.size_bytes(), store.resident_bytes()]).collect()
    }

    proptest! {
        #[test]
        fn a_restored_store_equals_the_one_that_has_aged(
            steps in vec((vec((0..12_u8, 0..5_usize), 1..4), 0..40_i64, 0..4_usize), 1..80),
        ) {
            let mut store = Store::default();
            for (changes, back, removed) in steps {
                let mut write = Write::default();
                for (key, length) in changes {
                    match length {
                        0 => store.delete(&mut write, &[key]),
                        _ => store.put(&mut write, &[key], &b"value"[..length], 0),
                    }
                }
                store.commit(&write);
                // It may be compacted already.
                let _ = store.compact((store.revision() - back).max(1));
                store.remove_compacted(removed);
            }
            let records = store.physical_records(0).cloned();
            let restored = Store::restore(store.revision(), store.compact_revision(), records, |_| {});
            let restored = restored.expect("a valid history");
            restored.check_invariants();
            prop_assert!(restored.physical_records(0).eq(store.physical_records(0)));
            prop_assert_eq!(restored.record_count(), store.record_count());
            prop_assert_eq!(sizes(&restored), sizes(&store));
        }
    }
}

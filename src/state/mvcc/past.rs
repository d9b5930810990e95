//! Keys as they were at a revision. Each takes at most one search of the [landmarks](super::landmarks) and a few links.

use super::history::Finder;
use super::landmarks::Landmarks;
use super::store::Store;
use crate::types::{KeyValue, Steps};

/// The store at one readable revision.
pub(super) struct Past<'a> {
    landmarks: &'a Landmarks,
    history: Finder<'a>,
    revision: i64,
}

impl Store {
    pub(super) fn at(&self, revision: i64) -> Past<'_> {
        Past { landmarks: &self.landmarks, history: self.history.finder(), revision }
    }
}

impl<'a> Past<'a> {
    /// The record that was live. `record` is that one, or any later one of its key.
    pub fn live(&mut self, mut record: &'a KeyValue, steps: &mut Steps) -> Option<&'a KeyValue> {
        let (visit, mut links) = (1 + Steps::for_bytes(record.key().len()), 0);
        steps.spend(visit);
        while record.revision().main > self.revision {
            record.verify_head();
            let previous = record.previous().filter(|previous| *previous < record.revision())?;
            links += 1;
            // Two links are cheaper than a search.
            if links == 2 && previous.main > self.revision {
                steps.spend(Steps::SEARCH * visit);
                let landmark = self.landmarks.first_after(record.key(), self.revision);
                if let Some(landmark) = landmark.filter(|landmark| landmark.revision() <= previous) {
                    sometimes!("a read at an old revision skips versions of a key");
                    record = landmark;
                    continue;
                }
            }
            steps.spend(2 * visit);
            record = self.history.get(previous)?;
        }
        Some(record).filter(|record| !record.is_tombstone())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::super::landmarks::SPACING;
    use super::*;
    use crate::state::mvcc::Write;

    /// The steps of a key, however many versions it has.
    const MAX_STEPS: usize = 1 + Steps::SEARCH + 2 * (2 + SPACING as usize);

    fn write(store: &mut Store, changes: &[(u8, bool)]) {
        let mut write = Write::default();
        for (key, is_put) in changes {
            match is_put {
                true => store.put(&mut write, &[*key], b"value", 0),
                false => store.delete(&mut write, &[*key]),
            }
        }
        store.commit(&write);
    }

    fn restored(store: &Store) -> Store {
        let records = store.physical_records(0).cloned();
        Store::restore(store.revision(), store.compact_revision(), records, |_| {}).expect("a valid history")
    }

    /// Compares each key at each readable revision with a replay of the records.
    fn check(store: &Store) {
        let (mut records, mut replayed) = (store.physical_records(0).peekable(), BTreeMap::new());
        for revision in store.compact_revision().max(1)..=store.revision() {
            while let Some(record) = records.next_if(|record| record.revision().main <= revision) {
                replayed.insert(record.key(), record);
            }
            let mut past = store.at(revision);
            for newest in store.index.iter() {
                let expected = replayed.get(newest.key()).copied().filter(|record| !record.is_tombstone());
                let found = Steps::within(MAX_STEPS + 1, |steps| past.live(newest, steps));
                assert_eq!(found, Some(expected), "{newest:?} at {revision}");
            }
        }
    }

    #[test]
    fn any_version_takes_few_steps() {
        let mut store = Store::default();
        for round in 0..600 {
            // Updates, a key that comes and goes, and one that does so within a revision.
            write(&mut store, &[(0, true), (1, round % 2 == 0), (2, true), (2, false), (3, round % 7 != 0)]);
        }
        check(&store);
        check(&restored(&store));
        store.compact(300).expect("a past revision");
        for records in [0, 700, usize::MAX] {
            store.remove_compacted(records);
            check(&store);
            check(&restored(&store));
        }
        store.compact(store.revision()).expect("the newest revision");
        assert_eq!(restored(&store).landmarks.len(), 0);
        store.remove_compacted(usize::MAX);
        assert_eq!(store.landmarks.len(), 0);
    }

    proptest! {
        #[test]
        fn agrees_with_a_replay(
            steps in vec((vec((0..3_u8, prop::bool::weighted(0.8)), 1..20), 0..60_i64, 0..20_usize), 1..40),
        ) {
            let mut store = Store::default();
            for (changes, back, removed) in steps {
                write(&mut store, &changes);
                // It may be compacted already.
                let _ = store.compact((store.revision() - back).max(1));
                store.remove_compacted(removed);
            }
            check(&store);
            check(&restored(&store));
        }
    }
}

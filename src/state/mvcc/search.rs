//! Searches of the index that a key corrupted in memory cannot mislead.
//!
//! A binary search ends between the last record that it has found smaller and the last that it has found larger. A
//! corrupt record that sends it the wrong way remains one of these two, so it is enough to verify them. They can be
//! separators, which are in no leaf of the tree.

use std::cell::Cell;
use std::cmp::Ordering;

use equivalent::{Comparable, Equivalent};
use im::OrdSet;

use crate::types::{ByKey, KeyValue};

/// The record of `key`, which the caller verifies before it relies on it. Panics if a corrupt record hides the key.
pub(super) fn find<'a>(records: &'a OrdSet<ByKey>, key: &[u8]) -> Option<&'a KeyValue> {
    let first = Probe::new(key, [0; 2]);
    let found = records.get(&first).or_else(|| records.get(&Probe::new(key, first.bounds.get())));
    found.map(|record| &record.0)
}

/// A key that numbers its comparisons from 1. It cannot keep a reference to the records that it meets, so a second
/// search verifies them.
struct Probe<'a> {
    key: &'a [u8],
    comparisons: Cell<u32>,
    /// The last comparison with a record that is not larger, and the last with one that is.
    bounds: Cell<[u32; 2]>,
    /// The comparisons whose records are verified.
    verified: [u32; 2],
}

impl<'a> Probe<'a> {
    fn new(key: &'a [u8], verified: [u32; 2]) -> Self {
        Probe { key, comparisons: Cell::new(0), bounds: Cell::new([0; 2]), verified }
    }
}

impl Equivalent<ByKey> for Probe<'_> {
    fn equivalent(&self, record: &ByKey) -> bool {
        self.compare(record).is_eq()
    }
}

impl Comparable<ByKey> for Probe<'_> {
    fn compare(&self, ByKey(record): &ByKey) -> Ordering {
        let (number, order) = (self.comparisons.get() + 1, self.key.cmp(record.key()));
        if self.verified.contains(&number) {
            record.verify_head();
        }
        let mut bounds = self.bounds.get();
        bounds[usize::from(order.is_lt())] = number;
        self.bounds.set(bounds);
        self.comparisons.set(number);
        order
    }
}

#[cfg(test)]
mod tests {
    use crate::runtime::catch;
    use crate::state::mvcc::{Store, Write};
    use crate::types::{KeyRange, RangeRequest};

    const KEYS: usize = 300;

    /// Keys that keep their order if the lowest bit flips.
    fn key(number: usize) -> Vec<u8> {
        format!("{number:03}-0").into_bytes()
    }

    /// A store in which the key `victim` ends with 1.
    fn damaged(victim: usize) -> Store {
        let (mut store, mut write) = (Store::default(), Write::default());
        (0..KEYS).for_each(|number| store.put(&mut write, &key(number), b"", 0));
        store.commit(&write);
        let flipped = store.get(&key(victim)).expect("live").with_flipped_bit(0);
        store.index.remove(&key(victim));
        store.index.put(flipped);
        store
    }

    #[test]
    fn a_corrupt_key_is_neither_missing_nor_taken_for_another() {
        for victim in (0..KEYS).step_by(7) {
            let (store, flipped) = (damaged(victim), format!("{victim:03}-1").into_bytes());
            let count = |range| {
                let request = RangeRequest { count_only: true, ..RangeRequest::newest(range) };
                catch(|| store.range(&request, store.revision()).expect("a response").count).ok()
            };
            assert_eq!(count(KeyRange::single(key(victim))), None, "{victim}");
            assert_eq!(count(KeyRange::single(flipped.clone())), None, "{victim}");
            assert_eq!(count(KeyRange::new(key(0), flipped.clone())), None, "{victim}");
            assert_eq!(count(KeyRange::new(flipped, key(KEYS))), None, "{victim}");
            assert_eq!(count(KeyRange::single(key((victim + 100) % KEYS))), Some(1), "{victim}");
            assert!(catch(|| store.clone().put(&mut Write::default(), &key(victim), b"", 0)).is_err());
        }
    }
}

//! The newest record of each key, ordered by key.

use std::ops::Bound;

use im::OrdSet;

use super::search::find;
use crate::types::{ByKey, KeyRange, KeyValue};

/// The newest record of each key, tombstones included.
#[derive(Clone, Debug, Default)]
pub struct Index {
    records: OrdSet<ByKey>,
    /// How many of them are not tombstones.
    live: usize,
}

impl Index {
    /// The newest record of `key`. Whoever uses a live one verifies it, but a tombstone passes for a missing key.
    pub fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        find(&self.records, key).inspect(|record| verify_if_deleted(record))
    }

    /// Sets the newest record of its key.
    pub fn put(&mut self, record: KeyValue) {
        self.live += usize::from(!record.is_tombstone());
        let replaced = self.records.insert(ByKey(record));
        self.forget(replaced);
    }

    /// Removes `key`.
    pub fn remove(&mut self, key: &[u8]) {
        let removed = self.records.remove(key);
        self.forget(removed);
    }

    fn forget(&mut self, record: Option<ByKey>) {
        self.live -= usize::from(record.is_some_and(|record| !record.0.is_tombstone()));
    }

    /// Number of live keys.
    pub fn live(&self) -> usize {
        self.live
    }

    /// The newest records of the keys in `range` (etcd:R2–R4), in key order.
    pub fn range<'a>(&'a self, range: &KeyRange) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        let key = range.key.as_ref();
        // A lookup is cheaper than an iterator, which allocates.
        let mut single = if range.is_single() { self.get(key) } else { None };
        let end = match range.range_end.as_ref() {
            _ if range.is_empty() => Bound::Excluded(key),
            _ if range.is_from_key() => Bound::Unbounded,
            end => Bound::Excluded(end),
        };
        let mut several = (!range.is_single()).then(|| {
            // The iterator finds its two ends by the same searches, and compares no key between them.
            for bound in [Bound::Included(key), end] {
                if let Bound::Included(bound) | Bound::Excluded(bound) = bound {
                    find(&self.records, bound).inspect(|record| record.verify_head());
                }
            }
            self.records.range::<_, [u8]>((Bound::Included(key), end))
        });
        std::iter::from_fn(move || match &mut several {
            Some(records) => {
                records.next().map(|record| &record.0).inspect(|record| verify_if_deleted(record))
            }
            None => single.take(),
        })
    }

    /// Number of keys, deleted ones included.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// All newest records, in key order.
    pub fn iter(&self) -> impl Iterator<Item = &KeyValue> {
        self.records.iter().map(|record| &record.0)
    }
}

fn verify_if_deleted(record: &KeyValue) {
    if record.is_tombstone() {
        record.verify_head();
    }
}

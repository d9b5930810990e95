//! The keys that a run of records has created and deleted.

use std::ops::Range;

use bytes::Bytes;

use crate::types::KeyValue;

/// Both lists are in key order. A key can occur several times, and in both.
#[derive(Debug)]
pub struct Turnover {
    pub created: Box<[KeyValue]>,
    pub deleted: Box<[KeyValue]>,
}

impl Turnover {
    pub fn of<'a>(records: impl Iterator<Item = &'a KeyValue>) -> Turnover {
        let (mut created, mut deleted) = (Vec::new(), Vec::new());
        for record in records {
            match effect(record) {
                1 => created.push((record.key(), record)),
                -1 => deleted.push((record.key(), record)),
                _ => {}
            }
        }
        let sorted = |mut records: Vec<(&[u8], &KeyValue)>| {
            records.sort_unstable_by_key(|(key, _)| *key);
            records.iter().map(|(_, record)| KeyValue::clone(record)).collect()
        };
        Turnover { created: sorted(created), deleted: sorted(deleted) }
    }

    /// By how much the number of live keys in `keys` has grown.
    pub fn growth(&self, keys: &Range<Bytes>) -> i64 {
        let count = |records: &[KeyValue]| {
            let before = |bound: &[u8]| records.partition_point(|record| record.key() < bound) as i64;
            before(&keys.end) - before(&keys.start)
        };
        count(&self.created) - count(&self.deleted)
    }
}

/// [`Turnover::growth`] of records in any order.
pub fn growth_of<'a>(records: impl Iterator<Item = &'a KeyValue>, keys: &Range<Bytes>) -> i64 {
    let keys = &keys.start[..]..&keys.end[..];
    records.filter(|record| keys.contains(&record.key())).map(effect).sum()
}

/// What a record adds to the number of live keys. Unlike `is_create`, the version tells apart two puts of a new key in
/// one revision.
fn effect(record: &KeyValue) -> i64 {
    match record.fields().version {
        0 => -1,
        1 => 1,
        _ => 0,
    }
}

//! Finds the newest record of each key when a store is rebuilt from a checkpoint or snapshot.
//!
//! Sorts by key prefixes that are stored next to each other, because the records are spread over memory and each
//! access to one is a cache miss.

use crate::types::KeyValue;

/// Length of a key prefix.
const PREFIX_BYTES: usize = 16;
/// Shorter slices are sorted by comparing whole keys.
const SMALL_SLICE: usize = 32;
/// Keys that share this many bytes are compared as a whole, which bounds the recursion.
const MAX_SHARED_BYTES: usize = 16 * PREFIX_BYTES;

/// A record with [`PREFIX_BYTES`] of its key as a big-endian number, which sorts like the bytes. Sorting moves
/// from the first bytes of the key to later ones.
pub(super) type Prefixed = (u128, KeyValue);

/// A record with the first bytes of its key.
pub(super) fn with_prefix(record: KeyValue) -> Prefixed {
    (prefix(record.key(), 0), record)
}

/// The newest record of each key, in key order. Tombstones are records too.
pub(super) fn newest_by_key(mut records: Vec<Prefixed>) -> impl Iterator<Item = KeyValue> {
    sort_prefixed(&mut records, 0);
    let mut records = records.into_iter().peekable();
    std::iter::from_fn(move || {
        loop {
            let (prefix, record) = records.next()?;
            // Different prefixes mean different keys, so most comparisons need no access to the key.
            let is_newest =
                records.peek().is_none_or(|(next, after)| *next != prefix || after.key() != record.key());
            if is_newest {
                return Some(record);
            }
        }
    })
}

/// Sorts records by key, then revision. Their keys, padded with zeros, are equal before byte `at`.
fn sort_from(records: &mut [Prefixed], at: usize) {
    let all_keys_ended = records.iter().all(|(_, record)| record.key().len() <= at);
    if records.len() < knob!(SMALL_SLICE, 2) || at >= MAX_SHARED_BYTES || all_keys_ended {
        records.sort_by(|(_, left), (_, right)| {
            left.key().cmp(right.key()).then_with(|| left.revision().cmp(&right.revision()))
        });
        return;
    }
    for (start, record) in records.iter_mut() {
        *start = prefix(record.key(), at);
    }
    sort_prefixed(records, at);
}

/// Like [`sort_from`], for records whose prefixes were already loaded from byte `at`.
fn sort_prefixed(records: &mut [Prefixed], at: usize) {
    records.sort_unstable_by_key(|(prefix, _)| *prefix);
    for equal in records.chunk_by_mut(|(left, _), (right, _)| left == right) {
        if equal.len() > 1 {
            sort_from(equal, at + PREFIX_BYTES);
        }
    }
}

/// The bytes of `key` from `at`, padded with zeros. Different keys may have equal prefixes: "a" and
/// "a\0".
fn prefix(key: &[u8], at: usize) -> u128 {
    let mut bytes = [0; PREFIX_BYTES];
    let rest = key.get(at..).unwrap_or_default();
    let length = rest.len().min(PREFIX_BYTES);
    bytes[..length].copy_from_slice(&rest[..length]);
    u128::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests {
    use super::{newest_by_key, with_prefix};
    use crate::types::{KeyValue, KeyValueFields};

    /// Keys with shared prefixes of up to 300 bytes, some of which differ only by zeros at their end. Each key has
    /// several records.
    #[test]
    fn finds_the_newest_record_of_each_key() {
        let mut records = Vec::new();
        for revision in 0..2000_i64 {
            let number = revision * 7919 % 600;
            let shared = "p".repeat((number % 7) as usize * 50);
            let zeros = vec![0; (number % 3) as usize * 4];
            let key = [format!("{shared}{}", number / 3).into_bytes(), zeros].concat();
            let fields = KeyValueFields { mod_revision: revision, version: 1, ..KeyValueFields::default() };
            records.push(KeyValue::new(fields, &key, b""));
        }
        let mut expected = records.clone();
        expected.sort_by(|a, b| a.key().cmp(b.key()).then(b.revision().cmp(&a.revision())));
        expected.dedup_by(|a, b| a.key() == b.key());
        assert!(expected.len() < records.len());
        assert!(newest_by_key(records.into_iter().map(with_prefix).collect()).eq(expected));
    }
}

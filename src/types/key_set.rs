//! A set of keys, stored as merged intervals.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

use super::KeyRange;

/// The union of key ranges. Lookups take logarithmic time.
///
/// Invariant: intervals neither overlap nor touch, so equal sets compare equal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeySet(BTreeMap<Bytes, End>);

/// The end of an interval, exclusive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Before(Bytes),
    /// The end of the key space. Greater than any other end.
    Open,
}

impl End {
    fn of(range: &KeyRange) -> End {
        if range.is_from_key() {
            End::Open
        } else if range.is_single() {
            // The smallest key after `range.key`.
            End::Before([range.key.as_ref(), &[0]].concat().into())
        } else {
            End::Before(range.range_end.clone())
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => end.as_ref() > key,
            End::Open => true,
        }
    }
}

impl KeySet {
    /// Adds all keys of `range`.
    pub fn insert(&mut self, range: &KeyRange) {
        if !range.is_empty() {
            self.insert_interval(range.key.clone(), End::of(range));
        }
    }

    /// Adds all keys of `other`.
    pub fn append(&mut self, other: KeySet) {
        for (begin, end) in other.0 {
            self.insert_interval(begin, end);
        }
    }

    /// Inserts an interval and merges it with those that it overlaps or touches.
    fn insert_interval(&mut self, mut begin: Bytes, mut end: End) {
        loop {
            let upto = match &end {
                End::Before(end) => Included(end),
                End::Open => Unbounded,
            };
            let Some((other, other_end)) = self.0.range::<Bytes, _>((Unbounded, upto)).next_back() else {
                break;
            };
            if *other_end < End::Before(begin.clone()) {
                break;
            }
            let other = other.clone();
            end = end.max(self.0.remove(&other).expect("was just found"));
            begin = begin.min(other);
        }
        self.0.insert(begin, end);
    }

    /// The keys as ranges that do not overlap.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        self.0.iter().map(|(begin, end)| match end {
            // As the end of a range, a zero byte means the end of the key space.
            End::Before(end) if end.as_ref() == [0] => KeyRange::single(begin.clone()),
            End::Before(end) => KeyRange::new(begin.clone(), end.clone()),
            End::Open => KeyRange::new(begin.clone(), &[0][..]),
        })
    }

    /// Whether the set contains `key`.
    pub fn contains_key(&self, key: &[u8]) -> bool {
        let last = self.0.range::<[u8], _>((Unbounded, Included(key))).next_back();
        last.is_some_and(|(_, end)| end.is_after(key))
    }
}

impl<'a> FromIterator<&'a KeyRange> for KeySet {
    fn from_iter<I: IntoIterator<Item = &'a KeyRange>>(ranges: I) -> Self {
        let mut set = KeySet::default();
        ranges.into_iter().for_each(|range| set.insert(range));
        set
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn range(key: &str, end: &str) -> KeyRange {
        KeyRange::new(key.as_bytes().to_vec(), end.as_bytes().to_vec())
    }

    fn set(ranges: &[(&str, &str)]) -> KeySet {
        let ranges: Vec<KeyRange> = ranges.iter().map(|(key, end)| range(key, end)).collect();
        ranges.iter().collect()
    }

    #[test]
    fn touching_ranges_are_merged() {
        assert_eq!(set(&[("a", "c"), ("c", "e")]), set(&[("a", "e")]));
    }

    #[test]
    fn empty_ranges_add_nothing() {
        let none = set(&[("b", "a"), ("c", "c")]);
        assert_eq!(none, KeySet::default());
    }

    /// All keys of up to three letters.
    fn short_keys() -> Vec<String> {
        let mut keys = vec![String::new()];
        for length in 0..3 {
            let longer: Vec<String> = keys
                .iter()
                .filter(|key| key.len() == length)
                .flat_map(|key| ["\0", "a", "b", "c"].map(|letter| format!("{key}{letter}")))
                .collect();
            keys.extend(longer);
        }
        keys
    }

    proptest! {
        #[test]
        fn agrees_with_a_list_of_ranges(
            ranges in prop::collection::vec(("[ab]{1,3}", "|\0|[ab]{1,3}"), 0..6),
        ) {
            let ranges: Vec<KeyRange> = ranges.iter().map(|(key, end)| range(key, end)).collect();
            let set: KeySet = ranges.iter().collect();
            let in_list = |key: &String| ranges.iter().any(|range| range.contains(key.as_bytes()));
            let keys = short_keys();
            for key in &keys {
                prop_assert_eq!(set.contains_key(key.as_bytes()), in_list(key), "{:?}", key);
            }
            let (left, right) = ranges.split_at(ranges.len() / 2);
            let mut appended: KeySet = left.iter().collect();
            appended.append(right.iter().collect());
            prop_assert_eq!(appended, set);
        }
    }
}

//! A range of keys in etcd's encoding.

use bytes::Bytes;

/// A half-open range of keys (etcd:R2–R4). `range_end` has two special values: empty means the single
/// key `key`, and one zero byte means all keys from `key` on. A `range_end` at or before `key` makes
/// the range empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct KeyRange {
    /// First key.
    pub key: Bytes,
    /// End, exclusive.
    pub range_end: Bytes,
}

/// The exclusive end of some keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RangeEnd<'a> {
    Before(&'a [u8]),
    /// The end of the key space. Greater than any other end.
    Open,
}

impl KeyRange {
    /// The range that contains only `key`.
    pub fn single(key: impl Into<Bytes>) -> Self {
        KeyRange { key: key.into(), range_end: Bytes::new() }
    }

    /// A range from etcd's two fields.
    pub fn new(key: impl Into<Bytes>, range_end: impl Into<Bytes>) -> Self {
        KeyRange { key: key.into(), range_end: range_end.into() }
    }

    /// All keys that begin with `prefix`.
    pub fn of_prefix(prefix: &[u8]) -> Self {
        let range_end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
            Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
            None => vec![0],
        };
        // No client's key is empty.
        KeyRange::new(if prefix.is_empty() { vec![0] } else { prefix.to_vec() }, range_end)
    }

    /// Whether the range is a single key (etcd:R2).
    pub fn is_single(&self) -> bool {
        self.range_end.is_empty()
    }

    /// Whether the range extends to the end of the key space (etcd:R3).
    pub fn is_from_key(&self) -> bool {
        self.range_end.as_ref() == [0]
    }

    /// Whether the range contains no key (etcd:R4).
    pub fn is_empty(&self) -> bool {
        !self.is_single() && !self.is_from_key() && self.range_end <= self.key
    }

    /// The smallest range that contains both. An empty one counts as its first key.
    pub(crate) fn hull(&self, other: &KeyRange) -> KeyRange {
        let key = (&self.key).min(&other.key).clone();
        if let Some(open) = [self, other].into_iter().find(|range| range.is_from_key()) {
            return KeyRange { key, range_end: open.range_end.clone() };
        }
        let (last_start, range_end) = ((&self.key).max(&other.key), (&self.range_end).max(&other.range_end));
        let range_end =
            if range_end > last_start { range_end.clone() } else { [last_start, &[0][..]].concat().into() };
        KeyRange { key, range_end }
    }

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_single() {
            return key == self.key.as_ref();
        }
        key >= self.key.as_ref() && (self.is_from_key() || key < self.range_end.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_of_a_prefix_has_exactly_its_keys() {
        let keys: [&[u8]; 9] = [b"", b"\0", b"a", b"a\0", b"a\xff", b"a\xff\xff", b"b", b"\xff", b"\xff\xff"];
        for (prefix, key) in keys.iter().flat_map(|prefix| keys[1..].iter().map(move |key| (prefix, key))) {
            assert_eq!(
                KeyRange::of_prefix(prefix).contains(key),
                key.starts_with(prefix),
                "{prefix:?} {key:?}"
            );
        }
    }

    #[test]
    fn a_hull_contains_both_ranges_and_their_first_keys() {
        let keys = ["\0", "a", "a\0", "aa", "b", "c"];
        let ranges = keys.map(|key| ["", "\0", "a", "a\0", "b", "c"].map(|end| KeyRange::new(key, end)));
        let ranges = ranges.as_flattened();
        for (first, second) in
            ranges.iter().flat_map(|first| ranges.iter().map(move |second| (first, second)))
        {
            let is_needed = |key: &&[u8]| [first, second].iter().any(|it| it.key == key || it.contains(key));
            let hull = first.hull(second);
            assert!(
                keys.map(str::as_bytes).into_iter().filter(is_needed).all(|key| hull.contains(key)),
                "{hull:?}"
            );
        }
        assert_eq!(KeyRange::new("a", "b").hull(&KeyRange::single("c")), KeyRange::new("a", "c\0"));
    }
}

//! A range of keys in etcd's encoding.

use bytes::Bytes;

/// A half-open range of keys (etcd:R2–R4). `range_end` has two special values: empty means the single
/// key `key`, and one zero byte means all keys from `key` on. A `range_end` at or before `key` makes
/// the range empty.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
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

    /// Whether the range contains `key`.
    pub fn contains(&self, key: &[u8]) -> bool {
        if self.is_single() {
            return key == self.key.as_ref();
        }
        key >= self.key.as_ref() && (self.is_from_key() || key < self.range_end.as_ref())
    }
}

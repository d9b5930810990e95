//! A map that finds the prefixes of a key.

use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use im::OrdMap;

/// A clone copies a pointer.
#[derive(Clone, Debug, Default)]
pub(super) struct Prefixes<T> {
    values: OrdMap<Arc<[u8]>, T>,
    /// False if no prefix begins with another one. One search then finds all prefixes of a key.
    may_nest: bool,
}

impl<T: Copy> Prefixes<T> {
    pub fn get(&self, prefix: &[u8]) -> Option<T> {
        self.values.get(prefix).copied()
    }

    /// In key order.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], T)> {
        self.values.iter().map(|(prefix, value)| (&**prefix, *value))
    }

    /// The prefixes of `key`, the longest first.
    pub fn of_key<'k>(&self, key: &'k [u8]) -> impl Iterator<Item = (&'k [u8], T)> {
        let mut rest = if self.values.is_empty() { &[] } else { key };
        std::iter::from_fn(move || {
            while !rest.is_empty() {
                // Any prefix of `rest` that comes before this one is a prefix of both.
                let (prefix, value) = self.values.get_prev(rest)?;
                let shared = prefix.iter().zip(rest).take_while(|(left, right)| left == right).count();
                let is_found = shared == prefix.len();
                rest = if self.may_nest { &rest[..shared - usize::from(is_found)] } else { &[] };
                if is_found {
                    return Some((&key[..shared], *value));
                }
            }
            None
        })
    }

    /// `prefix` must be new, and not empty.
    pub fn insert(&mut self, prefix: &[u8], value: T) {
        let next = self.values.range::<_, [u8]>((Included(prefix), Unbounded)).next();
        let is_outer = next.is_some_and(|(next, _)| next.starts_with(prefix));
        self.may_nest = self.may_nest || is_outer || self.of_key(prefix).next().is_some();
        assert!(self.values.insert(prefix.into(), value).is_none(), "a prefix is inserted once");
    }

    pub fn remove(&mut self, prefix: &[u8]) -> Option<T> {
        self.values.remove(prefix)
    }
}

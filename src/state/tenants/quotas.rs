//! The prefixes that have a quota, and what their keys take.

use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use im::OrdMap;

use crate::state::mvcc::{Change, PrefixSize, Store};
use crate::types::{Digest, Hasher, Quota, Subject};

type Prefix = Arc<[u8]>;

#[derive(Clone, Debug)]
pub(crate) struct QuotaUse {
    pub quota: Quota,
    pub size: PrefixSize,
}

/// A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    /// Invariant: none is [`Quota::NONE`].
    by_prefix: OrdMap<Prefix, Arc<QuotaUse>>,
    /// False if no prefix begins with another one. One search then finds the quota of a key.
    may_nest: bool,
    hash: Digest,
}

fn hash(prefix: &[u8], Quota { bytes, keys }: Quota) -> Digest {
    let mut hasher = Hasher::new(Subject::Quota);
    hasher.bytes(prefix);
    hasher.word(bytes);
    hasher.word(keys);
    hasher.finish()
}

impl Quotas {
    pub fn len(&self) -> usize {
        self.by_prefix.len()
    }

    pub fn hash(&self) -> Digest {
        self.hash
    }

    pub fn get(&self, prefix: &[u8]) -> Option<&QuotaUse> {
        self.by_prefix.get(prefix).map(Arc::as_ref)
    }

    /// By prefix.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &QuotaUse)> {
        self.by_prefix.iter().map(|(prefix, quota)| (&**prefix, &**quota))
    }

    /// The quotas that `key` counts towards, the innermost first.
    pub fn of_key<'a, 'k>(&'a self, key: &'k [u8]) -> impl Iterator<Item = (&'k [u8], &'a QuotaUse)> {
        let mut rest = key;
        std::iter::from_fn(move || {
            while !rest.is_empty() {
                // Any prefix of `rest` that comes before this one is a prefix of both.
                let (prefix, quota) = self.by_prefix.get_prev(rest)?;
                let shared = prefix.iter().zip(rest).take_while(|(left, right)| left == right).count();
                let is_found = shared == prefix.len();
                rest = if self.may_nest { &rest[..shared - usize::from(is_found)] } else { &[] };
                if is_found {
                    return Some((&key[..shared], &**quota));
                }
            }
            None
        })
    }

    /// Sets or removes a quota. For a new one, visits all versions of its keys.
    pub(super) fn set(&mut self, prefix: &[u8], quota: Quota, store: &Store) {
        let old = self.by_prefix.remove(prefix);
        self.hash = self.hash.wrapping_sub(old.as_ref().map_or(0, |old| hash(prefix, old.quota)));
        if quota == Quota::NONE {
            return;
        }
        let next = self.by_prefix.range::<_, [u8]>((Included(prefix), Unbounded)).next();
        let is_outer = next.is_some_and(|(next, _)| next.starts_with(prefix));
        self.may_nest = self.may_nest || is_outer || self.of_key(prefix).next().is_some();
        let size = old.map_or_else(|| store.prefix_size(prefix), |old| old.size.clone());
        self.by_prefix.insert(prefix.into(), Arc::new(QuotaUse { quota, size }));
        self.hash = self.hash.wrapping_add(hash(prefix, quota));
    }

    pub(in crate::state) fn count(&mut self, change: &Change) {
        self.change_sizes(change.record.key(), |size| size.add(change));
    }

    /// Physical compaction has removed a version of `key`.
    pub(in crate::state) fn forget_version(&mut self, key: &[u8], compact_revision: i64) {
        self.change_sizes(key, |size| size.forget_one(compact_revision));
    }

    fn change_sizes(&mut self, mut key: &[u8], change: impl Fn(&mut PrefixSize)) {
        loop {
            let Some((prefix, _)) = self.of_key(key).next() else { return };
            change(&mut Arc::make_mut(self.by_prefix.get_mut(prefix).expect("it was just found")).size);
            key = if self.may_nest { &prefix[..prefix.len() - 1] } else { &[] };
        }
    }
}

//! The prefixes that have a quota, and what their keys take.
//!
//! A usual put costs one search among the prefixes: it is counted, but checked only under a quota that is nearly full.

use std::sync::Arc;

use im::OrdMap;

use super::prefixes::Prefixes;
use crate::state::mvcc::{Change, PrefixSize, Store};
use crate::types::{Digest, Hasher, Quota, Subject};

/// A quota is nearly full if it may have less room than this. Little in tests and simulations, whose quotas are small.
pub(super) const MARGIN: Quota = if cfg!(any(test, mutants)) {
    Quota { bytes: 400, keys: 2 }
} else {
    Quota { bytes: 256 * 1024, keys: 16 }
};

/// Differs between members.
type QuotaId = u64;

#[derive(Clone, Debug)]
pub(crate) struct QuotaUse {
    pub quota: Quota,
    pub size: PrefixSize,
}

impl QuotaUse {
    /// After a compaction, this may be true until the records are removed.
    fn is_nearly_full(&self) -> bool {
        self.size.bytes_at_most() + MARGIN.bytes > self.quota.bytes
            || self.size.keys() + MARGIN.keys > self.quota.keys
    }
}

/// A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    ids: Prefixes<QuotaId>,
    /// Apart from the prefixes, so that a write copies none of them. Invariant: none is [`Quota::NONE`].
    uses: OrdMap<QuotaId, Arc<QuotaUse>>,
    /// Invariant: has exactly the prefixes that are [`QuotaUse::is_nearly_full`].
    nearly_full: Prefixes<()>,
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
        self.uses.len()
    }

    pub fn hash(&self) -> Digest {
        self.hash
    }

    pub fn get(&self, prefix: &[u8]) -> Option<&QuotaUse> {
        self.ids.get(prefix).map(|id| &*self.uses[&id])
    }

    /// By prefix.
    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &QuotaUse)> {
        self.ids.iter().map(|(prefix, id)| (prefix, &*self.uses[&id]))
    }

    /// The quotas that `key` counts towards, the innermost first.
    pub fn of_key<'a, 'k>(&'a self, key: &'k [u8]) -> impl Iterator<Item = (&'k [u8], &'a QuotaUse)> {
        self.ids.of_key(key).map(|(prefix, id)| (prefix, &*self.uses[&id]))
    }

    /// Whether all those quotas have room for [`MARGIN`].
    pub(super) fn have_margin(&self, key: &[u8]) -> bool {
        self.nearly_full.of_key(key).next().is_none()
    }

    /// Sets or removes a quota. For a new one, visits all versions of its keys.
    pub(super) fn set(&mut self, prefix: &[u8], quota: Quota, store: &Store) {
        let old = self.ids.remove(prefix).and_then(|id| self.uses.remove(&id));
        self.nearly_full.remove(prefix);
        self.hash = self.hash.wrapping_sub(old.as_ref().map_or(0, |old| hash(prefix, old.quota)));
        if quota == Quota::NONE {
            return;
        }
        let new =
            QuotaUse { quota, size: old.map_or_else(|| store.prefix_size(prefix), |old| old.size.clone()) };
        if new.is_nearly_full() {
            self.nearly_full.insert(prefix, ());
        }
        let id = self.uses.get_max().map_or(0, |(last, _)| last + 1);
        self.ids.insert(prefix, id);
        self.uses.insert(id, Arc::new(new));
        self.hash = self.hash.wrapping_add(hash(prefix, quota));
    }

    pub(in crate::state) fn count(&mut self, change: &Change) {
        self.change_sizes(change.record.key(), |size| size.add(change));
    }

    /// Physical compaction has removed a version of `key`.
    pub(in crate::state) fn forget_version(&mut self, key: &[u8], compact_revision: i64) {
        self.change_sizes(key, |size| size.forget_one(compact_revision));
    }

    /// Checks the invariants of the fields, and the sizes against a recount of `store`.
    #[cfg(any(test, mutants))]
    pub(in crate::state) fn check_invariants(&self, store: &Store) {
        for (prefix, QuotaUse { quota, size }) in self.iter() {
            let (recounted, compacted) = (store.prefix_size(prefix), store.compact_revision());
            assert_eq!((size.keys(), size.bytes(compacted)), (recounted.keys(), recounted.bytes(compacted)));
            assert!(size.bytes(compacted) <= size.bytes_at_most() && *quota != Quota::NONE);
        }
        let nearly_full = self.iter().filter(|(_, it)| it.is_nearly_full()).map(|(prefix, _)| prefix);
        assert!(self.nearly_full.iter().map(|(prefix, ())| prefix).eq(nearly_full));
        assert_eq!(self.iter().count(), self.uses.len());
        assert_eq!(
            self.hash,
            self.iter().map(|(prefix, it)| hash(prefix, it.quota)).fold(0, Digest::wrapping_add)
        );
    }

    fn change_sizes(&mut self, key: &[u8], change: impl Fn(&mut PrefixSize)) {
        for (prefix, id) in self.ids.of_key(key) {
            let changed = Arc::make_mut(&mut self.uses[&id]);
            let was_nearly_full = changed.is_nearly_full();
            change(&mut changed.size);
            match (was_nearly_full, changed.is_nearly_full()) {
                (false, true) => self.nearly_full.insert(prefix, ()),
                (true, false) => _ = self.nearly_full.remove(prefix),
                _ => {}
            }
        }
    }
}

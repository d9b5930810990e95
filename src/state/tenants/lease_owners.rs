//! Whose limit each lease counts towards. Leases of users without that limit have no owner.

use std::sync::Arc;

use im::OrdMap;

use crate::types::{Digest, Hasher, LeaseId, Subject};

/// Users go by name, which a snapshot file keeps. A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub(in crate::state) struct LeaseOwners {
    owners: OrdMap<LeaseId, Arc<str>>,
    /// Invariant: counts `owners`.
    counts: OrdMap<Arc<str>, u64>,
    hash: Digest,
}

fn hash(id: LeaseId, user: &str) -> Digest {
    let mut hasher = Hasher::new(Subject::LeaseOwner);
    hasher.number(id);
    hasher.bytes(user.as_bytes());
    hasher.finish()
}

impl LeaseOwners {
    pub fn count(&self, user: &str) -> u64 {
        self.counts.get(user).copied().unwrap_or(0)
    }

    pub fn iter(&self) -> impl Iterator<Item = (LeaseId, &str)> {
        self.owners.iter().map(|(id, user)| (*id, &**user))
    }

    pub fn hash(&self) -> Digest {
        self.hash
    }

    /// Checks the invariants of the fields.
    #[cfg(any(test, mutants))]
    pub fn check_invariants(&self) {
        let mut counts = OrdMap::new();
        self.owners.values().for_each(|user| *counts.entry(user.clone()).or_insert(0) += 1);
        assert_eq!(self.counts, counts);
        assert_eq!(self.hash, self.iter().map(|(id, user)| hash(id, user)).fold(0, Digest::wrapping_add));
    }

    /// Returns what [`LeaseOwners::hash`] has gained.
    pub fn insert(&mut self, id: LeaseId, user: Arc<str>) -> Digest {
        let added = hash(id, &user);
        self.counts.insert(user.clone(), self.count(&user) + 1);
        assert!(self.owners.insert(id, user).is_none(), "a lease has one owner");
        self.hash = self.hash.wrapping_add(added);
        added
    }

    /// Returns what [`LeaseOwners::hash`] has lost.
    pub fn remove(&mut self, id: LeaseId) -> Digest {
        // A miss copies nothing.
        let Some(user) = self.owners.get(&id).cloned() else { return 0 };
        self.owners.remove(&id);
        let removed = hash(id, &user);
        match self.count(&user) - 1 {
            0 => self.counts.remove(&user),
            left => self.counts.insert(user, left),
        };
        self.hash = self.hash.wrapping_sub(removed);
        removed
    }
}

//! The permissions of one role. Each change takes logarithmic time.

use im::OrdMap;

use super::coverage::Coverage;
use crate::types::{Access, KeyRange, Permission};

/// The permissions of a role. A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub struct Permissions {
    /// Each with the number of its first grant.
    granted: OrdMap<KeyRange, (Access, u64)>,
    grants: u64,
    /// Invariant: these have the ranges of `granted` that allow reading, and writing.
    pub(super) reads: Coverage,
    pub(super) writes: Coverage,
}

impl Permissions {
    /// Number of permissions.
    pub fn len(&self) -> usize {
        self.granted.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.granted.is_empty()
    }

    /// All permissions by their first keys, and those with the same one in the order of their grants (etcd:A7).
    pub fn list(&self) -> Vec<Permission> {
        self.ordered().map(|(range, access)| Permission { access, range: range.clone() }).collect()
    }

    /// The same without copies.
    pub(super) fn ordered(&self) -> impl Iterator<Item = (&KeyRange, Access)> {
        let mut all: Vec<_> = self.granted.iter().collect();
        for same in all.chunk_by_mut(|(left, _), (right, _)| left.key == right.key) {
            same.sort_unstable_by_key(|(_, (_, number))| *number);
        }
        all.into_iter().map(|(range, (access, _))| (range, *access))
    }

    /// The ranges of all permissions.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = &KeyRange> {
        self.granted.keys()
    }

    /// The permissions whose first key is `key`.
    pub(crate) fn beginning_at(&self, key: &[u8]) -> impl Iterator<Item = (&KeyRange, Access)> {
        let from = self.granted.range(KeyRange::single(key.to_vec())..);
        from.take_while(move |(range, _)| range.key == key).map(|(range, (access, _))| (range, *access))
    }

    /// The keys that may be read, or else written.
    pub(super) fn coverage(&self, access: Access) -> &Coverage {
        if access.reads() { &self.reads } else { &self.writes }
    }

    /// Grants `access` to `range`, or revokes the permission for it. Returns the access that it had.
    pub(super) fn set(&mut self, range: &KeyRange, access: Option<Access>) -> Option<Access> {
        // The trees share the bytes of the first grant.
        let (range, before) = match self.granted.remove_with_key(range) {
            Some((range, before)) => (range, Some(before)),
            None => (range.clone(), None),
        };
        let had = before.map(|(access, _)| access);
        let kinds =
            [(&mut self.reads, Access::reads as fn(Access) -> bool), (&mut self.writes, Access::writes)];
        for (coverage, allows) in kinds {
            let count = i32::from(access.is_some_and(allows)) - i32::from(had.is_some_and(allows));
            if count != 0 {
                coverage.add(&range, count);
            }
        }
        if let Some(access) = access {
            self.grants += 1;
            self.granted.insert(range, (access, before.map_or(self.grants, |(_, number)| number)));
        }
        had
    }
}

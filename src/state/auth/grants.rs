//! Finds the roles that permit a key, among all roles.

use std::ops::ControlFlow;

use super::account::Name;
use crate::types::{Access, KeyRange, RangeTree};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Grant {
    range: KeyRange,
    role: Name,
}

impl AsRef<KeyRange> for Grant {
    fn as_ref(&self) -> &KeyRange {
        &self.range
    }
}

/// Each permission of each role. A clone copies two pointers.
#[derive(Clone, Debug, Default)]
pub(super) struct Grants {
    reads: RangeTree<Grant, ()>,
    writes: RangeTree<Grant, ()>,
}

impl Grants {
    /// Follows a change of the access that `role` has to `range`.
    pub fn change(&mut self, role: &Name, range: &KeyRange, before: Option<Access>, after: Option<Access>) {
        let grant = Grant { range: range.clone(), role: role.clone() };
        let kinds =
            [(&mut self.reads, Access::reads as fn(Access) -> bool), (&mut self.writes, Access::writes)];
        for (tree, allows) in kinds {
            match (before.is_some_and(allows), after.is_some_and(allows)) {
                (false, true) => tree.insert(grant.clone(), ()),
                (true, false) => tree.remove(&grant),
                _ => {}
            }
        }
    }

    /// Calls `visit` with the role of each permission to read `key`, or else to write it, until it breaks.
    pub fn visit<B>(
        &self,
        key: &[u8],
        access: Access,
        mut visit: impl FnMut(&Name) -> ControlFlow<B>,
    ) -> ControlFlow<B> {
        let tree = if access.reads() { &self.reads } else { &self.writes };
        tree.visit(key, &mut |grant, ()| visit(&grant.role))
    }
}

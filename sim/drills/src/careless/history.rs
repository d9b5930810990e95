//! The acknowledged writes, which form a tree.
//!
//! Every write adds a key and returns the whole store, and no key is ever deleted. The newest acknowledged write in that
//! store is its *parent*. A parent has one child, unless the operator has gone back to it on purpose, which begins a
//! *branch*. A write without a parent begins an *installation*, whose revisions are its own.

use std::collections::BTreeMap;

use sim_check::{Checked, Violation, violation};

use super::{RECOVERABLE, UNIQUE_REVISION};

/// The writes in a store, each with its revision.
pub type Store = BTreeMap<u64, i64>;

/// What a member's store may lack, given what the operator has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MayLack {
    Nothing,
    /// All initial members were empty, so the member may belong to a new installation.
    Everything,
    /// The operator has restored, recovered or forced the member's data.
    Anything,
}

/// The place of a write in the tree. Both parts are named after their first write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    pub installation: u64,
    pub branch: u64,
}

pub struct Write {
    pub place: Place,
    pub acknowledged_ms: u64,
    /// The store just after it.
    pub store: Store,
    child: Option<u64>,
}

/// Writes are numbered in the order in which they are sent, and only one is in flight.
#[derive(Default)]
pub struct History {
    pub writes: BTreeMap<u64, Write>,
    /// The write that each revision of each installation names.
    revisions: BTreeMap<(u64, i64), u64>,
}

impl History {
    /// Adds the write `number`, which `member` has just acknowledged with `store`.
    pub fn acknowledge(
        &mut self,
        number: u64,
        store: Store,
        member: &str,
        may_lack: MayLack,
        now_ms: u64,
    ) -> Result<Place, Violation> {
        let parent = store.keys().rev().copied().find(|write| self.writes.contains_key(write));
        let place = match (parent, may_lack) {
            (None, MayLack::Nothing) => {
                violation!(RECOVERABLE, "{member} serves an empty store, although an initial member has data")
            }
            (None, _) => Place { installation: number, branch: number },
            (Some(parent), MayLack::Anything) => Place { branch: number, ..self.writes[&parent].place },
            (Some(parent), _) => self.extend(parent, number, &store, member)?,
        };
        self.name_revisions(place.installation, &store, member)?;
        self.writes.insert(number, Write { place, acknowledged_ms: now_ms, store, child: None });
        Ok(place)
    }

    /// The newest write of a branch.
    pub fn tip(&self, branch: u64) -> Option<u64> {
        self.writes.iter().rev().find(|(_, write)| write.place.branch == branch).map(|(number, _)| *number)
    }

    fn extend(&mut self, parent: u64, number: u64, store: &Store, member: &str) -> Result<Place, Violation> {
        let parent = self.writes.get_mut(&parent).expect("a parent is acknowledged");
        let dropped = || parent.store.keys().copied().find(|write| !store.contains_key(write));
        if let Some(lost) = parent.child.or_else(dropped) {
            violation!(RECOVERABLE, "{member} serves a store that lacks the acknowledged write {lost}");
        }
        parent.child = Some(number);
        Ok(parent.place)
    }

    fn name_revisions(&mut self, installation: u64, store: &Store, member: &str) -> Checked {
        for (write, revision) in store {
            let named = *self.revisions.entry((installation, *revision)).or_insert(*write);
            if named != *write {
                violation!(
                    UNIQUE_REVISION,
                    "{member} gives revision {revision} to write {write}, but clients know it as that of write {named}"
                );
            }
        }
        Ok(())
    }
}

//! `kv:new-revisions`: a recovered cluster skips all revisions that clients may have seen before it serves them.

use std::collections::BTreeMap;

use super::History;
use crate::violation::{Checked, violation};

const NEW_REVISIONS: &str = "kv:new-revisions";

#[derive(Debug, Default)]
pub(super) struct Raises {
    /// The revision that the cluster has yet to pass.
    due: Option<i64>,
    /// The revision and the auth revision after an entry that raises them, by its index.
    reported: BTreeMap<u64, (i64, u64)>,
}

impl History {
    /// The cluster must raise its revision beyond `used` before it takes a write.
    pub(crate) fn expect_raise(&mut self, used: i64) {
        self.raises.due = Some(used);
    }

    /// A member reports that the entry at `index`, which it is about to apply, raises the revision and the auth revision.
    pub(crate) fn revision_raised(&mut self, index: u64, revisions: (i64, u64)) {
        if index >= self.next_index {
            self.raises.reported.insert(index, revisions);
        }
    }

    /// Follows the entry at `index` if it is a raise.
    pub(super) fn replay_raise(&mut self, index: u64) -> Checked {
        let Some((revision, auth_revision)) = self.raises.reported.remove(&index) else { return Ok(()) };
        let (before, auth_before) = (self.model.revision(), self.permissions.newest().revision());
        let used = self.raises.due.take().unwrap_or(0).max(before);
        if revision <= used || revision >= 1 << 53 || auth_revision <= auth_before {
            violation!(
                NEW_REVISIONS,
                "entry {index} raises the revision to {revision} although {used} was used, and the auth revision \
                 from {auth_before} to {auth_revision}"
            );
        }
        self.compacted.remove(&index);
        self.model.bump_revision(revision - before);
        self.permissions.raise_revision(index, auth_revision - auth_before);
        Ok(())
    }

    /// The entry at `index` has taken a revision.
    pub(super) fn check_new_revision(&self, index: u64) -> Checked {
        if let Some(used) = self.raises.due {
            let revision = self.model.revision();
            violation!(NEW_REVISIONS, "entry {index} takes revision {revision} before a raise beyond {used}");
        }
        Ok(())
    }
}

//! The log's small values: vote, positions and incarnation.

use crate::types::{LogPosition, Vote};

/// The log without its entries, at some point of the record stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The vote.
    pub vote: Option<Vote>,
    /// Position of the last purged entry.
    pub purged: Option<LogPosition>,
    /// The last saved commit position, a lower bound of the real one.
    pub committed: Option<LogPosition>,
    /// Position of the last entry, or `purged` if there is no entry after it.
    ///
    /// Invariant: `next_index(last) >= next_index(purged)`.
    pub last: Option<LogPosition>,
    /// Number of starts of this log.
    pub incarnation: u64,
}

impl LogState {
    pub(super) fn truncate(&mut self, after: Option<LogPosition>) {
        self.last = self.purged.max(after);
    }

    pub(super) fn purge(&mut self, position: LogPosition) {
        self.purged = self.purged.max(Some(position));
        if next_index(self.last) < next_index(self.purged) {
            self.last = self.purged;
        }
    }
}

/// The index after `position`; 0 for `None`.
pub(super) fn next_index(position: Option<LogPosition>) -> u64 {
    position.map_or(0, |position| position.index + 1)
}

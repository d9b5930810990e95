//! `watch:resumable`: a watch begins with the first matching event at or after its start revision (etcd:W6,
//! etcd:W7).

use super::WatchContext;
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// No event is from before the start.
    pub(super) fn check_start(&self, revision: i64) -> Checked {
        let start = self.watch.start;
        if revision < start {
            violation!(
                "watch:resumable",
                "{}: revision {revision} is before the start at {start}",
                self.name
            );
        }
        Ok(())
    }

    /// The invariant that a missing event breaks: before the first delivered event the watch did not resume at
    /// its start revision.
    pub(super) fn invariant_of_gap(&self) -> &'static str {
        let has_begun = self.watch.last != 0 || self.watch.bookmark != 0;
        if has_begun { "watch:reliable" } else { "watch:resumable" }
    }
}

//! `watch:future-start`: a watch from a future revision gets neither events nor progress before that revision
//! (etcd:W8, etcd #20221).

use super::WatchContext;
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// An event or progress at `revision` is not before the requested start.
    pub(super) fn check_not_early(&self, revision: i64) -> Checked {
        let start = self.watch.create.start_revision;
        let has_begun = self.watch.last != 0 || self.watch.bookmark != 0;
        if !has_begun && revision < start && self.watch.started_in_future {
            violation!(
                "watch:future-start",
                "{}: revision {revision} was delivered before the start at {start}",
                self.name
            );
        }
        Ok(())
    }
}

//! `watch:bookmarkable`: progress at a revision means that every event up to it was delivered, and that none
//! follows (etcd:W20).

use super::WatchContext;
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// An event of `revision` is later than the last progress.
    pub(super) fn check_after_bookmark(&self, revision: i64) -> Checked {
        let bookmark = self.watch.bookmark;
        if revision <= bookmark {
            violation!(
                "watch:bookmarkable",
                "{}: revision {revision} was delivered after progress at {bookmark}",
                self.name
            );
        }
        Ok(())
    }

    /// Every event up to the progress at `revision` was delivered.
    pub(super) fn check_bookmark(&self, revision: i64) -> Checked {
        let (name, start) = (self.name, self.watch.start);
        if revision + 1 < start {
            violation!("watch:bookmarkable", "{name}: progress at {revision} before the start at {start}");
        }
        if let Some(missing) = self.missing(revision) {
            violation!(
                "watch:bookmarkable",
                "{name}: progress at {revision}, but the event at {missing} is missing"
            );
        }
        Ok(())
    }
}

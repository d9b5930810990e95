//! `watch:reliable`: no event is missing, and no event is invented.

use etched_proto::mvccpb::Event;
use etched_testkit::model::Change;

use super::WatchContext;
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// Every event before `revision` was delivered.
    pub(super) fn check_no_gap(&self, revision: i64) -> Checked {
        if let Some(missing) = self.missing(revision - 1) {
            let invariant = self.invariant_of_gap();
            violation!(
                invariant,
                "{}: revision {revision} was delivered, but not the event at {missing}",
                self.name
            );
        }
        Ok(())
    }

    /// At the end of the run every event was delivered.
    pub(super) fn check_all_delivered(&self) -> Checked {
        if let Some(missing) = self.missing(self.model.revision()) {
            violation!(
                "watch:reliable",
                "{}: the event at revision {missing} was never delivered",
                self.name
            );
        }
        Ok(())
    }

    /// The event has the content of the change.
    pub(super) fn check_content(&self, event: &Event, change: &Change) -> Checked {
        if event.kv.as_ref() != Some(&change.kv) {
            violation!("watch:reliable", "{}: {event:?} differs from the change {change:?}", self.name);
        }
        Ok(())
    }
}

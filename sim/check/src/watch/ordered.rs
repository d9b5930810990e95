//! `watch:ordered`: revisions never go back on one watch.

use etched_proto::mvccpb::Event;

use super::{WatchContext, revision_of};
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// The events of one response are in order.
    pub(super) fn check_response_order(&self, events: &[Event]) -> Checked {
        if events.windows(2).any(|pair| revision_of(&pair[0]) > revision_of(&pair[1])) {
            violation!("watch:ordered", "{}: revisions go back within one response", self.name);
        }
        Ok(())
    }

    /// A header is not older than the delivered events (etcd:W21).
    pub(super) fn check_header(&self, header: i64) -> Checked {
        let (name, last) = (self.name, self.watch.last);
        if header < last {
            violation!("watch:ordered", "{name}: the header has revision {header}, the last event {last}");
        }
        Ok(())
    }
}

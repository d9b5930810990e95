//! `watch:unique`: no event is delivered twice.

use etched_proto::mvccpb::Event;
use etched_testkit::model::Change;

use super::atomic::is_same_event;
use super::{WatchContext, key_of};
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// The events of `revision` were not delivered before, and are not late.
    pub(super) fn check_new(&self, revision: i64, events: &[Event]) -> Checked {
        let (name, last) = (self.name, self.watch.last);
        if revision >= self.watch.next {
            return Ok(());
        }
        let is_known = |event: &Event| {
            let mut changes = self.model.events(revision).iter();
            changes.any(|change| key_of(event) == change.kv.key.as_ref() as &[u8])
        };
        if events.iter().all(is_known) && revision == last {
            violation!("watch:unique", "{name}: revision {revision} was delivered again");
        }
        violation!("watch:ordered", "{name}: revision {revision} was delivered after {last}");
    }

    /// The violation by an `event` that is not among the changes of `expected` from `next` on.
    pub(super) fn unexpected_event(
        &self,
        revision: i64,
        events: &[Event],
        event: &Event,
        expected: &[&Change],
        next: usize,
    ) -> Checked {
        let name = self.name;
        if !expected.iter().any(|change| is_same_event(event, change)) {
            violation!("watch:reliable", "{name}: {event:?} matches no change");
        }
        let happened = expected[..next].iter().filter(|change| is_same_event(event, change)).count();
        if happened < events.iter().filter(|other| *other == event).count() {
            violation!("watch:unique", "{name}: {event:?} was delivered twice");
        }
        violation!("watch:ordered", "{name}: {event:?} is out of order in revision {revision}");
    }
}

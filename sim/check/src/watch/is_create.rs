//! `watch:is-create`: an event is marked as a creation exactly if its key did not exist before (etcd:W25).

use etched_proto::mvccpb::{Event, KeyValue};
use etched_testkit::model::Change;

use super::WatchContext;
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    pub(super) fn check_is_create(&self, event: &Event, change: &Change) -> Checked {
        let is_create = |kv: &KeyValue| kv.create_revision == kv.mod_revision;
        if event.kv.as_ref().is_some_and(is_create) != is_create(&change.kv) {
            violation!(
                "watch:is-create",
                "{}: {event:?} is marked wrongly for the change {change:?}",
                self.name
            );
        }
        Ok(())
    }
}

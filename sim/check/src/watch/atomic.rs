//! `watch:atomic`: all events of a revision come in one response, in their order (etcd:W14, etcd:W25).

use etched_proto::mvccpb::Event;
use etched_testkit::model::Change;

use super::{DELETE, WatchContext, key_of};
use crate::violation::{Checked, violation};

impl WatchContext<'_> {
    /// The delivered events of a revision are the model's. Their content has checks of its own.
    pub(super) fn check_complete_revision(&self, revision: i64, events: &[Event]) -> Checked {
        let name = self.name;
        let expected: Vec<&Change> = self.expected(self.model.events(revision)).collect();
        let mut next = 0;
        for event in events {
            let Some(at) = expected[next..].iter().position(|change| is_same_event(event, change)) else {
                return self.unexpected_event(revision, events, event, &expected, next);
            };
            let at = at + next;
            if let Some(skipped) = self.first_retained(revision, &expected[next..at]) {
                let later = events.iter().any(|event| key_of(event) == skipped.kv.key.as_ref() as &[u8]);
                let checker = if later { "watch:ordered" } else { "watch:atomic" };
                violation!(checker, "{name}: {event:?} was delivered without {skipped:?} before it");
            }
            self.check_is_create(event, expected[at])?;
            self.check_content(event, expected[at])?;
            self.check_prev_kv(event, expected[at])?;
            next = at + 1;
        }
        if let Some(left) = self.first_retained(revision, &expected[next..]) {
            violation!("watch:atomic", "{name}: revision {revision} was delivered without {left:?}");
        }
        Ok(())
    }

    /// The first of `changes` that compaction cannot have removed: at the compact revision itself only the
    /// last change of each key is kept (etcd:C2).
    fn first_retained<'c>(&self, revision: i64, changes: &[&'c Change]) -> Option<&'c Change> {
        let may_be_compacted = |change: &Change| {
            let same_key = |other: &&Change| other.kv.key == change.kv.key;
            let last = self.model.events(revision).iter().rfind(same_key);
            revision <= self.model.compact_revision() && !last.is_some_and(|last| std::ptr::eq(last, change))
        };
        changes.iter().copied().find(|change| !may_be_compacted(change))
    }
}

pub(super) fn is_same_event(event: &Event, change: &Change) -> bool {
    key_of(event) == change.kv.key.as_ref() as &[u8] && (event.r#type == DELETE) == change.is_delete
}

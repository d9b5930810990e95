//! Checks the watchers of a stream again after users or roles have changed.
//!
//! A check releases the messages that were queued before it began. Later ones wait for its end, and for the next check if
//! there was another change. So no event that follows a revocation is sent, and constant changes do not starve a stream.

use super::History;
use super::allowance::Steps;
use super::hub::{Hub, Objection, Recheck, SessionId};
use crate::types::KeyRange;

/// What a stream checks by itself. A change wakes many streams at once.
const RECHECK_STEPS: usize = 128;

impl<H: History> Hub<H> {
    pub(crate) fn is_rechecking(&self, id: SessionId) -> bool {
        self.rechecks.contains_key(&id.0)
    }

    /// Notes a new watcher of a stream.
    pub(super) fn widen_hull(&mut self, stream: usize, range: &KeyRange) {
        let hull = &mut self.sessions[stream].hull;
        *hull = Some(hull.as_ref().map_or_else(|| range.clone(), |hull| hull.hull(range)));
    }

    /// Begins to cancel the watchers of a stream that `objection` has a reason against, and to drop their queued events.
    /// A reason against a range must also be one against every range that contains it.
    pub(crate) fn recheck(&mut self, id: SessionId, objection: Objection<H>) {
        assert!(!self.is_rechecking(id), "a stream has one check at a time");
        let session = &mut self.sessions[id.0];
        let sealed = session.seal();
        // Usually one permission covers all watchers of a stream.
        if session.hull.as_ref().is_none_or(|hull| objection(&self.history, hull).is_none()) {
            session.permitted = sealed;
            return;
        }
        let recheck = Recheck { from: i64::MIN, sealed, objection };
        self.continue_recheck(id.0, recheck, &mut Steps(knob!(RECHECK_STEPS, 1)));
        sometimes!("the permissions of a stream are checked in several turns", self.is_rechecking(id));
    }

    pub(super) fn continue_rechecks(&mut self, steps: &mut Steps) {
        while steps.0 > 0
            && let Some((&stream, _)) = self.rechecks.range(self.next_recheck..).chain(&self.rechecks).next()
        {
            let recheck = self.rechecks.remove(&stream).expect("it was just found");
            self.next_recheck = stream + 1;
            self.continue_recheck(stream, recheck, steps);
            self.touch(stream);
        }
    }

    fn continue_recheck(&mut self, stream: usize, recheck: Recheck<H>, steps: &mut Steps) {
        let (mut revoked, mut rest) = (Vec::new(), None);
        for (&watch_id, &number) in self.sessions[stream].watchers.range(recheck.from..) {
            let watcher = &self.watchers[number];
            if !steps.spend(watcher.steps()) {
                rest = Some(watch_id);
                break;
            }
            revoked.extend(
                (recheck.objection)(&self.history, &watcher.spec.range).map(|it| (watch_id, number, it)),
            );
        }
        if !revoked.is_empty() {
            sometimes!("a watcher loses its permission");
            let ids: Vec<i64> = revoked.iter().map(|(watch_id, ..)| *watch_id).collect();
            steps.spend(self.sessions[stream].queued_messages());
            self.with_queue(stream, |session, trash| session.forget(&ids, trash));
            revoked.into_iter().for_each(|(_, number, reason)| self.end_watcher(number, 0, reason));
        }
        match rest {
            Some(from) => drop(self.rechecks.insert(stream, Recheck { from, ..recheck })),
            None => self.sessions[stream].permitted = recheck.sealed,
        }
    }
}

//! The work that calls of the hub leave for later turns: the sweep, checks of permissions, removing the watchers of closed
//! streams, and shedding queues.
//!
//! After a change of users or roles, a stream checks its permissions before it sends anything, and the idle ones are
//! woken at a fixed pace.

use super::History;
use super::allowance::{Steps, WATCHER_STEPS};
use super::hub::Hub;

impl<H: History> Hub<H> {
    /// Whether [`Hub::keep_up`] has work.
    pub(crate) fn needs_upkeep(&self) -> bool {
        self.sweep.is_some()
            || self.is_full()
            || self.trash.len() + self.shedding.len() + self.closing.len() + self.rechecks.len() > 0
    }

    /// Works for one turn. Each kind of work has its share, so that none starves another.
    pub(crate) fn keep_up(&mut self) {
        let share = |parts: usize| Steps(Steps::of_turn().0 / parts);
        self.continue_sweep(&mut share(2));
        self.continue_rechecks(&mut share(4));
        self.trash.free(&mut share(4));
        let mut steps = share(4);
        while let Some(&stream) = self.closing.front()
            && self.dismantle(stream, &mut steps)
        {
            self.closing.pop_front();
        }
        if self.is_full() && self.shedding.is_empty() {
            sometimes!("the hub sheds the queues of slow streams");
            self.shedding.extend(self.slow_streams());
        }
        let mut steps = share(4);
        while steps.0 > 0
            && let Some(stream) = self.shedding.pop_first()
        {
            steps.spend(WATCHER_STEPS * self.sessions[stream].queued_messages());
            self.shed_queue(stream);
        }
    }

    /// Frees a closed stream. Returns whether `steps` were enough.
    pub(super) fn dismantle(&mut self, stream: usize, steps: &mut Steps) -> bool {
        let messages = self.sessions[stream].queued_messages();
        if messages > steps.0 && self.closing.front() != Some(&stream) || !steps.spend(messages) {
            return false;
        }
        self.with_queue(stream, |session, trash| session.clear(trash));
        while let Some(&number) = self.sessions[stream].watchers.values().next() {
            if !steps.spend(self.watchers[number].steps()) {
                return false;
            }
            self.remove_watcher(number);
        }
        self.sessions.remove(stream);
        assert!(!self.sessions.is_empty() || self.queued_bytes == 0, "nothing is queued without a stream");
        true
    }

    /// The open streams whose queues are of average size or larger.
    fn slow_streams(&self) -> Vec<usize> {
        let min_bytes = (self.queued_bytes / self.sessions.len().max(1)).max(1);
        let slow = self.sessions.iter().filter(|(_, it)| !it.is_closed && it.queued_bytes() >= min_bytes);
        slow.map(|(stream, _)| stream).collect()
    }

    /// Sheds the queues of slow streams at once, as the upkeep may at any time.
    pub(super) fn shed_queues(&mut self) {
        self.slow_streams().into_iter().for_each(|stream| self.shed_queue(stream));
    }

    /// Has the upkeep shed the queues of streams that keep compacted tables on the disk, and have taken no message during
    /// `looks` of these calls.
    pub(crate) fn shed_stalled(&mut self, looks: u64) {
        for (stream, session) in self.sessions.iter_mut() {
            if !session.is_closed && session.is_hoarding(looks) {
                sometimes!("a stalled stream loses its compacted events");
                self.shedding.insert(stream);
            }
        }
    }

    /// Drops the queued events of a stream. Its watchers lag from their first dropped revision on.
    pub(super) fn shed_queue(&mut self, stream: usize) {
        for (watch_id, next) in self.with_queue(stream, |session, trash| session.shed(trash)) {
            let number = self.sessions[stream].watchers[&watch_id];
            let was_queued = next < self.watchers[number].next || mutant!(SnapshotRewindsWatchers);
            assert!(was_queued, "shedding never moves a watcher forward");
            self.park(number, next);
        }
    }
}

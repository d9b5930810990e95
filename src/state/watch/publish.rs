//! Publishing new revisions: events go to synced watchers, or make them lag if their stream's queue is
//! full. What exceeds one turn is left to the [sweep](super::sweep).

use std::ops::ControlFlow;
use std::sync::Arc;

use super::History;
use super::allowance::{Steps, steps_for};
use super::hub::{Hub, SessionId};
use super::large_revision::{TakeMemory, is_large, memory_for};
use super::shared_event::{Parcel, SharedEvent};
use crate::types::Event;

/// The number of a watcher, and the index of an event that it wants.
type Match = (usize, usize);

impl<H: History> Hub<H> {
    /// Publishes new revisions. `events` are all changes since the last published revision, in revision order. The
    /// watchers of a large revision lag unless `take_memory` has the bytes for its events. Returns the streams to wake.
    pub fn publish(&mut self, history: H, events: &[Event], take_memory: TakeMemory<'_>) -> Vec<SessionId> {
        let mut published = std::mem::replace(&mut self.history, history).revision();
        let (mut steps, mut matches) = (Steps::of_turn(), Vec::new());
        for revision in revisions(events) {
            let before = std::mem::replace(&mut published, revision[0].kv.revision().main);
            assert!(before < published, "revisions are published once, in order");
            if self.sweep.is_some() || self.index.is_empty() {
                continue;
            }
            if self.find_matches(revision, &mut matches, &mut steps).is_continue()
                && self.has_memory(revision, &matches, take_memory)
            {
                self.queue_matches(revision, &mut matches);
            } else {
                sometimes!("publishing leaves revisions to the sweep");
                self.begin_sweep(published);
            }
        }
        assert!(published <= self.history.revision(), "the history has all published revisions");
        // The sweep must not fall behind a flood of writes.
        if self.sweep.is_some() {
            let turn = Steps::of_turn().0;
            let steps: usize =
                events.iter().take(turn / 2).map(|event| 2 * steps_for(event.kv.key().len())).sum();
            self.continue_sweep(&mut Steps(steps.min(turn)));
        }
        if buggify!("queues given back") {
            self.shed_queues();
        }
        self.take_touched()
    }

    /// Replaces the history by that of a snapshot, whose new revisions come without events. Watchers that
    /// need them catch up. Also called when compacted records were removed, which brings no revisions. Returns
    /// the streams to wake.
    pub fn reset_history(&mut self, history: H) -> Vec<SessionId> {
        let published = std::mem::replace(&mut self.history, history).revision();
        let is_newer = self.history.revision() > published;
        sometimes!(
            "a snapshot is installed while a watcher lags",
            is_newer && self.sessions.iter().any(|(_, session)| session.lagging() > 0)
        );
        sometimes!(
            "a snapshot is installed before a watch has begun",
            is_newer && self.watchers.iter().any(|(_, watcher)| watcher.next > self.history.revision() + 1)
        );
        mutant!(SnapshotLowersFutureStart => super::mutants::start_now(self, published));
        mutant!(SnapshotRewindsWatchers if is_newer => super::mutants::restart(self));
        if is_newer && !mutant!(SnapshotForgetsWatchers) {
            self.begin_sweep(published + 1);
        }
        self.continue_sweep(&mut Steps::of_turn());
        let touched = self.take_touched();
        sometimes!("a snapshot makes a watcher lag", is_newer && !touched.is_empty());
        touched
    }

    /// Sets `matches` to those of one revision, in the order of its events. Breaks if `steps` do not suffice.
    fn find_matches(
        &self,
        revision: &[Event],
        matches: &mut Vec<Match>,
        steps: &mut Steps,
    ) -> ControlFlow<()> {
        let main = revision[0].kv.revision().main;
        matches.clear();
        if revision.len() > steps.0 {
            return ControlFlow::Break(());
        }
        let mut spend =
            |count| if steps.spend(count) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
        for (index, Event { kv, .. }) in revision.iter().enumerate() {
            spend(steps_for(kv.key().len()))?;
            self.index.visit(kv.key(), |number| {
                let watcher = &self.watchers[number];
                if watcher.next <= main && watcher.spec.wants(kv) {
                    matches.push((number, index));
                }
                // A watcher that begins to lag leaves the index.
                spend(if self.has_room(watcher.session) { 1 } else { watcher.steps() })
            })?;
        }
        ControlFlow::Continue(())
    }

    fn has_room(&self, stream: usize) -> bool {
        self.sessions[stream].has_capacity() && !self.is_full()
    }

    /// Takes the memory for the matches of a large revision.
    fn has_memory(&self, revision: &[Event], matches: &[Match], take_memory: TakeMemory<'_>) -> bool {
        if matches.is_empty() || !is_large(revision) {
            return true;
        }
        let mut bytes = 0;
        for of_event in matches.chunk_by(|(_, a), (_, b)| a == b) {
            let mut is_encoded = [false; 2];
            for (number, index) in of_event {
                let prev_kv = self.watchers[*number].spec.prev_kv;
                let is_shared = std::mem::replace(&mut is_encoded[usize::from(prev_kv)], true);
                bytes += memory_for(&revision[*index], prev_kv, is_shared);
            }
        }
        take_memory(bytes)
    }

    /// Queues the events of one revision. A watcher whose queue is full lags instead.
    fn queue_matches(&mut self, revision: &[Event], matches: &mut [Match]) {
        let main = revision[0].kv.revision().main;
        let mut shared: Vec<Arc<SharedEvent>> = Vec::new();
        // Only events with a watcher are shared. From here on the index of a match is one in `shared`.
        for of_event in matches.chunk_by_mut(|(_, a), (_, b)| a == b) {
            shared.push(SharedEvent::of(&self.history, revision[of_event[0].1].clone()));
            of_event.iter_mut().for_each(|(_, index)| *index = shared.len() - 1);
        }
        if revision.len() > 1 {
            matches.sort_unstable();
        }
        for of_watcher in matches.chunk_by(|(a, _), (b, _)| a == b) {
            let number = of_watcher[0].0;
            if !self.has_room(self.watchers[number].session) || buggify!("full watch stream") {
                sometimes!("a watcher lags because its stream is full");
                self.park(number, main);
                continue;
            }
            let (watcher, mut parcel) = (&mut self.watchers[number], None);
            watcher.next = main + 1;
            for (_, index) in of_watcher {
                Parcel::add(&mut parcel, &shared[*index], watcher.spec.prev_kv);
            }
            let parcel = parcel.expect("a chunk is not empty");
            mutant!(EventPublishedTwice => let parcel = super::mutants::duplicate(parcel, main));
            self.queue(number, main, parcel);
        }
    }

    /// Queues events for a watcher, with `revision` in the header.
    pub(super) fn queue(&mut self, number: usize, revision: i64, parcel: Parcel) {
        let watcher = &mut self.watchers[number];
        let (stream, session) = (watcher.session, &mut self.sessions[watcher.session]);
        watcher.active = true;
        self.queued_bytes -= session.queued_bytes();
        session.push_events(watcher, revision, parcel);
        self.queued_bytes += session.queued_bytes();
        self.touch(stream);
    }
}

/// The events of each revision. A search finds the end of a large one, because each look at a record misses the cache.
fn revisions(mut events: &[Event]) -> impl Iterator<Item = &[Event]> {
    std::iter::from_fn(move || {
        let main = events.first()?.kv.revision().main;
        let is_same = |event: &Event| event.kv.revision().main == main;
        let length = if events.get(1).is_some_and(is_same) { events.partition_point(is_same) } else { 1 };
        events.split_off(..length)
    })
}

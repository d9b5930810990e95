//! Publishing new revisions: events go to synced watchers, or make them lag if their stream's queue is
//! full.

use std::sync::Arc;

use super::History;
use super::hub::{Hub, SessionId};
use super::large_revision::TakeMemory;
use super::shared_event::{SharedEvent, WatchEvents};
use super::watcher::WatcherSpec;
use crate::types::Event;

/// Size of all queues together from which on the hub sheds those of slow streams.
const QUEUED_BYTES: usize = if cfg!(test) { 64 * 1024 } else { 32 * 1024 * 1024 };

impl<H: History> Hub<H> {
    /// Publishes new revisions. `events` are all changes since the last published revision, in revision
    /// order. Returns the streams to wake.
    pub fn publish(&mut self, history: H, events: &[Event]) -> Vec<SessionId> {
        self.publish_within(history, events, &|_| true)
    }

    /// The same, but the watchers of a large revision lag unless `take_memory` has the bytes for its events.
    pub(crate) fn publish_within(
        &mut self,
        history: H,
        events: &[Event],
        take_memory: TakeMemory<'_>,
    ) -> Vec<SessionId> {
        let mut touched = Vec::new();
        let mut matches = Vec::new();
        let mut published = self.history.revision();
        for revision in revisions(events) {
            let before = std::mem::replace(&mut published, revision[0].kv.fields().mod_revision);
            assert!(before < published, "revisions are published once, in order");
            match self.watchers_without_memory(revision, take_memory) {
                Some(watchers) => {
                    watchers.into_iter().for_each(|it| self.queue(it, published, None, &mut touched))
                }
                None => self.publish_revision(&history, revision, &mut matches, &mut touched),
            }
        }
        assert!(published <= history.revision(), "the history has all published revisions");
        let is_compacted = history.compact_revision() > self.history.compact_revision();
        self.history = history;
        if is_compacted {
            self.touch_lagging(&mut touched);
        }
        if self.queued_bytes > QUEUED_BYTES || buggify!("queues given back") {
            sometimes!("the hub sheds the queues of slow streams", self.queued_bytes > 0);
            self.shed_queues();
        }
        self.untouch(touched)
    }

    /// Replaces the history by that of a snapshot, whose new revisions come without events. Watchers that
    /// need them catch up. Also called when compacted records were removed, which brings no revisions. Returns
    /// the streams to wake.
    pub fn reset_history(&mut self, history: H) -> Vec<SessionId> {
        let published = self.history.revision();
        self.history = history;
        let revision = self.history.revision();
        for (number, watcher) in self.watchers.iter_mut().enumerate() {
            let Some(watcher) = watcher else { continue };
            mutant!(SnapshotForgetsWatchers => continue);
            mutant!(SnapshotLowersFutureStart => super::mutants::start_now(watcher, published, revision));
            sometimes!(
                "a snapshot is installed while a watcher lags",
                watcher.lagging && revision > published
            );
            sometimes!(
                "a snapshot is installed before a watch has begun",
                watcher.next > revision + 1 && revision > published
            );
            // The events of published revisions are queued, whatever the last match of the watcher was.
            let next = watcher.next.max(published + 1);
            if !watcher.lagging && next <= revision {
                sometimes!("a snapshot makes a watcher lag");
                watcher.next = next;
                mutant!(SnapshotRewindsWatchers => super::mutants::restart(watcher));
                watcher.lagging = true;
                let session = self.sessions[watcher.session].as_mut().expect("a watcher's stream is open");
                session.lagging.push_back(number);
            }
        }
        let mut touched = Vec::new();
        mutant!(SnapshotWakesNobody if revision > published => return touched);
        self.touch_lagging(&mut touched);
        self.untouch(touched)
    }

    /// Queues the events of one revision for all synced watchers that want them. `matches` is reused
    /// memory for pairs of watcher number and index in `revision`.
    fn publish_revision(
        &mut self,
        history: &H,
        revision: &[Event],
        matches: &mut Vec<(usize, usize)>,
        touched: &mut Vec<SessionId>,
    ) {
        let main = revision[0].kv.fields().mod_revision;
        matches.clear();
        for (index, event) in revision.iter().enumerate() {
            self.visit_synced(event, main, |number, _| matches.push((number, index)));
        }
        if matches.is_empty() {
            return;
        }
        let mut shared: Vec<Arc<SharedEvent>> = Vec::new();
        // Only events with a watcher are shared. From here on the index of a match is one in `shared`.
        for of_event in matches.chunk_by_mut(|(_, a), (_, b)| a == b) {
            shared.push(SharedEvent::of(history, revision[of_event[0].1].clone()));
            of_event.iter_mut().for_each(|(_, index)| *index = shared.len() - 1);
        }
        if revision.len() > 1 {
            matches.sort_unstable();
        }
        for of_watcher in matches.chunk_by(|(a, _), (b, _)| a == b) {
            let events = match of_watcher {
                [(_, index)] => WatchEvents::One(shared[*index].clone()),
                several => {
                    WatchEvents::Many(several.iter().map(|(_, index)| shared[*index].clone()).collect())
                }
            };
            mutant!(EventPublishedTwice => let events = super::mutants::duplicate(events, main));
            self.queue(of_watcher[0].0, main, Some(events), touched);
        }
    }

    /// Calls `visit` with each synced watcher that wants `event` of revision `main`, and its number.
    pub(super) fn visit_synced(&self, event: &Event, main: i64, mut visit: impl FnMut(usize, &WatcherSpec)) {
        self.index.visit(event.kv.key(), |number| {
            let watcher = self.watchers[number].as_ref().expect("an indexed watcher exists");
            if !watcher.lagging && watcher.next <= main && watcher.spec.wants(&event.kv) {
                visit(number, &watcher.spec);
            }
        });
    }

    /// Queues the events of revision `main` for a synced watcher. Makes it lag without them, or if the queue is full.
    fn queue(&mut self, number: usize, main: i64, events: Option<WatchEvents>, touched: &mut Vec<SessionId>) {
        let watcher = self.watchers[number].as_mut().expect("an indexed watcher exists");
        let session = self.sessions[watcher.session].as_mut().expect("a watcher's stream is open");
        if let Some(events) = events.filter(|_| session.has_capacity() && !buggify!("full watch stream")) {
            watcher.next = main + 1;
            watcher.active = true;
            let before = session.queued_bytes();
            session.push_events(watcher.events(main, events));
            self.queued_bytes += session.queued_bytes() - before;
        } else {
            sometimes!("a watcher lags because its stream is full");
            watcher.next = main;
            watcher.lagging = true;
            session.lagging.push_back(number);
        }
        if !std::mem::replace(&mut session.touched, true) {
            touched.push(SessionId(watcher.session));
        }
    }

    /// Adds all streams with lagging watchers: compaction may have passed one of these.
    fn touch_lagging(&mut self, touched: &mut Vec<SessionId>) {
        for (index, session) in self.sessions.iter_mut().enumerate() {
            let Some(session) = session else { continue };
            if !session.lagging.is_empty() && !std::mem::replace(&mut session.touched, true) {
                touched.push(SessionId(index));
            }
        }
    }

    /// Resets [`super::session::Session::touched`].
    fn untouch(&mut self, touched: Vec<SessionId>) -> Vec<SessionId> {
        for id in &touched {
            if let Some(session) = self.sessions[id.0].as_mut() {
                session.touched = false;
            }
        }
        mutant!(StreamNotWoken => if self.history.revision() % 3 == 0 { return Vec::new() });
        touched
    }

    /// Frees memory by dropping the queued events of slow streams: those whose queues are of average size
    /// or larger, and all if that does not free half of the limit. Their watchers lag from the first
    /// dropped revision on.
    pub(super) fn shed_queues(&mut self) {
        let streams = self.counts().0.max(1);
        for min_bytes in [self.queued_bytes / streams, 0] {
            for index in 0..self.sessions.len() {
                if self.sessions[index].as_ref().is_some_and(|session| session.queued_bytes() >= min_bytes) {
                    self.shed_queue(index);
                }
            }
            if self.queued_bytes <= QUEUED_BYTES / 2 {
                return;
            }
        }
    }

    /// Drops the queued events of streams that keep compacted tables on the disk, and have taken no message during
    /// `looks` of these calls.
    pub(crate) fn shed_stalled(&mut self, looks: u64) {
        for index in 0..self.sessions.len() {
            if self.sessions[index].as_mut().is_some_and(|session| session.is_hoarding(looks)) {
                sometimes!("a stalled stream loses its compacted events");
                self.shed_queue(index);
            }
        }
    }

    pub(super) fn shed_queue(&mut self, index: usize) {
        let Some(session) = self.sessions[index].as_mut() else { return };
        let before = session.queued_bytes();
        let first_dropped = session.shed();
        self.queued_bytes -= before - session.queued_bytes();
        for (watch_id, next) in first_dropped {
            let number = session.watchers[&watch_id];
            let watcher = self.watchers[number].as_mut().expect("a session's watcher exists");
            let was_queued = next < watcher.next || mutant!(SnapshotRewindsWatchers);
            assert!(was_queued, "shedding never moves a watcher forward");
            watcher.next = next;
            if !std::mem::replace(&mut watcher.lagging, true) {
                session.lagging.push_back(number);
            }
        }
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

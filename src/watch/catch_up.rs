//! Catching up: lagging watchers read events from history, step by step. A step is planned and finished
//! under the hub's lock, but runs without it.

use std::sync::Arc;

use super::History;
use super::hub::{Hub, SessionId};
use super::large_revision::{LARGE_BYTES, TakeMemory, memory_for_one};
use super::output::WatchOutput;
use super::shared_event::{SharedEvent, WatchEvents};
use super::watcher::WatcherSpec;
use crate::types::KeyValue;

/// Records that one step examines.
const STEP_RECORDS: usize = 4096;
/// Revisions with events that one step collects (etcd:W22).
const STEP_REVISIONS: usize = 1000;
/// Size of the events that one step collects. The last revision is always completed (etcd:W14).
const STEP_BYTES: usize = 256 * 1024;
/// Watchers that share one step.
const STEP_WATCHERS: usize = 64;

/// A planned step for one or more lagging watchers of a stream.
#[derive(Debug)]
pub struct CatchUp<H> {
    session: SessionId,
    /// The first revision to read.
    from: i64,
    history: H,
    watchers: Vec<LaggingWatcher>,
}

/// A watcher in a step.
#[derive(Debug)]
struct LaggingWatcher {
    /// The watcher's number in the hub.
    number: usize,
    watch_id: i64,
    spec: WatcherSpec,
    /// [`super::watcher::Watcher::next`] when the step was planned.
    next: i64,
    /// The events that the step has found for the watcher.
    events: Vec<Arc<SharedEvent>>,
    /// A revision whose events for the watcher do not fit into memory.
    too_large: Option<i64>,
}

impl LaggingWatcher {
    fn is_interested(&self, kv: &KeyValue) -> bool {
        self.too_large.is_none()
            && kv.fields().mod_revision >= self.next
            && self.spec.range.contains(kv.key())
    }
}

/// The result of a step.
#[derive(Debug)]
pub struct CaughtUp {
    session: SessionId,
    watchers: Vec<LaggingWatcher>,
    /// The first revision that the step has not read.
    next: i64,
}

impl<H: History> CatchUp<H> {
    /// Reads whole revisions from history, up to the limits of a step.
    pub fn run(self) -> CaughtUp {
        self.run_within(&|_| true)
    }

    /// The same, but a watcher of a large revision is cancelled unless `take_memory` has the bytes for its events.
    pub(crate) fn run_within(mut self, take_memory: TakeMemory<'_>) -> CaughtUp {
        let (mut bytes, mut revisions, mut is_counted) = (0, 0, false);
        let mut next = self.history.revision() + 1;
        let mut last = self.from - 1;
        for (examined, kv) in self.history.changes(self.from).enumerate() {
            // A corrupt key would match no watcher, and its event would be lost.
            kv.verify_head();
            let main = kv.fields().mod_revision;
            if main != last {
                assert!(main > last, "history is read in revision order");
                let is_full = examined >= STEP_RECORDS
                    || bytes >= knob!(STEP_BYTES, 500)
                    || revisions >= STEP_REVISIONS;
                if is_full || examined > 0 && buggify!("short catch-up step") {
                    sometimes!("a catch-up takes several steps");
                    next = main;
                    break;
                }
                (last, is_counted) = (main, false);
            }
            let event_bytes = offer(&mut self.watchers, &self.history, &kv);
            if bytes < knob!(STEP_BYTES, 500) && bytes + event_bytes >= knob!(STEP_BYTES, 500) {
                // The step ends with this revision, so this happens once.
                let fit = |watcher| fit(watcher, &self.history, main, take_memory);
                self.watchers.iter_mut().for_each(fit);
            }
            bytes += event_bytes;
            if event_bytes > 0 && !std::mem::replace(&mut is_counted, true) {
                revisions += 1;
            }
        }
        CaughtUp { session: self.session, watchers: self.watchers, next }
    }
}

/// Takes memory for a watcher's events of revision `main`, or gives the watcher up.
fn fit<H: History>(watcher: &mut LaggingWatcher, history: &H, main: i64, take_memory: TakeMemory<'_>) {
    let records = history.changes(main).take_while(|kv| kv.fields().mod_revision == main);
    let events =
        records.filter(|kv| watcher.is_interested(kv) && watcher.spec.wants(kv)).map(|kv| history.event(&kv));
    let (count, bytes) = events.fold((0, 0), |(count, bytes), event| {
        (count + 1, bytes + memory_for_one(&event, watcher.spec.prev_kv))
    });
    if count > 1 && bytes >= LARGE_BYTES && !take_memory(bytes) {
        (watcher.too_large, watcher.events) = (Some(main), Vec::new());
    }
}

/// Adds the event of `kv` to each watcher that wants it. Returns the size of the added events.
fn offer<H: History>(watchers: &mut [LaggingWatcher], history: &H, kv: &KeyValue) -> usize {
    let mut shared: Option<Arc<SharedEvent>> = None;
    let mut bytes = 0;
    for watcher in watchers {
        let spec = &watcher.spec;
        if !watcher.is_interested(kv) {
            continue;
        }
        if !spec.wants(kv) && !mutant!(CatchUpIgnoresFilters) {
            continue;
        }
        let event = shared.get_or_insert_with(|| SharedEvent::of(history, history.event(kv)));
        bytes += event.queued_bytes(spec.prev_kv);
        watcher.events.push(event.clone());
    }
    bytes
}

impl<H: History> Hub<H> {
    /// Plans the next step of a stream. The caller runs it without the hub's lock and passes the result
    /// to [`Hub::finish_catch_up`]. Cancels the first lagging watcher instead if compaction has passed it
    /// (etcd:W11).
    pub fn plan_catch_up(&mut self, id: SessionId) -> Option<CatchUp<H>> {
        let (revision, compact_revision) = (self.history.revision(), self.history.compact_revision());
        let session = self.sessions[id.0].as_mut()?;
        session.taken = 0;
        let number = *session.lagging.front()?;
        let watcher = self.watchers[number].as_mut().expect("a lagging watcher exists");
        mutant!(LaggingWatcherSkipsCompaction => watcher.next = watcher.next.max(compact_revision));
        let (watch_id, is_compacted) = (watcher.watch_id, watcher.next < compact_revision);
        mutant!(WatcherAtCompactRevisionCancelled if watcher.next == compact_revision =>
            let is_compacted = true);
        if is_compacted {
            sometimes!("a compaction overtakes a lagging watcher");
            session.lagging.pop_front();
            session.watchers.remove(&watch_id);
            session.push(WatchOutput::Canceled { watch_id, revision, compact_revision, reason: "" });
            self.remove_watcher(number);
            return None;
        }
        if !session.has_capacity() {
            return None;
        }
        let from = watcher.next;
        Some(CatchUp {
            session: id,
            from,
            history: self.history.clone(),
            watchers: self.take_lagging(id, from),
        })
    }

    /// Takes the lagging watchers of a stream that need revisions soon after `from`. They share a step.
    fn take_lagging(&mut self, id: SessionId, from: i64) -> Vec<LaggingWatcher> {
        let near = from..from.saturating_add_unsigned(STEP_RECORDS as u64);
        let mut taken = Vec::new();
        let Some(session) = self.sessions[id.0].as_mut() else { return taken };
        session.lagging.retain(|number| {
            let watcher = self.watchers[*number].as_ref().expect("a lagging watcher exists");
            let is_taken = near.contains(&watcher.next) && taken.len() < knob!(STEP_WATCHERS, 2);
            if is_taken {
                let (watch_id, spec, next) = (watcher.watch_id, watcher.spec.clone(), watcher.next);
                taken.push(LaggingWatcher {
                    number: *number,
                    watch_id,
                    spec,
                    next,
                    events: Vec::new(),
                    too_large: None,
                });
            }
            !is_taken
        });
        taken
    }

    /// Queues the events of a step. Its watchers are synced if the step has read all published revisions.
    pub fn finish_catch_up(&mut self, step: CaughtUp) {
        // Another thread can do this while the step runs.
        if buggify!("queues given back during a step") {
            self.shed_queues();
        }
        let revision = self.history.revision();
        let Some(session) = self.sessions[step.session.0].as_mut() else { return };
        let (before, mut cancelled) = (session.queued_bytes(), Vec::new());
        for mut lagging in step.watchers {
            // The watcher may have been cancelled since, and its number reused.
            if session.watchers.get(&lagging.watch_id) != Some(&lagging.number) {
                continue;
            }
            let watcher = self.watchers[lagging.number].as_mut().expect("a session's watcher exists");
            if watcher.next != lagging.next {
                sometimes!("the hub sheds a queue during a step of a catch-up");
                // The hub has shed the queue since, so the watcher must read earlier events first.
                session.lagging.push_back(lagging.number);
                continue;
            }
            if let Some(main) = lagging.too_large {
                // Clients know this response: they read the keys again, and watch from there.
                let (watch_id, compact_revision) = (lagging.watch_id, main + 1);
                session.watchers.remove(&watch_id);
                session.push(WatchOutput::Canceled { watch_id, revision, compact_revision, reason: "" });
                cancelled.push(lagging.number);
                continue;
            }
            watcher.next = watcher.next.max(step.next);
            watcher.lagging = watcher.next <= revision;
            mutant!(CatchUpDropsNewest if watcher.next == revision => watcher.lagging = false);
            if watcher.lagging {
                session.lagging.push_back(lagging.number);
            }
            mutant!(CaughtUpStaysLagging => watcher.lagging = true);
            let events = match lagging.events.len() {
                0 => continue,
                1 => WatchEvents::One(lagging.events.remove(0)),
                _ => WatchEvents::Many(lagging.events),
            };
            watcher.active = true;
            session.push_events(watcher.events(revision, events));
        }
        self.queued_bytes += session.queued_bytes() - before;
        cancelled.into_iter().for_each(|number| self.remove_watcher(number));
    }
}

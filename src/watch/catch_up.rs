//! Catching up: the due watchers of all streams read their events from history.
//!
//! Each *pass* gives every due watcher one message. It takes them in batches, in the order of their next revisions. A batch
//! shares one [search](super::search) and its events. Only planning a batch and queuing a message need the hub's lock.

use std::pin::pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

use super::History;
use super::allowance::{Allowance, Steps, WATCHER_STEPS, steps_for};
use super::found::{Found, Share};
use super::hub::Hub;
use super::lag::BATCH_WATCHERS;
use super::large_revision::TakeMemory;
use super::search::{Ranges, search};
use super::watcher::{Place, WatcherSpec};

/// A hub that others use between the calls.
pub(crate) trait SharedHub<H>: Sync {
    /// Calls `change` under the hub's lock.
    fn change<T>(&self, change: impl FnOnce(&mut Hub<H>) -> T) -> T;
}

impl<H: History> SharedHub<H> for Mutex<&mut Hub<H>> {
    fn change<T>(&self, change: impl FnOnce(&mut Hub<H>) -> T) -> T {
        change(&mut self.lock().expect("no user has panicked"))
    }
}

/// A due watcher as it was when its batch was planned.
struct Planned {
    number: usize,
    ticket: u64,
    next: i64,
    spec: WatcherSpec,
}

/// Serves one batch. Returns whether it had watchers. A watcher of a large revision is cancelled unless `take_memory` has the
/// bytes for its events.
pub(crate) async fn catch_up<H: History>(
    hub: &impl SharedHub<H>,
    take_memory: TakeMemory<'_>,
    allowance: &mut Allowance,
) -> bool {
    // A watcher is synced only if nothing was published since the plan. So a short batch must fit into one turn.
    allowance.renew().await;
    let (history, batch, steps) = hub.change(|hub| hub.plan());
    allowance.spend(steps).await;
    let Some(&Planned { next: from, .. }) = batch.first() else { return false };
    let ranges = Ranges::union(batch.iter().map(|planned| planned.spec.range.clone()).collect());
    let mut found = Found::new(batch.len(), history.revision());
    search(&history, (&ranges, from), &mut found, allowance).await;
    for planned in &batch {
        if planned.next >= found.next && found.next <= history.revision() {
            // It stays due in this pass.
            break;
        }
        let mut steps = WATCHER_STEPS;
        if hub.change(|hub| hub.admit(planned)) {
            let share = found.share(&history, (&planned.spec, planned.next), take_memory, allowance).await;
            // The stream will encode these bytes. Counting them lets it take them before many more are queued.
            if let Share::Events { parcel: Some(parcel), .. } = &share {
                steps += steps_for(parcel.bytes);
            }
            hub.change(|hub| hub.deliver(planned, share));
        }
        allowance.spend(steps).await;
    }
    found.free(allowance).await;
    true
}

impl<H: History> Hub<H> {
    /// Whether [`catch_up`] has work. It waits for a sweep, which might not end if watchers kept returning to the index.
    pub(crate) fn needs_catch_up(&self) -> bool {
        !self.due.is_empty() && self.sweep.is_none()
    }

    /// Does the hub's upkeep and one batch of the catch-up without a pause. Returns whether the batch had watchers.
    pub fn catch_up_now(&mut self) -> bool {
        self.catch_up_within(&|_| true)
    }

    pub(super) fn catch_up_within(&mut self, take_memory: TakeMemory<'_>) -> bool {
        while self.needs_upkeep() {
            self.keep_up();
        }
        let (hub, mut allowance) = (Mutex::new(self), Allowance::new(|_| {}));
        let mut batch = pin!(catch_up(&hub, take_memory, &mut allowance));
        loop {
            if let Poll::Ready(had_watchers) = batch.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return had_watchers;
            }
        }
    }

    /// The history, the next batch, and the steps taken. Cancels the watchers that compaction has passed (etcd:W11).
    fn plan(&mut self) -> (H, Vec<Planned>, usize) {
        let (compact_revision, mut batch, mut overtaken) =
            (self.history.compact_revision(), Vec::new(), Vec::new());
        self.pass = self.due.first().map_or(self.pass, |(pass, ..)| *pass);
        let mut steps = Steps::of_turn();
        let count = if self.needs_catch_up() { knob!(BATCH_WATCHERS, 2) } else { 0 };
        for &(_, next, number) in self.due.iter().take(count).take_while(|(pass, ..)| *pass == self.pass) {
            let watcher = &self.watchers[number];
            if !steps.spend(watcher.steps()) {
                break;
            }
            mutant!(LaggingWatcherSkipsCompaction => let next = next.max(compact_revision));
            if next < compact_revision
                || mutant!(WatcherAtCompactRevisionCancelled if next == compact_revision)
            {
                sometimes!("a compaction overtakes a lagging watcher");
                overtaken.push(number);
            } else {
                batch.push(Planned { number, ticket: watcher.ticket, next, spec: watcher.spec.clone() });
            }
        }
        overtaken.into_iter().for_each(|number| self.give_up(number, compact_revision));
        (self.history.clone(), batch, Steps::of_turn().0 - steps.0)
    }

    /// Cancels a due watcher as compacted.
    fn give_up(&mut self, number: usize, compact_revision: i64) {
        let stream = self.watchers[number].session;
        // No check of permissions would find the watcher's events once it is gone.
        if std::mem::take(&mut self.sessions[stream].is_due_unchecked) {
            self.shed_queue(stream);
        }
        self.end_watcher(number, compact_revision, "");
    }

    /// Whether a watcher is as it was planned, and its stream has room. Parks it if not the latter.
    fn admit(&mut self, planned: &Planned) -> bool {
        let Some(watcher) = self.watchers.get(planned.number) else { return false };
        if watcher.ticket != planned.ticket {
            // Its queue was shed, so it must read earlier events first. Or its number belongs to a new watcher.
            sometimes!("the hub sheds a queue during a step of a catch-up");
            return false;
        }
        let session = &mut self.sessions[watcher.session];
        if session.has_capacity() {
            return true;
        }
        session.window = session.window.div_ceil(2);
        self.relist(planned.number, Place::Parked);
        false
    }

    /// Queues a watcher's share. The watcher is synced if that covers all published revisions.
    fn deliver(&mut self, planned: &Planned, mut share: Share) {
        // Others can do this while the batch runs.
        if buggify!("queues given back during a step") {
            self.shed_queues();
        }
        if !self.admit(planned) {
            if let Share::Events { parcel: Some(parcel), .. } = &mut share {
                self.trash.take(&mut parcel.events);
            }
            return;
        }
        let (number, revision) = (planned.number, self.history.revision());
        let (parcel, next) = match share {
            Share::Events { parcel, next } => (parcel, next),
            // Clients know this response: they read the keys again, and watch from there.
            Share::TooLarge(main) => return self.give_up(number, main + 1),
        };
        let session = &mut self.sessions[self.watchers[number].session];
        session.window = BATCH_WATCHERS.min(session.window + 1);
        let place = match parcel {
            _ if next > revision || mutant!(CatchUpDropsNewest if next == revision) => Place::Synced,
            Some(_) => Place::Parked,
            None => Place::Due(self.pass + 1),
        };
        self.advance(number, next, place);
        mutant!(CaughtUpStaysLagging if place == Place::Synced => super::mutants::deafen(self, number));
        if let Some(parcel) = parcel {
            self.queue(number, revision, parcel);
        }
    }
}

//! The hub's part in catching up: it plans batches of due watchers, and queues what a search has found for them.
//!
//! Each *pass* gives every due watcher one message. It takes them in batches, in the order of their next revisions.

use std::sync::Mutex;

use super::History;
use super::allowance::Steps;
use super::hub::Hub;
use super::lag::BATCH_WATCHERS;
use super::shared_event::Parcel;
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

/// What one watcher gets of a search.
pub(crate) enum Share {
    /// All its events before the revision `next`.
    Events { parcel: Option<Parcel>, next: i64 },
    /// Its events of this revision do not fit into memory.
    TooLarge(i64),
}

/// A due watcher as it was when its batch was planned.
pub(crate) struct Planned {
    number: usize,
    ticket: u64,
    pub next: i64,
    pub spec: WatcherSpec,
}

impl<H: History> Hub<H> {
    /// Whether the catch-up has work. It waits for a sweep, which might not end if watchers kept returning to the index.
    pub(crate) fn needs_catch_up(&self) -> bool {
        !self.due.is_empty() && self.sweep.is_none()
    }

    /// The history, the next batch, and the steps taken. Cancels the watchers that compaction has passed (etcd:W11).
    pub(crate) fn plan(&mut self) -> (H, Vec<Planned>, usize) {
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
            if next < compact_revision {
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
    pub(crate) fn admit(&mut self, planned: &Planned) -> bool {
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
    pub(crate) fn deliver(&mut self, planned: &Planned, mut share: Share) {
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
            _ if next > revision => Place::Synced,
            Some(_) => Place::Parked,
            None => Place::Due(self.pass + 1),
        };
        self.advance(number, next, place);
        if let Some(parcel) = parcel {
            self.queue(number, revision, parcel);
        }
    }
}

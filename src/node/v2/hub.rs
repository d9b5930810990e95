//! The v2 store as this member has published it, with its watchers and the outcomes that proposers wait for.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::counts::Counts;
use super::queues::Queues;
use crate::metrics::Page;
use crate::node::requests::log_v2_change;
use crate::runtime::channel::Notify;
use crate::runtime::{Instant, Runtime, WallTime, lock, yield_to_io};
use crate::state::View;
use crate::state::v2::{Action, Command, Outcome, Refusal, Store};
use crate::store::{V2Batch, V2Sink};
use crate::types::{Gauges, RequestId};

/// The lease clock is continued for this long after a tick. The next one is due by then, unless the clock has stopped.
const TICK_INTERVAL: Duration = Duration::from_millis(750);

/// The store at one time.
#[derive(Clone)]
pub(crate) struct Snapshot {
    pub store: Arc<Store>,
    /// An estimate of the lease clock.
    pub clock: u64,
}

pub(super) struct Published {
    pub store: Arc<Store>,
    /// The lease clock, and when it got there.
    clock: (u64, Instant),
    /// Invariant: they or their backlog have the events up to the index of `store`.
    pub queues: Queues,
    outcomes: BTreeMap<RequestId, Option<Outcome>>,
    /// The leader, and since when this member knows it.
    pub leader: (Option<u64>, WallTime),
}

pub(in crate::node) struct Hub<R> {
    published: Mutex<Published>,
    /// Wakes [`Hub::work_off_backlog`].
    has_backlog: Notify,
    pub(super) counts: Counts,
    pub(super) started: WallTime,
    runtime: PhantomData<fn() -> R>,
}

/// The place for the outcome of a proposal.
pub(in crate::node) struct Awaited<'a, R: Runtime>(&'a Hub<R>, RequestId);

impl<R: Runtime> Awaited<'_, R> {
    /// Once the proposal is applied.
    pub fn take(&self) -> Outcome {
        self.0
            .lock()
            .outcomes
            .remove(&self.1)
            .flatten()
            .expect("the hub receives a batch before its proposers")
    }
}

impl<R: Runtime> Drop for Awaited<'_, R> {
    fn drop(&mut self) {
        self.0.lock().outcomes.remove(&self.1);
    }
}

impl<R: Runtime> Hub<R> {
    /// `view` is the recovered state.
    pub fn new(view: &View) -> Self {
        let (store, clock, started) = (view.v2().clone(), (view.leases().clock(), R::now()), R::wall_time());
        let (queues, outcomes) = Default::default();
        let published = Mutex::new(Published { store, clock, queues, outcomes, leader: (None, started) });
        Hub {
            published,
            has_backlog: Notify::new(),
            counts: Counts::default(),
            started,
            runtime: PhantomData,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Published> {
        lock(&self.published)
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let published = self.lock();
        let (clock, since) = published.clock;
        let elapsed_ms = (R::now() - since).min(TICK_INTERVAL).as_millis() as u64;
        Snapshot { store: published.store.clone(), clock: clock.saturating_add(elapsed_ms) }
    }

    pub fn await_outcome(&self, request_id: RequestId) -> Awaited<'_, R> {
        self.lock().outcomes.insert(request_id, None);
        Awaited(self, request_id)
    }

    pub fn note_leader(&self, leader: Option<u64>) {
        self.lock().leader = (leader, R::wall_time());
    }

    /// Takes the changes that publishing has left to their watchers, one turn per round of the scheduler. Never ends.
    pub async fn work_off_backlog(&self) {
        loop {
            self.has_backlog.notified().await;
            yield_to_io::<R>().await;
            self.fan_out(&mut self.lock().queues, 0);
        }
    }

    fn fan_out(&self, queues: &mut Queues, new_changes: usize) {
        queues.fan_out(new_changes);
        if queues.backlog() > 0 {
            self.has_backlog.notify_one();
        }
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        let published = self.lock();
        gauges.add("v2.watchers", published.queues.len());
        gauges.add("v2.watch_backlog", published.queues.backlog());
        gauges.add("v2.awaited_outcomes", published.outcomes.len());
    }

    pub fn metrics(&self, page: &mut Page) {
        let watchers = self.lock().queues.len();
        self.counts.metrics(page, watchers);
    }
}

impl<R: Runtime> V2Sink for Hub<R> {
    fn publish(&self, store: &Arc<Store>, clock: u64, batch: Option<V2Batch>) {
        let mut published = self.lock();
        let before = std::mem::replace(&mut published.store, store.clone());
        if published.clock.0 != clock {
            published.clock = (clock, R::now());
        }
        let Some(V2Batch { changes, outcomes }) = batch else {
            published.queues.catch_up(&before, store);
            return self.fan_out(&mut published.queues, 0);
        };
        let count = changes.len();
        for change in changes {
            if change.event.action == Action::Expire {
                self.counts.write(Action::Expire, true);
            }
            published.queues.notify(change);
        }
        self.fan_out(&mut published.queues, count);
        for (request_id, command, outcome) in outcomes {
            if let (Command::Write(_, write), Ok(_) | Err(Refusal::Key(_))) = (&command, &outcome) {
                self.counts.write(write.action(), outcome.is_ok());
            }
            if outcome.is_ok() {
                log_v2_change(request_id, &command);
            }
            published.outcomes.entry(request_id).and_modify(|awaited| *awaited = Some(outcome));
        }
    }
}

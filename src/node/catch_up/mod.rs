//! Catching up: the due watchers of all streams read their events from history.
//!
//! A batch of them shares one [search] and its events. Only planning a batch and queuing a message need the hub's lock.

mod allowance;
mod found;
mod search;

pub(crate) use allowance::Allowance;

use std::pin::pin;
use std::sync::Mutex;
use std::task::{Context, Poll, Waker};

use crate::state::watch::{History, Hub, Planned, Share, SharedHub, TakeMemory, WATCHER_STEPS, steps_for};
use found::Found;
use search::{Ranges, search};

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
    /// Does the hub's upkeep and one batch of the catch-up without a pause. Returns whether the batch had watchers.
    pub fn catch_up_now(&mut self, take_memory: TakeMemory<'_>) -> bool {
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
}

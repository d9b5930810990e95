//! Limits the bytes of a member's large proposals in flight to what the links and disks deliver in a short time.
//!
//! The log is one queue, so a small write waits for all bytes that were appended before it. Large writes therefore wait
//! here, where smaller ones can pass them. `window` decides, and this file wakes the proposers.

pub mod window;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use window::{Event, Id, Window};

use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, lock};

/// A proposal up to this size does not pass through the window.
pub(crate) const SMALL_BYTES: usize = 4096;

#[derive(Default)]
pub(super) struct WriteWindow(Mutex<Shared>);

#[derive(Default)]
struct Shared {
    window: Window,
    waiters: BTreeMap<Id, oneshot::Sender<()>>,
    last_id: Id,
    /// The latest time that a caller has named.
    now: Instant,
}

/// Withdraws a proposal from the window when it is dropped, for example with a request that is cancelled.
pub(super) struct Place {
    window: Arc<WriteWindow>,
    /// `None` once the proposal has left.
    id: Option<Id>,
}

impl Shared {
    fn step(&mut self, now: Instant, event: Event) {
        let mut admitted = Vec::new();
        self.now = self.now.max(now);
        self.window.step(self.now, event, &mut admitted);
        for id in admitted {
            // A proposer that has just given up is about to withdraw.
            let _ = self.waiters.remove(&id).expect("an admitted proposal has waited").send(());
        }
    }
}

impl WriteWindow {
    /// Waits until a proposal of `bytes` may be sent.
    pub async fn admit(self: &Arc<Self>, bytes: usize, now: Instant, deadline: Instant) -> Place {
        let (waiter, admitted) = oneshot::channel();
        let place = {
            let mut shared = lock(&self.0);
            shared.last_id += 1;
            let id = shared.last_id;
            shared.waiters.insert(id, waiter);
            shared.step(now, Event::Arrived { id, bytes: bytes as u64, deadline });
            Place { window: self.clone(), id: Some(id) }
        };
        admitted.await.expect("a waiter stays until it is admitted or withdrawn");
        place
    }

    /// See [`Event::FixedDelay`].
    pub fn set_fixed_delay(&self, delay: Duration, now: Instant) {
        lock(&self.0).step(now, Event::FixedDelay(delay));
    }

    pub fn fixed_delay(&self) -> Duration {
        lock(&self.0).window.fixed_delay()
    }

    pub fn waiting(&self) -> usize {
        lock(&self.0).window.waiting()
    }
}

impl Place {
    /// The proposal has been in flight from `sent` until `now`.
    pub fn delivered(mut self, sent: Instant, now: Instant) {
        let id = self.id.take().expect("a proposal leaves once");
        lock(&self.window.0).step(now, Event::Delivered { id, sent });
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            let mut shared = lock(&self.window.0);
            shared.waiters.remove(&id);
            let now = shared.now;
            shared.step(now, Event::Withdrawn(id));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_cancelled_proposal_leaves_whether_it_was_admitted_or_not() {
        let window = Arc::<WriteWindow>::default();
        let mut proposals = [(); 4].map(|()| Box::pin(window.admit(16 << 20, Instant(0), Instant(1))));
        let [first, others @ ..] = proposals.each_mut().map(FutureExt::now_or_never);
        assert!(first.is_some() && others.iter().all(Option::is_none));
        let [_, second, third, fourth] = proposals;
        drop(third);
        assert_eq!(window.waiting(), 2);
        // The second is admitted, but never learns of it.
        drop(first);
        drop(second);
        assert!(fourth.now_or_never().is_some());
    }
}

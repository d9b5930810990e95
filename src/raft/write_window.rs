//! Limits the bytes of a member's large proposals in flight to what the links and disks deliver in a short time.
//!
//! The log is one queue, so a small write waits for all bytes that were appended before it. Large writes therefore wait
//! here, where smaller ones can pass them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, lock};

/// A proposal up to this size needs no permit.
pub(super) const SMALL_BYTES: usize = 4096;
/// The delay that the bytes in flight may cause.
const QUEUE_TIME: Duration = Duration::from_millis(300);
const MIN_BYTES: u64 = 64 * 1024;
/// More would outrun the checkpoints of a slow disk.
const MAX_BYTES: u64 = 16 << 20;
/// Bytes per second that are assumed at first, and again after [`FORGET_AFTER`] without a measurement.
const INITIAL_RATE: u64 = 10_000_000;
const FORGET_AFTER: Duration = Duration::from_secs(30);
/// A higher rate would not widen the window.
const MAX_RATE: u64 = 100_000_000;

#[derive(Default)]
pub(super) struct WriteWindow(Mutex<Window>);

#[derive(Default)]
struct Window {
    in_flight: u64,
    /// The time that a commit takes whatever its size.
    fixed_delay: Duration,
    measured: Option<Measurement>,
    delivered: Delivered,
    /// All bytes that have got a permit.
    admitted: u64,
    arrivals: u64,
    /// By the value of `admitted` at which each would be through if all shared the bandwidth, then by arrival.
    waiting: BTreeMap<(u64, u64), Waiter>,
    /// The latest time that a caller has named.
    now: Instant,
}

#[derive(Clone, Copy)]
struct Measurement {
    bytes_per_second: u64,
    latency: Duration,
    at: Instant,
}

/// What has come through the window.
#[derive(Clone, Copy, Default)]
struct Delivered {
    bytes: u64,
    /// When the last of them were admitted, or when an idle time ended.
    admitted_at: Instant,
}

struct Waiter {
    bytes: u64,
    deadline: Instant,
    permit: oneshot::Sender<Permit>,
}

/// The place of one proposal in the window.
pub(super) struct Permit {
    window: Arc<WriteWindow>,
    bytes: u64,
    /// The bytes in flight at its admission, with its own.
    backlog: u64,
    admitted_at: Instant,
    /// As of its admission.
    delivered: Delivered,
}

impl WriteWindow {
    /// Waits until a proposal of `bytes` may be sent.
    pub fn admit(
        self: &Arc<Self>,
        bytes: usize,
        now: Instant,
        deadline: Instant,
    ) -> oneshot::Receiver<Permit> {
        let (bytes, (permit, granted)) = (bytes as u64, oneshot::channel());
        self.change(|window| {
            (window.now, window.arrivals) = (now, window.arrivals + 1);
            let through = window.admitted + bytes * (window.waiting.len() as u64 + 1);
            window.waiting.insert((through, window.arrivals), Waiter { bytes, deadline, permit });
        });
        granted
    }

    /// Must be called regularly, because it also forgets proposals whose clients have given up.
    pub fn set_fixed_delay(self: &Arc<Self>, delay: Duration, now: Instant) {
        self.change(|window| {
            (window.fixed_delay, window.now) = (delay, now);
            window.measured.take_if(|it| window.in_flight == 0 && now - it.at > FORGET_AFTER);
            window.waiting.retain(|_, waiter| !waiter.permit.is_closed());
        });
    }

    pub fn fixed_delay(&self) -> Duration {
        lock(&self.0).fixed_delay
    }

    pub fn waiting(&self) -> usize {
        lock(&self.0).waiting.len()
    }

    /// Changes the window, and admits what fits then.
    fn change(self: &Arc<Self>, change: impl FnOnce(&mut Window)) {
        let (mut window, mut unwanted) = (lock(&self.0), Vec::new());
        change(&mut window);
        while window.in_flight < window.bytes()
            && let Some(Waiter { bytes, permit, .. }) = window.take_next()
        {
            if !permit.is_closed() {
                if window.in_flight == 0 {
                    window.delivered.admitted_at = window.now;
                }
                (window.in_flight, window.admitted) = (window.in_flight + bytes, window.admitted + bytes);
                let Window { in_flight: backlog, now: admitted_at, delivered, .. } = *window;
                let granted = Permit { window: self.clone(), bytes, backlog, admitted_at, delivered };
                unwanted.extend(permit.send(granted).err());
            }
        }
        sometimes!("a large write waits for earlier ones", !window.waiting.is_empty());
        // Dropping a permit takes the lock.
        drop(window);
    }
}

impl Window {
    /// The latency of a proposal in a full window. It leaves room for the rate to be found higher.
    fn target(&self) -> Duration {
        self.fixed_delay * 3 / 2 + QUEUE_TIME
    }

    fn rate(&self) -> u64 {
        self.measured.map_or(INITIAL_RATE, |measured| measured.bytes_per_second)
    }

    fn bytes(&self) -> u64 {
        mutant!(WritesUnbounded => return u64::MAX);
        (self.rate() * self.target().as_millis() as u64 / 1000).clamp(MIN_BYTES, MAX_BYTES)
    }

    /// Prefers proposals that can still succeed. Under overload, all would otherwise be sent just before their deadline.
    fn take_next(&mut self) -> Option<Waiter> {
        let done = self.now + self.measured.map_or(Duration::ZERO, |measured| measured.latency * 3 / 2);
        let in_time = self.waiting.iter().find(|(_, waiter)| waiter.deadline >= done);
        let next = *in_time.or_else(|| self.waiting.iter().max_by_key(|(_, waiter)| waiter.deadline))?.0;
        self.waiting.remove(&next)
    }
}

impl Permit {
    /// The proposal has been in flight from `sent` until `now`.
    ///
    /// The rate is sampled as in TCP BBR: the bytes delivered since the admission, over the time that it took to admit or to
    /// deliver them, whichever is longer. The backlog is no measure, because a proposal may pass those that were admitted
    /// with it, and because proposals that have committed together leave the window one by one.
    pub fn measure(self, sent: Instant, now: Instant) {
        let (mut window, latency) = (lock(&self.window.0), now - sent);
        window.delivered =
            Delivered { bytes: window.delivered.bytes + self.bytes, admitted_at: self.admitted_at };
        let bytes = window.delivered.bytes - self.delivered.bytes;
        let time = (now - self.admitted_at).max(self.admitted_at - self.delivered.admitted_at);
        let rate = MAX_RATE.min(bytes.saturating_mul(1_000_000) / (time.as_micros() as u64).max(1));
        // A window that was not used up shows only a lower bound.
        let is_congested = latency > window.target() && self.backlog >= MIN_BYTES;
        let bytes_per_second = if is_congested { rate } else { rate.max(window.rate()) };
        (window.measured, window.now) = (Some(Measurement { bytes_per_second, latency, at: now }), now);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.window.change(|window| {
            window.in_flight =
                window.in_flight.checked_sub(self.bytes).expect("a permit's bytes are in flight");
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1_000_000;

    fn at(ms: u64) -> Instant {
        Instant(0) + Duration::from_millis(ms)
    }

    /// The permits that 64 proposals of a megabyte get at once.
    fn fill(window: &Arc<WriteWindow>) -> Vec<Permit> {
        (0..64).filter_map(|_| window.admit(MB, at(0), at(7000)).try_recv().ok()).collect()
    }

    #[test]
    fn the_window_follows_the_rate_and_the_fixed_delay() {
        for (fixed_ms, latency_ms, expected) in [(0, 100, 9), (0, 2000, 1), (4000, 4000, 17)] {
            let window = Arc::<WriteWindow>::default();
            window.set_fixed_delay(Duration::from_millis(fixed_ms), at(0));
            fill(&window).into_iter().for_each(|permit| permit.measure(at(0), at(latency_ms)));
            assert_eq!(fill(&window).len(), expected, "after a latency of {latency_ms} ms");
        }
    }

    #[test]
    fn a_proposal_that_passes_others_shows_no_higher_rate() {
        let window = Arc::<WriteWindow>::default();
        let mut permits = fill(&window);
        permits.pop().expect("a permit").measure(at(0), at(100));
        assert_eq!(lock(&window.0).rate(), 10 * MB as u64);
    }

    #[test]
    fn proposals_that_commit_together_do_not_raise_the_rate_of_the_next() {
        let window = Arc::<WriteWindow>::default();
        let permits = fill(&window);
        let mut next = window.admit(MB, at(0), at(7000));
        permits.into_iter().for_each(|permit| permit.measure(at(0), at(300)));
        next.try_recv().expect("a permit").measure(at(300), at(400));
        assert_eq!(lock(&window.0).rate(), 10 * MB as u64);
    }

    #[test]
    fn smaller_proposals_and_those_with_time_left_go_first() {
        let window = Arc::<WriteWindow>::default();
        let permits = fill(&window);
        let mut waiting = [(MB, 3000), (MB, 9000), (MB, 9000), (5000, 9000)]
            .map(|(bytes, ms)| window.admit(bytes, at(0), at(ms)));
        permits.into_iter().for_each(|permit| permit.measure(at(0), at(2000)));
        let permits = waiting.each_mut().map(|it| it.try_recv().ok());
        assert_eq!(permits.each_ref().map(Option::is_some), [false, true, false, true]);
    }
}

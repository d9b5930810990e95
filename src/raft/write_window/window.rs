//! The pure part of the write window: which large proposals may be sent, and how many bytes that is.
//!
//! - The bytes in flight are those of the proposals that were admitted and have not left.
//! - A proposal waits only while the window is full, so one that is larger than the window gets its turn too.
//! - Smaller proposals go first, but only until a waiting one would have been through if all shared the bandwidth.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::runtime::Instant;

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

/// Names a proposal. Later ones have higher IDs.
pub type Id = u64;

#[derive(Clone, Copy, Debug)]
pub enum Event {
    Arrived {
        id: Id,
        bytes: u64,
        deadline: Instant,
    },
    /// An admitted proposal leaves, after it has been in flight since `sent`.
    Delivered {
        id: Id,
        sent: Instant,
    },
    /// A proposal leaves without having been delivered, whether it was admitted or not.
    Withdrawn(Id),
    /// The time that a commit takes whatever its size. Must come regularly, because it also ages the measured rate.
    FixedDelay(Duration),
}

#[derive(Default)]
pub struct Window {
    /// The value of `admitted_bytes` at which each waiting proposal would be through if all shared the bandwidth.
    shares: BTreeMap<Id, u64>,
    /// By that value, then by arrival.
    waiting: BTreeMap<(u64, Id), Waiting>,
    in_flight: BTreeMap<Id, InFlight>,
    bytes_in_flight: u64,
    /// All bytes that have been admitted so far.
    admitted_bytes: u64,
    delivered: Delivered,
    measured: Option<Measurement>,
    fixed_delay: Duration,
}

#[derive(Clone, Copy)]
struct Waiting {
    bytes: u64,
    deadline: Instant,
}

struct InFlight {
    bytes: u64,
    /// The bytes in flight at its admission, with its own.
    backlog: u64,
    admitted_at: Instant,
    /// As of its admission.
    delivered: Delivered,
}

/// What has come through the window.
#[derive(Clone, Copy, Default)]
struct Delivered {
    bytes: u64,
    /// When the last of them were admitted, or when an idle time ended.
    admitted_at: Instant,
}

#[derive(Clone, Copy)]
struct Measurement {
    bytes_per_second: u64,
    latency: Duration,
    at: Instant,
}

impl Window {
    /// Adds the proposals that may be sent now to `admitted`.
    pub fn step(&mut self, now: Instant, event: Event, admitted: &mut Vec<Id>) {
        match event {
            Event::Arrived { id, bytes, deadline } => {
                let share = self.admitted_bytes + bytes * (self.waiting.len() as u64 + 1);
                let is_new = self.shares.insert(id, share).is_none() && !self.in_flight.contains_key(&id);
                assert!(is_new, "a proposal arrives once");
                self.waiting.insert((share, id), Waiting { bytes, deadline });
            }
            Event::Delivered { id, sent } => {
                let proposal = self.release(id);
                self.measure(&proposal, sent, now);
            }
            Event::Withdrawn(id) => match self.shares.remove(&id) {
                Some(share) => drop(self.waiting.remove(&(share, id))),
                None => _ = self.release(id),
            },
            Event::FixedDelay(delay) => {
                self.fixed_delay = delay;
                self.measured.take_if(|it| self.in_flight.is_empty() && now - it.at > FORGET_AFTER);
            }
        }
        while self.bytes_in_flight < self.size()
            && let Some((id, Waiting { bytes, .. })) = self.take_next(now)
        {
            self.admit(id, bytes, now);
            admitted.push(id);
        }
        sometimes!("a large write waits for earlier ones", !self.waiting.is_empty());
        assert_eq!(self.shares.len(), self.waiting.len(), "each waiting proposal has one place");
        assert!(!self.in_flight.is_empty() || self.bytes_in_flight == 0, "only proposals in flight count");
        assert!(!self.in_flight.is_empty() || self.waiting.is_empty(), "nobody waits for an empty window");
    }

    pub fn fixed_delay(&self) -> Duration {
        self.fixed_delay
    }

    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The latency of a proposal in a full window. It leaves room for the rate to be found higher.
    fn target(&self) -> Duration {
        self.fixed_delay * 3 / 2 + QUEUE_TIME
    }

    fn rate(&self) -> u64 {
        self.measured.map_or(INITIAL_RATE, |measured| measured.bytes_per_second)
    }

    fn size(&self) -> u64 {
        mutant!(WritesUnbounded => return u64::MAX);
        (self.rate() * self.target().as_millis() as u64 / 1000).clamp(MIN_BYTES, MAX_BYTES)
    }

    /// Prefers proposals that can still succeed. Under overload, all would otherwise be sent just before their deadline.
    fn take_next(&mut self, now: Instant) -> Option<(Id, Waiting)> {
        let done = now + self.measured.map_or(Duration::ZERO, |measured| measured.latency * 3 / 2);
        let in_time = self.waiting.iter().find(|(_, waiting)| waiting.deadline >= done);
        let (share, id) = *in_time.or_else(|| self.waiting.iter().max_by_key(|(_, it)| it.deadline))?.0;
        self.shares.remove(&id);
        Some((id, self.waiting.remove(&(share, id))?))
    }

    fn admit(&mut self, id: Id, bytes: u64, now: Instant) {
        if self.in_flight.is_empty() {
            self.delivered.admitted_at = now;
        }
        self.bytes_in_flight += bytes;
        self.admitted_bytes += bytes;
        let (backlog, delivered) = (self.bytes_in_flight, self.delivered);
        self.in_flight.insert(id, InFlight { bytes, backlog, admitted_at: now, delivered });
    }

    fn release(&mut self, id: Id) -> InFlight {
        let proposal = self.in_flight.remove(&id).expect("a proposal leaves once");
        self.bytes_in_flight =
            self.bytes_in_flight.checked_sub(proposal.bytes).expect("its bytes are in flight");
        proposal
    }

    /// The rate is sampled as in TCP BBR: the bytes delivered since the admission, over the time that it took to admit or to
    /// deliver them, whichever is longer. The backlog is no measure, because a proposal may pass those that were admitted
    /// with it, and because proposals that have committed together leave the window one by one.
    fn measure(&mut self, proposal: &InFlight, sent: Instant, now: Instant) {
        let InFlight { backlog, admitted_at, delivered: before, .. } = *proposal;
        self.delivered = Delivered { bytes: self.delivered.bytes + proposal.bytes, admitted_at };
        let (bytes, latency) = (self.delivered.bytes - before.bytes, now - sent);
        let time = (now - admitted_at).max(admitted_at - before.admitted_at);
        let rate = MAX_RATE.min(bytes.saturating_mul(1_000_000) / (time.as_micros() as u64).max(1));
        // A window that was not used up shows only a lower bound.
        let is_congested = latency > self.target() && backlog >= MIN_BYTES;
        let bytes_per_second = if is_congested { rate } else { rate.max(self.rate()) };
        self.measured = Some(Measurement { bytes_per_second, latency, at: now });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    fn at(ms: u64) -> Instant {
        Instant(0) + Duration::from_millis(ms)
    }

    fn step(window: &mut Window, ms: u64, events: impl IntoIterator<Item = Event>) -> Vec<Id> {
        let mut admitted = Vec::new();
        events.into_iter().for_each(|event| window.step(at(ms), event, &mut admitted));
        admitted
    }

    fn arrived(id: Id, bytes: u64, deadline_ms: u64) -> Event {
        Event::Arrived { id, bytes, deadline: at(deadline_ms) }
    }

    fn delivered(ids: &[Id], sent_ms: u64) -> impl Iterator<Item = Event> {
        ids.iter().map(move |id| Event::Delivered { id: *id, sent: at(sent_ms) })
    }

    /// Those of 64 proposals of a megabyte that are admitted at once. The others give up.
    fn fill(window: &mut Window) -> Vec<Id> {
        let admitted = step(window, 0, (0..64).map(|id| arrived(id, MB, 7000)));
        step(window, 0, (admitted.len() as u64..64).map(Event::Withdrawn));
        admitted
    }

    #[test]
    fn the_window_follows_the_rate_and_the_fixed_delay() {
        for (fixed_ms, latency_ms, expected) in [(0, 100, 9), (0, 2000, 1), (4000, 4000, 17)] {
            let window = &mut Window::default();
            step(window, 0, [Event::FixedDelay(Duration::from_millis(fixed_ms))]);
            let admitted = fill(window);
            step(window, latency_ms, delivered(&admitted, 0));
            assert_eq!(fill(window).len(), expected, "after a latency of {latency_ms} ms");
        }
    }

    #[test]
    fn a_proposal_that_passes_others_shows_no_higher_rate() {
        let window = &mut Window::default();
        let last = fill(window).pop().expect("a proposal");
        step(window, 100, delivered(&[last], 0));
        assert_eq!(window.rate(), 10 * MB);
    }

    #[test]
    fn proposals_that_commit_together_do_not_raise_the_rate_of_the_next() {
        let window = &mut Window::default();
        let admitted = fill(window);
        step(window, 0, [arrived(64, MB, 7000)]);
        assert_eq!(step(window, 300, delivered(&admitted, 0)), [64]);
        step(window, 400, delivered(&[64], 300));
        assert_eq!(window.rate(), 10 * MB);
    }

    #[test]
    fn smaller_proposals_and_those_with_time_left_go_first() {
        let window = &mut Window::default();
        let admitted = fill(window);
        let waiting = [(64, MB, 3000), (65, MB, 9000), (66, MB, 9000), (67, 5000, 9000)];
        step(window, 0, waiting.map(|(id, bytes, ms)| arrived(id, bytes, ms)));
        assert_eq!(step(window, 2000, delivered(&admitted, 0)), [67, 65]);
    }
}

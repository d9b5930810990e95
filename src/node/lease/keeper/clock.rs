//! The lease clock, as the leader sees it between two ticks.
//!
//! It runs only for as long as the keeper has allowed in advance. So it stops by itself while a tick does not commit, no
//! quorum answers, or the process is paused: nobody could renew a lease then.

use std::time::Duration;

use crate::runtime::Instant;

/// An outage goes unnoticed for up to this long. After a longer one, the clock stands still for this time as well, which
/// gives it back to the leases.
pub(super) const UNNOTICED: Duration = Duration::from_secs(1);

/// The running lease clock of a leader: the replicated clock, continued by the leader's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaseClock {
    /// The term in which this member leads.
    pub term: u64,
    /// The replicated clock at the beginning of the term, in milliseconds.
    pub clock_ms: u64,
    /// The time that has counted between then and `started`.
    counted: Duration,
    /// The time from which the clock runs.
    started: Instant,
    /// The time at which it stops.
    until: Option<Instant>,
    /// The value of `counted` from which on time is given back again. Leases expire however frequent outages are.
    next_refund: Duration,
}

impl LeaseClock {
    /// A clock that runs from `clock_ms` on.
    pub fn new(term: u64, clock_ms: u64, started: Instant) -> Self {
        LeaseClock {
            term,
            clock_ms,
            counted: Duration::ZERO,
            started,
            until: None,
            next_refund: Duration::ZERO,
        }
    }

    fn counted_at(&self, now: Instant) -> Duration {
        self.counted + (self.until.map_or(now, |until| until.min(now)).max(self.started) - self.started)
    }

    /// The clock in milliseconds at `now`.
    pub fn at(&self, now: Instant) -> u64 {
        self.clock_ms.saturating_add(u64::try_from(self.counted_at(now).as_millis()).unwrap_or(u64::MAX))
    }

    /// The time at which the clock reaches `clock_ms` unless it stops, not before `started`.
    pub fn when(&self, clock_ms: u64) -> Instant {
        self.started
            + Duration::from_millis(clock_ms.saturating_sub(self.clock_ms)).saturating_sub(self.counted)
    }

    /// Lets the clock run from `now` until `until`, or without an end.
    pub fn run_until(&mut self, now: Instant, until: Option<Instant>) {
        mutant!(OutageCounts => return);
        let before = self.at(now);
        if let Some(stopped) = self.until.filter(|stopped| *stopped < now) {
            (self.counted, self.started) = (self.counted_at(now), self.started.max(now));
            if now - stopped > UNNOTICED && self.counted >= self.next_refund {
                sometimes!("the lease clock continues after an outage");
                (self.started, self.next_refund) = (now + UNNOTICED, self.counted + UNNOTICED);
            }
        }
        self.until = until.map(|until| until.max(now));
        assert_eq!(self.at(now), before, "the lease clock never jumps");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_runs_from_its_start() {
        let started = Instant(0) + Duration::from_secs(5);
        let clock = LeaseClock::new(1, 1000, started);
        assert_eq!(clock.at(started + Duration::from_millis(250)), 1250);
        assert_eq!(clock.when(1250), started + Duration::from_millis(250));
        assert_eq!(clock.when(900), started);
    }

    fn at(ms: u64) -> Instant {
        Instant(0) + Duration::from_millis(ms)
    }

    #[test]
    fn an_outage_does_not_count() {
        let mut clock = LeaseClock::new(1, 0, at(0));
        clock.run_until(at(100), Some(at(400)));
        assert_eq!([300, 400, 14_000].map(|ms| clock.at(at(ms))), [300, 400, 400]);
        clock.run_until(at(14_000), None);
        assert_eq!([15_000, 15_100].map(|ms| clock.at(at(ms))), [400, 500]);
        assert_eq!(clock.when(500), at(15_100));
    }

    #[test]
    fn the_clock_advances_between_frequent_outages() {
        let mut clock = LeaseClock::new(1, 0, at(0));
        (0..100).for_each(|round| clock.run_until(at(3000 * round), Some(at(3000 * round + 250))));
        assert_eq!(clock.at(at(300_000)), 80 * 250);
    }
}

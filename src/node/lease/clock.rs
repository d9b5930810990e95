//! The lease clock, as the leader sees it between two ticks.

use std::time::Duration;

use crate::runtime::Instant;

/// The running lease clock of a leader: the replicated clock, continued by the leader's monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LeaseClock {
    /// The term in which this member leads.
    pub term: u64,
    /// The replicated clock at `started`, in milliseconds.
    pub clock_ms: u64,
    /// The time from which the clock runs.
    pub started: Instant,
}

impl LeaseClock {
    /// The clock in milliseconds at `now`.
    pub fn at(&self, now: Instant) -> u64 {
        let elapsed = u64::try_from((now - self.started).as_millis()).unwrap_or(u64::MAX);
        self.clock_ms.saturating_add(elapsed)
    }

    /// The time at which the clock reaches `clock_ms`, not before `started`.
    pub fn when(&self, clock_ms: u64) -> Instant {
        self.started + Duration::from_millis(clock_ms.saturating_sub(self.clock_ms))
    }
}

/// A reading of the leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::node) struct ClockReading {
    /// A member must apply this index before it uses the reading; `None` for an empty log.
    pub index: Option<u64>,
    /// The clock in milliseconds.
    pub clock_ms: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_runs_from_its_start() {
        let started = Instant(0) + Duration::from_secs(5);
        let clock = LeaseClock { term: 1, clock_ms: 1000, started };
        assert_eq!(clock.at(started + Duration::from_millis(250)), 1250);
        assert_eq!(clock.when(1250), started + Duration::from_millis(250));
        assert_eq!(clock.when(900), started);
    }
}

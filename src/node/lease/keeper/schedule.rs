//! When the keeper acts next.
//!
//! A tick is due:
//! - within [`SOON`] of a grant, and when a lease expires, is returned, or must be moved in the list of deadlines;
//! - while any lease has a deadline: every [`BUSY`] while other entries are logged, every [`IDLE`] otherwise. A new
//!   leader loses the time since the last tick, which lengthens leases. v2 keys with a TTL count as leases here.
//!
//! While all leases are delegated, a quorum round takes the place of the regular tick. It shows that clients can renew.

use std::time::Duration;

use super::clock::LeaseClock;
use super::delegated::Delegated;
use crate::runtime::Instant;
use crate::state::View;
use crate::state::v2::Timer;

const BUSY: Duration = Duration::from_millis(250);
const IDLE: Duration = Duration::from_millis(750);
/// Minimum time between ticks that settle grants, or end or move leases.
const SOON: Duration = Duration::from_millis(100);
/// Pause after a failed proposal or read.
pub(super) const RETRY: Duration = Duration::from_millis(10);
/// Time by which a step or a wait may be late before the clock stops.
pub(super) const LATE: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Tick,
    Round,
}

pub(super) struct Schedule {
    pub clock: LeaseClock,
    began: Instant,
    /// Time of the last step.
    last: Option<Instant>,
    /// Whether it has no response.
    is_unanswered: bool,
    /// Whether it was a tick that had no space for all leases.
    pub has_more: bool,
    /// The clock of the last tick that has a response.
    pub ticked_ms: u64,
    /// A committed index from which on the published state has that tick.
    pub committed: Option<u64>,
    /// The time at which a tick that may end a lease was due, until that tick has a response.
    pub expiry_due: Option<Instant>,
    /// The times that the last two steps of each kind have taken.
    times: [[Duration; 2]; 2],
}

/// The next step, if there are no keep-alives.
#[derive(Clone, Copy)]
pub(super) struct Next {
    pub step: Step,
    /// The time at which it is due, by the current leases.
    pub due: Instant,
    /// The time at which the schedule must be computed again. At most `due`.
    pub check: Instant,
}

impl Schedule {
    pub fn new(clock: LeaseClock, began: Instant) -> Self {
        Schedule {
            clock,
            began,
            last: None,
            is_unanswered: false,
            has_more: false,
            ticked_ms: clock.clock_ms,
            committed: None,
            expiry_due: None,
            times: Default::default(),
        }
    }

    pub fn begin(&mut self, step: Step, now: Instant) {
        self.run_clock(now, Some(now + self.limit(step)));
        (self.last, self.is_unanswered) = (Some(now), true);
    }

    pub fn answered(&mut self, step: Step, now: Instant) {
        let began = self.last.filter(|_| self.is_unanswered).expect("a step begins before it is answered");
        self.is_unanswered = false;
        self.times[step as usize] = [self.times[step as usize][1], now - began];
    }

    /// Lets the clock run until `until`, unless the last step has failed: only a response shows that an outage is over.
    pub fn run_clock(&mut self, now: Instant, until: Option<Instant>) {
        if !self.is_unanswered {
            self.clock.run_until(now, until);
        }
    }

    /// The time after which a step without a response means an outage. A cluster whose disks or links are always slow
    /// does renew leases, so they must expire in time there.
    fn limit(&self, step: Step) -> Duration {
        LATE + 2 * self.usual(step)
    }

    /// What the usual times of a tick and a round do not explain of `lateness`.
    pub fn unusual_part(&self, lateness: Duration) -> Duration {
        lateness.saturating_sub(self.usual(Step::Tick) + self.usual(Step::Round))
    }

    fn usual(&self, step: Step) -> Duration {
        let [older, old] = self.times[step as usize];
        older.min(old)
    }

    /// `None` without leases.
    pub fn next(
        &self,
        view: &View,
        delegated: &Delegated,
        applied: Option<u64>,
        now: Instant,
    ) -> Option<Next> {
        let (leases, has_timers) = (view.leases(), view.v2().first_timer().is_some());
        let last = self.last.unwrap_or(now);
        if applied < self.committed {
            // A preview may have answered the last tick, so that `leases` has deadlines that are dealt with.
            return Some(Next { step: Step::Tick, due: last + BUSY, check: (last + BUSY).min(now + RETRY) });
        }
        if leases.is_empty() && !has_timers {
            return None;
        }
        if self.last.is_none() || self.has_more {
            return Some(Next { step: Step::Tick, due: now, check: now });
        }
        let is_urgent = has_unsettled(view) || delegated.returning().len() > 0;
        let is_all_delegated =
            self.committed.is_some() && leases.next_check().is_none() && !mutant!(RenewalsWaitForLog);
        let step = if is_all_delegated && !has_timers && !is_urgent { Step::Round } else { Step::Tick };
        let interval = if applied != self.committed && step == Step::Tick { BUSY } else { IDLE };
        // Half of even a short term counts, so that frequent elections keep no lease alive.
        let interval = interval.min(SOON.max(last - self.began));
        mutant!(NoIdleTicks => let interval = Duration::from_secs(3600));
        let mut due = last + if is_urgent || self.is_unanswered { SOON } else { interval };
        match leases.next_check().into_iter().chain(view.v2().next_deadline()).min() {
            Some(at) if at <= leases.clock() => due = now,
            Some(at) => due = due.min(self.clock.when(at).max(last + SOON)),
            None => {}
        }
        assert!(
            due <= now.max(last + IDLE) || mutant!(NoIdleTicks),
            "while leases exist, a step is due within the idle interval"
        );
        let retirement = delegated.next_check().map(|at| self.clock.when(at).max(now + RETRY));
        Some(Next { step, due, check: retirement.unwrap_or(due).min(due).min(now + BUSY) })
    }
}

/// Whether a TTL waits for the tick that starts it.
pub fn has_unsettled(view: &View) -> bool {
    view.leases().has_pending()
        || matches!(view.v2().first_timer(), Some(Timer::Imported | Timer::Pending { .. }))
}

//! The keeper's work in one term: ticks, quorum rounds and the waits between them.

use std::collections::VecDeque;
use std::time::Duration;

use super::clock::{LeaseClock, UNNOTICED};
use super::delegated::Delegated;
use super::schedule::{LATE, Next, RETRY, Schedule, Step, has_unsettled};
use super::{Action, Job, KeepAlive, Surroundings};
use crate::runtime::Instant;
use crate::state::lease::Lease;
use crate::state::v2::Timer;
use crate::store::codec::peer::Refusal;
use crate::types::limits::{DELEGATION_LEVEL, MAX_TICK_RENEWALS};
use crate::types::{LeaseId, LeaseTick};

const APPLY_POLL: Duration = Duration::from_millis(20);

pub(super) struct Term<W> {
    pub delegated: Delegated,
    /// Keep-alives for the next ticks.
    pub waiting: VecDeque<KeepAlive<W>>,
    schedule: Schedule,
    work: Work<W>,
    /// A step can be due since long before this, when what makes it urgent has only just happened.
    meant_to_wake: Instant,
}

enum Work<W> {
    /// Until `check`, a keep-alive that needs a tick, or a grant.
    Idle {
        check: Option<Instant>,
        awaits_grant: bool,
    },
    StartingImported,
    Round,
    /// The round before a tick that may end a lease, and has been due since then.
    ExpiryRound {
        due: Instant,
    },
    /// That round has ended late, and the tick waits for keep-alives, unless a `check` shows that nothing is due.
    Lenient {
        until: Instant,
        check: Instant,
    },
    Tick(Proposed<W>),
    Failed {
        retry_at: Instant,
    },
}

/// A tick in flight.
struct Proposed<W> {
    clock_ms: u64,
    /// The leases that it delegates: those of `keep_alives`, and then new ones.
    leases: Vec<LeaseId>,
    keep_alives: Vec<KeepAlive<W>>,
}

impl<W> Work<W> {
    /// Stands in while a step chooses the next work.
    const NONE: Self = Work::Idle { check: None, awaits_grant: true };
}

impl<W> Term<W> {
    pub fn begin(
        at: Surroundings<'_>,
        clock: LeaseClock,
        waiting: VecDeque<KeepAlive<W>>,
        out: &mut Vec<Action<W>>,
    ) -> Self {
        let (delegated, schedule) = (Delegated::default(), Schedule::new(clock, at.now));
        let mut term = Term { delegated, waiting, schedule, work: Work::NONE, meant_to_wake: at.now };
        term.work = term.resume(at, out);
        term
    }

    /// Refuses the keep-alives of the tick in flight. Returns those that wait.
    pub fn end(self, out: &mut Vec<Action<W>>) -> VecDeque<KeepAlive<W>> {
        if let Work::Tick(tick) = self.work {
            tick.refuse(Refusal::NotLeader, out);
        }
        self.waiting
    }

    pub fn clock(&self) -> LeaseClock {
        self.schedule.clock
    }

    pub fn next_timer(&self) -> Option<Instant> {
        match self.work {
            Work::Idle { check, .. } => check,
            Work::Lenient { check: at, .. } | Work::Failed { retry_at: at } => Some(at),
            Work::StartingImported | Work::Round | Work::ExpiryRound { .. } | Work::Tick(_) => None,
        }
    }

    pub fn awaits_grant(&self) -> bool {
        matches!(self.work, Work::Idle { awaits_grant: true, .. })
    }

    /// False if the lease has a deadline, or may get one from a tick in flight.
    ///
    /// An ID can be granted again, and a preview can answer ticks that the published state lacks. So if `lease` differs
    /// from the one that was delegated, either may have ended, and only another tick can tell.
    pub fn renew_in_memory(&mut self, now: Instant, id: LeaseId, lease: &Lease) -> bool {
        let is_ours = self.delegated.active_ttl(id).map_or(lease.is_pending(), |ttl| ttl == lease.ttl())
            && !mutant!(RenewalsWaitForLog);
        if is_ours {
            self.delegated.renew(id, lease.ttl(), self.schedule.clock.at(now), true);
        }
        is_ours
    }

    /// Ends an idle wait. After any other work the keeper looks around anyway.
    pub fn wake(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) {
        if let Work::Idle { check, .. } = self.work {
            self.meant_to_wake = check.map_or(at.now, |check| check.min(at.now));
            self.work = self.resume(at, out);
        }
    }

    pub fn on_timer(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) {
        match self.work {
            Work::Idle { .. } => self.wake(at, out),
            Work::Lenient { until, .. } => self.work = self.tick_leniently(at, until, out),
            Work::Failed { .. } => self.work = self.resume(at, out),
            _ => unreachable!("no timer runs beside a job"),
        }
    }

    pub fn on_done(
        &mut self,
        at: Surroundings<'_>,
        outcome: Result<Vec<i64>, Refusal>,
        out: &mut Vec<Action<W>>,
    ) {
        let failed = Work::Failed { retry_at: at.now + RETRY };
        self.work = match (std::mem::replace(&mut self.work, Work::NONE), outcome) {
            // If it has failed, it is repeated after the next step or wait.
            (Work::StartingImported, _) => self.choose(at, out),
            (Work::Round | Work::ExpiryRound { .. }, Err(_)) => failed,
            (Work::Round, Ok(_)) => {
                self.schedule.answered(Step::Round, at.now);
                self.resume(at, out)
            }
            (Work::ExpiryRound { due }, Ok(_)) => {
                self.schedule.answered(Step::Round, at.now);
                self.after_expiry_round(at, due, out)
            }
            (Work::Tick(tick), Err(refusal)) => {
                tick.refuse(refusal, out);
                failed
            }
            (Work::Tick(tick), Ok(ttls)) => {
                self.ticked(at, tick, &ttls, out);
                self.resume(at, out)
            }
            (Work::Idle { .. } | Work::Lenient { .. } | Work::Failed { .. }, _) => {
                unreachable!("only a job that was started ends")
            }
        };
    }

    fn resume(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) -> Work<W> {
        if at.view.v2().first_timer() == Some(Timer::Imported) {
            out.push(Action::Start(Job::StartImported));
            return Work::StartingImported;
        }
        self.choose(at, out)
    }

    /// Brings the delegated leases up to date with the state and the clock, and begins what is due.
    fn choose(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) -> Work<W> {
        assert!(at.view.level() >= DELEGATION_LEVEL, "the state machine version never falls within a term");
        let now = at.now;
        if self.has_all_ticks(at) {
            self.delegated.retire(at.view.leases(), self.schedule.clock.at(now));
            // A client may write a key between its grant and its first keep-alive.
            self.delegated.delay_ms = 2 * at.fixed_delay.as_millis() as u64;
        }
        let next = self.schedule.next(at.view, &self.delegated, at.applied, now);
        let step = match next {
            _ if !self.waiting.is_empty() => Step::Tick,
            Some(next) if next.due <= now => next.step,
            _ => return self.idle(at, next),
        };
        let (job, work) = match step {
            Step::Round => (Job::Round, Work::Round),
            Step::Tick if self.may_expire(at) && !mutant!(ExpiryWithoutRound) => {
                let due = next.map_or(now, |next| next.due.max(self.meant_to_wake).min(now));
                (Job::ExpiryRound, Work::ExpiryRound { due: *self.schedule.expiry_due.get_or_insert(due) })
            }
            Step::Tick => return self.tick(at, out),
        };
        self.schedule.begin(Step::Round, now);
        out.push(Action::Start(job));
        work
    }

    fn idle(&mut self, at: Surroundings<'_>, next: Option<Next>) -> Work<W> {
        assert!(next.is_none_or(|next| next.check <= next.due), "the keeper wakes in time for its next step");
        let check = next.map(|next| next.check);
        self.schedule.run_clock(at.now, check.map(|check| check + LATE));
        Work::Idle { check, awaits_grant: !has_unsettled(at.view) }
    }

    /// False while a preview may have answered a tick that the published state lacks.
    fn has_all_ticks(&self, at: Surroundings<'_>) -> bool {
        at.applied >= self.schedule.committed
    }

    /// False if a tick that is proposed now certainly ends neither a lease nor a v2 key.
    fn may_expire(&self, at: Surroundings<'_>) -> bool {
        // A tick that only a preview has applied may have given a lease its deadline.
        if !self.has_all_ticks(at) {
            return true;
        }
        let (term, clock_ms) = (self.schedule.clock.term, self.schedule.clock.at(at.now));
        let mut tick = LeaseTick { term, clock_ms, renewed: Vec::new() };
        tick.delegate(self.delegated.returning());
        at.view.may_expire(&tick) || at.view.v2().next_deadline().is_some_and(|deadline| deadline <= clock_ms)
    }

    fn after_expiry_round(
        &mut self,
        at: Surroundings<'_>,
        due: Instant,
        out: &mut Vec<Action<W>>,
    ) -> Work<W> {
        // Whatever has held up the keeper may have held up a timely keep-alive too.
        let delay = self.schedule.unusual_part(at.now - due).min(UNNOTICED);
        if delay < Duration::from_millis(1) {
            return self.tick(at, out);
        }
        sometimes!("a due lease waits for keep-alives after an outage", delay > LATE);
        self.schedule.run_clock(at.now, Some(at.now + delay + LATE));
        self.tick_leniently(at, at.now + delay, out)
    }

    fn tick_leniently(&mut self, at: Surroundings<'_>, until: Instant, out: &mut Vec<Action<W>>) -> Work<W> {
        if at.now >= until || !self.may_expire(at) {
            return self.tick(at, out);
        }
        // Keep-alives that need a tick wait too, so look again once apply has caught up with a preview.
        let check = if self.has_all_ticks(at) { until } else { until.min(at.now + APPLY_POLL) };
        Work::Lenient { until, check }
    }

    /// Proposes a tick that delegates new leases and those with a waiting keep-alive, and returns idle ones.
    fn tick(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) -> Work<W> {
        self.schedule.begin(Step::Tick, at.now);
        let (limit, clock_ms) = (knob!(MAX_TICK_RENEWALS, 2), self.schedule.clock.at(at.now));
        assert!(clock_ms >= self.schedule.ticked_ms, "ticks never turn the clock back");
        let keep_alives: Vec<_> = self.waiting.drain(..limit.min(self.waiting.len())).collect();
        let mut leases: Vec<LeaseId> = keep_alives.iter().map(|it| it.lease).collect();
        mutant!(NewLeaderRenewsAll if self.schedule.committed.is_none() =>
            leases.extend(at.view.leases().iter().map(|(id, _)| id)));
        let space = if self.has_all_ticks(at) { limit.saturating_sub(leases.len()) } else { 0 };
        for id in at.view.leases().pending().take(space) {
            // Its keep-alives need not wait for this tick, because it has no deadline before or after.
            let ttl = at.view.leases().get(id).expect("a pending lease exists").ttl();
            self.delegated.renew(id, ttl, clock_ms, false);
            leases.push(id);
        }
        let most = leases.len().max(self.delegated.returning().len());
        assert!(
            most <= MAX_TICK_RENEWALS || mutant!(NewLeaderRenewsAll),
            "a tick delegates and returns no more leases than its limit"
        );
        self.schedule.has_more = most >= limit;
        let mut tick = LeaseTick { term: self.schedule.clock.term, clock_ms, renewed: leases.clone() };
        tick.delegate(self.delegated.returning());
        out.push(Action::Start(Job::Tick(tick)));
        Work::Tick(Proposed { clock_ms, leases, keep_alives })
    }

    fn ticked(&mut self, at: Surroundings<'_>, tick: Proposed<W>, ttls: &[i64], out: &mut Vec<Action<W>>) {
        let Proposed { clock_ms, leases, keep_alives } = tick;
        assert_eq!(ttls.len(), leases.len(), "a tick reports on each lease that it delegates");
        let schedule = &mut self.schedule;
        schedule.answered(Step::Tick, at.now);
        schedule.expiry_due = None;
        // A preview may have answered the tick. The commit index is only the fallback, because under load apply may
        // never catch up with it between two ticks.
        let is_first_there = std::mem::replace(&mut schedule.ticked_ms, clock_ms) < clock_ms;
        let is_published = is_first_there && at.view.leases().clock() >= clock_ms;
        schedule.committed = if is_published { at.applied } else { at.committed };
        self.delegated.returned();
        // A client counts the TTL from the response, however long the commit has taken.
        let now_ms = schedule.clock.at(at.now);
        for (place, (id, ttl)) in leases.into_iter().zip(ttls).enumerate().filter(|(_, (_, ttl))| **ttl > 0) {
            let is_keep_alive = place < keep_alives.len();
            self.delegated.renew(id, *ttl, if is_keep_alive { now_ms } else { clock_ms }, is_keep_alive);
        }
        out.extend(keep_alives.into_iter().zip(ttls).map(|(it, ttl)| Action::Answer(it, Ok(*ttl))));
    }
}

impl<W> Proposed<W> {
    fn refuse(self, refusal: Refusal, out: &mut Vec<Action<W>>) {
        sometimes!("a leader loses its term with keep-alives in a tick", !self.keep_alives.is_empty());
        out.extend(self.keep_alives.into_iter().map(|it| Action::Answer(it, Err(refusal))));
    }
}

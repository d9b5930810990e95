//! The lease keeper: while this member leads, it moves the replicated lease clock by ticks.
//!
//! A tick is a log entry with the leader's clock. It delegates new leases and those with a waiting keep-alive to the
//! leader, returns those whose renewals have ceased, and ends expired ones. Before state machine version 4 it starts and
//! renews leases instead. One tick is in flight at a time, and `schedule` says when the next is due.
//!
//! A new leader first applies all entries committed before its term, then continues the clock from the last
//! tick. The clock stands still while there is no leader, so no lease is shortened. It also stops when a tick takes much
//! longer than the last ones, or the keeper wakes late. No lease expires before a quorum round after its deadline.
//!
//! No revoke is proposed for an expired lease (etcd bug #10686), and a deposed leader's ticks are rejected (etcd bug
//! #15247). The mutants `renewal-loses-timer` and `deposed-leader-ticks` reproduce those symptoms by other means.

use std::convert::Infallible;
use std::time::Duration;

use super::super::api::RequestContext;
use super::super::handles::{Proposer, Reader};
use super::clock::{LeaseClock, UNNOTICED};
use super::delegated::Delegated;
use super::leader::{KeepAlives, Lessor, has_unsettled};
use super::schedule::{LATE, Next, RETRY, Schedule, Step};
use crate::raft::Consensus;
use crate::runtime::channel::batch_queue::respond_to_all;
use crate::runtime::{Either, Instant, Runtime, lock, select};
use crate::state::v2::{self, Timer};
use crate::store::codec::peer::Refusal;
use crate::types::limits::{DELEGATION_LEVEL, MAX_TICK_RENEWALS};
use crate::types::{Command, Error, LeaseId, LeaseTick, Response};

/// What the keeper knows of one term.
struct Term {
    schedule: Schedule,
    /// Set by a downgrade. The entry that lowers the version may be in the log even after the downgrade is canceled, so
    /// delegation resumes only after a tick that has followed it.
    needs_plain_tick: bool,
}

/// The lease keeper of one member.
pub(super) struct Keeper<'a, R: Runtime> {
    pub lessor: &'a Lessor,
    /// Tells whether the member leads.
    pub consensus: &'a Consensus<R>,
    pub state: Reader<'a, R>,
    pub log: Proposer<'a, R>,
}

impl<R: Runtime> Keeper<'_, R> {
    /// Keeps leases whenever this member leads.
    pub(super) async fn run(&self) -> Infallible {
        let leadership = self.consensus.leadership();
        loop {
            let term = self.wait_to_lead().await;
            let deposed = async {
                mutant!(DeposedLeaderTicks => std::future::pending::<()>().await);
                leadership.deposed(term).await;
            };
            select(deposed, self.run_as_leader(term)).await;
            *lock(&self.lessor.delegated) = None;
            if !mutant!(ClockRunsOn) {
                self.lessor.set_clock(None);
            }
        }
    }

    /// Waits until this member leads, and refuses keep-alives meanwhile. Returns the term.
    async fn wait_to_lead(&self) -> u64 {
        let queues = self.lessor;
        let refusing = async {
            loop {
                respond_to_all(queues.for_tick.take(usize::MAX).await, &Err(Refusal::NotLeader));
            }
        };
        let elected: Either<u64, Infallible> = select(self.consensus.leadership().elected(), refusing).await;
        match elected {
            Either::First(term) => term,
            Either::Second(never) => match never {},
        }
    }

    /// Proposes ticks. The caller drops this future when this member does not lead `term` any more.
    async fn run_as_leader(&self, term: u64) -> Infallible {
        assert!(lock(&self.lessor.delegated).is_none(), "no delegation outlives its term");
        assert!(self.lessor.clock().is_none() || mutant!(ClockRunsOn), "no lease clock outlives its term");
        let mut term = Term {
            schedule: Schedule::new(self.continue_clock(term).await, R::now()),
            needs_plain_tick: false,
        };
        self.lessor.set_clock(Some(term.schedule.clock));
        // A step can be due since long before this, when what makes it urgent has only just happened.
        let mut meant_to_wake = R::now();
        loop {
            self.start_imported().await;
            let now = R::now();
            let (next, schedule) = (self.look(&mut term, now), &mut term.schedule);
            let step = match next {
                _ if !self.lessor.for_tick.is_empty() => Step::Tick,
                Some(next) if next.due <= now => next.step,
                _ => {
                    self.run_clock(schedule, next.map(|next| next.check + LATE));
                    // Without leases the wait has no end, and a view keeps compacted records in memory.
                    let has_unsettled = next.is_some() && has_unsettled(&self.state.view());
                    assert!(
                        next.is_none_or(|next| next.check <= next.due),
                        "the keeper wakes in time for its next step"
                    );
                    self.wait(next.map(|next| next.check), has_unsettled).await;
                    meant_to_wake = next.map_or(R::now(), |next| next.check.min(R::now()));
                    continue;
                }
            };
            if step == Step::Tick && self.may_expire(schedule) && !mutant!(ExpiryWithoutRound) {
                let due = next.map_or(now, |next| next.due.max(meant_to_wake).min(now));
                let due = *schedule.expiry_due.get_or_insert(due);
                let has_quorum = self.take_step(&mut term, Step::Round).await;
                #[cfg(mutants)]
                R::observe(crate::runtime::Observation::ExpiryRoundEnded {
                    took_ms: (R::now() - now).as_millis() as u64,
                });
                if !has_quorum {
                    continue;
                }
                // Whatever has held up the keeper may have held up a timely keep-alive too.
                let delay = term.schedule.unusual_part(R::now() - due).min(UNNOTICED);
                if delay >= Duration::from_millis(1) {
                    sometimes!("a due lease waits for keep-alives after an outage", delay > LATE);
                    self.run_clock(&mut term.schedule, Some(R::now() + delay + LATE));
                    R::sleep(delay).await;
                }
            }
            if self.take_step(&mut term, step).await && step == Step::Tick {
                term.schedule.expiry_due = None;
            }
        }
    }

    /// Returns whether the step has succeeded.
    async fn take_step(&self, term: &mut Term, step: Step) -> bool {
        let (now, schedule) = (R::now(), &mut term.schedule);
        self.run_clock(schedule, Some(now + schedule.limit(step)));
        (schedule.last, schedule.is_unanswered) = (Some(now), true);
        let is_answered = match step {
            Step::Tick => {
                self.tick(term, self.lessor.for_tick.take_queued(knob!(MAX_TICK_RENEWALS, 2))).await
            }
            Step::Round => self.consensus.read_index_here().await.is_ok(),
        };
        match is_answered {
            true => term.schedule.answered(step, R::now() - now),
            false => R::sleep(RETRY).await,
        }
        is_answered
    }

    /// False if a tick that is proposed now certainly ends neither a lease nor a v2 key.
    fn may_expire(&self, schedule: &Schedule) -> bool {
        // The clock may reach its next millisecond before the tick reads it.
        let (term, clock_ms) = (schedule.clock.term, schedule.clock.at(R::now()) + 1);
        let mut tick = LeaseTick { term, clock_ms, renewed: Vec::new() };
        let (delegated, view) = (lock(&self.lessor.delegated), self.state.view());
        delegated.iter().for_each(|delegated| tick.delegate(delegated.returning()));
        view.may_expire(&tick) || view.v2().next_deadline().is_some_and(|deadline| deadline <= clock_ms)
    }

    /// Brings the delegated leases up to date with the state and the clock. Returns the next step.
    fn look(&self, term: &mut Term, now: Instant) -> Option<Next> {
        let applied = self.consensus.status().applied_index;
        let (mut delegated, view) = (lock(&self.lessor.delegated), self.state.view());
        term.needs_plain_tick |= view.downgrade().is_some();
        let is_deposed = view.leases().term() > term.schedule.clock.term;
        if is_deposed
            || term.needs_plain_tick
            || view.level() < DELEGATION_LEVEL
            || mutant!(RenewalsWaitForLog)
        {
            *delegated = None;
        } else if applied >= term.schedule.committed {
            let delegated = delegated.get_or_insert_with(Delegated::default);
            delegated.retire(view.leases(), term.schedule.clock.at(now));
            // A client may write a key between its grant and its first keep-alive.
            delegated.delay_ms = 2 * self.consensus.fixed_delay().as_millis() as u64;
        }
        term.schedule.next(&view, delegated.as_ref(), applied, now)
    }

    /// Proposes a tick, and answers its keep-alives. False if it has failed.
    async fn tick(&self, term: &mut Term, keep_alives: KeepAlives) -> bool {
        let schedule = &mut term.schedule;
        let renewed: Vec<LeaseId> = keep_alives.iter().map(|queued| queued.request).collect();
        assert!(!renewed.contains(&0), "a keep-alive for lease 0 never reaches a tick");
        mutant!(NewLeaderRenewsAll =>
            let renewed = super::super::mutants::renew_all(&self.state.view(), renewed, schedule.committed));
        let clock_ms = schedule.clock.at(R::now());
        assert!(clock_ms >= schedule.ticked_ms, "ticks never turn the clock back");
        let mut tick = LeaseTick { term: schedule.clock.term, clock_ms, renewed };
        self.delegate(&mut tick, schedule);
        let ids = tick.renewed.clone();
        assert!(
            !term.needs_plain_tick || tick.delegation(DELEGATION_LEVEL).is_none(),
            "the first tick after a downgrade delegates nothing"
        );
        let ttls = match self.log.propose_as_leader(Command::LeaseTick(tick)).await.and_then(|it| it.response)
        {
            Ok(Response::LeaseTick(response)) => response.ttls,
            failed => {
                sometimes!("a leader loses its term with keep-alives in a tick", !keep_alives.is_empty());
                let is_stopped = matches!(failed, Err(Error::Stopped));
                respond_to_all(
                    keep_alives,
                    &Err(if is_stopped { Refusal::Stopped } else { Refusal::NotLeader }),
                );
                return false;
            }
        };
        self.note_tick(schedule, clock_ms);
        term.needs_plain_tick = false;
        if let Some(delegated) = &mut *lock(&self.lessor.delegated) {
            delegated.returned();
            // A client counts the TTL from the response, however long the commit has taken.
            let now_ms = schedule.clock.at(R::now());
            for (at, (id, ttl)) in ids.into_iter().zip(&ttls).enumerate().filter(|(_, (_, ttl))| **ttl > 0) {
                let is_keep_alive = at < keep_alives.len();
                delegated.renew(id, *ttl, if is_keep_alive { now_ms } else { clock_ms }, is_keep_alive);
            }
        }
        keep_alives.into_iter().zip(ttls).for_each(|(queued, ttl)| self.lessor.acknowledge::<R>(queued, ttl));
        true
    }

    /// Notes from which index on the published state has the tick to `clock_ms`, which a preview may have answered. The
    /// commit index is only the fallback, because under load apply may never catch up with it between two ticks.
    fn note_tick(&self, schedule: &mut Schedule, clock_ms: u64) {
        let is_first_there = std::mem::replace(&mut schedule.ticked_ms, clock_ms) < clock_ms;
        schedule.committed = match is_first_there && self.state.view().leases().clock() >= clock_ms {
            true => self.consensus.status().applied_index,
            false => self.consensus.committed_index(),
        };
    }

    /// Makes `tick` a delegating one, if the cluster knows those.
    fn delegate(&self, tick: &mut LeaseTick, schedule: &mut Schedule) {
        let is_current = self.consensus.status().applied_index >= schedule.committed;
        let (mut delegated, view) = (lock(&self.lessor.delegated), self.state.view());
        schedule.has_more = false;
        let Some(delegated) = &mut *delegated else { return };
        let space =
            if is_current { knob!(MAX_TICK_RENEWALS, 2).saturating_sub(tick.renewed.len()) } else { 0 };
        for id in view.leases().pending().take(space) {
            // Its keep-alives need not wait for this tick, because it has no deadline before or after.
            delegated.renew(
                id,
                view.leases().get(id).expect("a pending lease exists").ttl(),
                tick.clock_ms,
                false,
            );
            tick.renewed.push(id);
        }
        schedule.has_more =
            tick.renewed.len().max(delegated.returning().len()) >= knob!(MAX_TICK_RENEWALS, 2);
        assert!(
            tick.renewed.len() <= MAX_TICK_RENEWALS || mutant!(NewLeaderRenewsAll),
            "a tick delegates no more leases than its limit"
        );
        assert!(
            delegated.returning().len() <= MAX_TICK_RENEWALS,
            "a tick returns no more leases than its limit"
        );
        tick.delegate(delegated.returning());
    }

    /// Lets the clock run until `until`, unless the last step has failed: only a response shows that an outage is over.
    fn run_clock(&self, schedule: &mut Schedule, until: Option<Instant>) {
        if !schedule.is_unanswered {
            schedule.clock.run_until(R::now(), until);
            self.lessor.set_clock(Some(schedule.clock));
        }
    }

    /// Tells v2 keys that were imported with a time of day how long they have left.
    async fn start_imported(&self) {
        if self.state.view().v2().first_timer() == Some(Timer::Imported) {
            let now_ns = i64::try_from(R::wall_time().0).unwrap_or(0);
            // The next round repeats it.
            let _ = self.log.propose_v2_as_leader(v2::Command::StartImported { now_ns }).await;
        }
    }

    /// The clock of a new leader. It continues from the last tick of earlier terms.
    async fn continue_clock(&self, term: u64) -> LeaseClock {
        loop {
            if let Ok(view) = self.state.barrier(RequestContext::default()).await {
                mutant!(ClockRunsOn => if let Some(old) = self.lessor.clock() {
                    return LeaseClock::new(term, old.clock_ms, old.when(0));
                });
                return LeaseClock::new(term, view.leases().clock(), R::now());
            }
            R::sleep(RETRY).await;
        }
    }

    /// Waits for a keep-alive, for a grant unless one is unsettled already, or until `check`.
    async fn wait(&self, check: Option<Instant>, has_unsettled: bool) {
        let granted = async {
            match has_unsettled {
                true => std::future::pending().await,
                false => self.lessor.granted.notified().await,
            }
        };
        let time = async {
            match check {
                Some(check) => R::sleep_until(check).await,
                None => std::future::pending().await,
            }
        };
        select(self.lessor.for_tick.wait_for(1), select(granted, time)).await;
    }
}

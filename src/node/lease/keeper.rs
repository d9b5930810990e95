//! The lease keeper: while this member leads, it moves the replicated lease clock by ticks.
//!
//! A tick is a log entry with the leader's clock and the keep-alives queued since the last tick. Applying
//! it settles new grants, renews leases, and ends expired ones. One tick is in flight at a time. Ticks are
//! proposed:
//! - for queued keep-alives: once half of the expected number is queued, at the latest after [`GATHER`]. The
//!   expected number is the renewals of the last tick plus the keep-alives queued when it was applied. The response
//!   follows when the tick is committed, so acknowledged renewals are durable;
//! - within [`SOON`] of a grant, and when a lease expires or must be moved in the list of deadlines;
//! - every [`BUSY`] while other entries are logged, every [`IDLE`] otherwise. A new leader loses the time
//!   since the last tick, which lengthens leases;
//! - never without leases. v2 keys with a TTL count as leases here.
//!
//! A new leader first applies all entries committed before its term, then continues the clock from the last
//! tick. The clock stands still while there is no leader, so no lease is shortened. It also stops when a tick takes much
//! longer than the last ones, or the keeper wakes late.
//!
//! No revoke is proposed for an expired lease (etcd bug #10686), and a deposed leader's ticks are rejected (etcd bug
//! #15247). The mutants `renewal-loses-timer` and `deposed-leader-ticks` reproduce those symptoms by other means.

use std::convert::Infallible;
use std::time::Duration;

use super::super::api::RequestContext;
use super::super::handles::{Proposer, Reader};
use super::clock::LeaseClock;
use super::leader::{KeepAlives, Lessor, has_unsettled, respond};
use crate::codec::peer::Refusal;
use crate::raft::Consensus;
use crate::runtime::channel::batch_queue::respond_to_all;
use crate::runtime::{Either, Instant, Runtime, select};
use crate::state::View;
use crate::types::limits::MAX_TICK_RENEWALS;
use crate::types::{Command, Error, LeaseId, LeaseTick, Response};
use crate::v2::{self, Timer};

/// Interval of ticks while other entries are logged.
const BUSY: Duration = Duration::from_millis(250);
/// Interval of ticks while no other entries are logged.
const IDLE: Duration = Duration::from_millis(750);
/// Minimum time between ticks that settle grants, or end or move leases.
const SOON: Duration = Duration::from_millis(100);
/// Maximum time that a keep-alive waits for others to share its tick.
const GATHER: Duration = Duration::from_millis(2);
/// Pause after a failed proposal or read.
const RETRY: Duration = Duration::from_millis(10);
/// Time by which a tick or a wait may be late before the clock stops.
const LATE: Duration = Duration::from_millis(250);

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
                queues.keep_alives.wait_for(1).await;
                respond_to_all(queues.take_keep_alives(), &Err(Refusal::NotLeader));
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
        let (consensus, queues) = (self.consensus, self.lessor);
        let mut schedule = Schedule::new(self.continue_clock(term).await);
        let mut expected = 1;
        queues.set_clock(Some(schedule.clock));
        #[cfg(mutants)]
        let wall_start = R::wall_time();
        loop {
            self.start_imported().await;
            let keep_alives = self.gather(expected).await;
            let (now, view, applied) = (R::now(), self.state.view(), consensus.status().applied_index);
            let next = schedule.next(&view, applied, now);
            let is_due = next.is_some_and(|next| next.due <= now);
            let has_unsettled = has_unsettled(&view);
            // Without leases the wait has no end, and a view keeps compacted records in memory.
            drop(view);
            if keep_alives.is_empty() && !is_due {
                self.run_clock(&mut schedule, next.map(|next| next.check + LATE));
                self.wait(next.map(|next| next.check), has_unsettled).await;
                continue;
            }
            let expected_by = now + schedule.commit_limit();
            self.run_clock(&mut schedule, Some(expected_by));
            (schedule.last, schedule.is_unanswered) = (Some(now), true);
            let renewed: Vec<LeaseId> = keep_alives.iter().map(|queued| queued.request).collect();
            mutant!(NewLeaderRenewsAll =>
                let renewed = super::super::mutants::renew_all(&self.state.view(), renewed, schedule.applied));
            let clock_ms = schedule.clock.at(R::now());
            mutant!(LeaseWallClock =>
                let clock_ms = schedule.clock.clock_ms + super::super::mutants::elapsed_ms::<R>(wall_start));
            let count = renewed.len();
            let tick = LeaseTick { term, clock_ms, renewed };
            match self
                .log
                .propose_as_leader(Command::LeaseTick(tick))
                .await
                .and_then(|applied| applied.response)
            {
                Ok(Response::LeaseTick(response)) => {
                    schedule.answered(clock_ms, R::now() - now);
                    respond(keep_alives, &response.ttls);
                }
                Ok(_) | Err(Error::Stopped) => respond_to_all(keep_alives, &Err(Refusal::Stopped)),
                Err(_) => {
                    sometimes!("a leader loses its term with keep-alives in a tick", !keep_alives.is_empty());
                    respond_to_all(keep_alives, &Err(Refusal::NotLeader));
                    R::sleep(RETRY).await;
                }
            }
            // Clients that renew continuously send the next keep-alive right after the response. The disk works for one
            // half of them while the other half gets its responses.
            expected = (count + queues.keep_alives.len()).div_ceil(2);
            schedule.applied = consensus.status().applied_index;
        }
    }

    /// Lets the clock run until `until`, unless the last tick has failed: only a commit shows that an outage is over.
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

    /// Takes the queued keep-alives, once `expected` are queued or [`GATHER`] has passed. Returns at once if
    /// none is queued.
    async fn gather(&self, expected: usize) -> KeepAlives {
        let queues = self.lessor;
        if !queues.keep_alives.is_empty() {
            let enough = queues.keep_alives.wait_for(expected.min(MAX_TICK_RENEWALS));
            select(enough, R::sleep(GATHER)).await;
        }
        queues.take_keep_alives()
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
        select(self.lessor.keep_alives.wait_for(1), select(granted, time)).await;
    }
}

/// Decides when ticks are due.
struct Schedule {
    clock: LeaseClock,
    /// Time of the last tick.
    last: Option<Instant>,
    /// This member's applied index right after the last tick.
    applied: Option<u64>,
    /// The clock of the last tick that has a response.
    answered_ms: u64,
    /// Whether a later tick has none.
    is_unanswered: bool,
    /// The times that the last two responses have taken.
    commit_times: [Duration; 2],
}

/// The next tick, if there are no keep-alives.
#[derive(Clone, Copy)]
struct NextTick {
    /// The time at which the tick is due, by the current leases.
    due: Instant,
    /// The time at which the schedule must be computed again. At most `due`.
    check: Instant,
}

impl Schedule {
    fn new(clock: LeaseClock) -> Self {
        let commit_times = [Duration::ZERO; 2];
        Schedule { clock, last: None, applied: None, answered_ms: 0, is_unanswered: false, commit_times }
    }

    fn answered(&mut self, clock_ms: u64, commit_time: Duration) {
        (self.answered_ms, self.is_unanswered) = (clock_ms, false);
        self.commit_times = [self.commit_times[1], commit_time];
    }

    /// The time after which a tick without a response means an outage. A cluster whose disks or links are always slow
    /// does renew leases, so they must expire in time there.
    fn commit_limit(&self) -> Duration {
        LATE + 2 * self.commit_times[0].min(self.commit_times[1])
    }

    /// `None` without leases.
    fn next(&self, view: &View, applied: Option<u64>, now: Instant) -> Option<NextTick> {
        let leases = view.leases();
        if leases.is_empty() && view.v2().first_timer().is_none() {
            return None;
        }
        let Some(last) = self.last else { return Some(NextTick { due: now, check: now }) };
        if leases.clock() < self.answered_ms {
            // A preview has answered the last tick, so `leases` has deadlines that are dealt with.
            return Some(NextTick { due: last + BUSY, check: (last + BUSY).min(now + RETRY) });
        }
        let is_busy = applied != self.applied;
        let interval = if is_busy { BUSY } else { IDLE };
        mutant!(NoIdleTicks => let interval = Duration::from_secs(3600));
        let mut due = last + interval;
        if has_unsettled(view) || self.is_unanswered {
            due = due.min(last + SOON);
        }
        match leases.next_check().into_iter().chain(view.v2().next_deadline()).min() {
            Some(at) if at <= leases.clock() => due = now,
            Some(at) => due = due.min(self.clock.when(at).max(last + SOON)),
            None => {}
        }
        Some(NextTick { due, check: due.min(now + BUSY) })
    }
}

//! The lease keeper: while this member leads, it moves the replicated lease clock and renews leases.
//!
//! Deadlines are points on that clock. A *tick* is a log entry with the leader's reading of it, and applying one ends the
//! leases that are due. Expiry thus depends only on the log. No revoke is proposed for an expired lease (etcd bug #10686),
//! and a deposed leader's ticks are rejected (etcd bug #15247).
//!
//! Regular renewals stay out of the log:
//!
//! 1. A tick *delegates* each new lease to the leader. It then has no deadline in the replicated state.
//! 2. The leader renews it in memory, after a quorum round has shown that it still leads.
//! 3. When renewals cease, a tick *returns* the lease, with a deadline counted from its last renewal (`delegated`).
//! 4. A new leader's first tick gives all delegated leases their whole TTL, and ends their delegation. So no acknowledged
//!    renewal is lost, and further elections do not extend a dead client's lease.
//! 5. A keep-alive for a lease with a deadline waits for the tick that delegates it again.
//!
//! Time counts only while clients can renew:
//!
//! - A new leader first applies all entries of earlier terms, and waits for the state machine version that knows
//!   delegation. Then it continues the clock from the last tick, so a change of leader never shortens a lease.
//! - The clock stops when a tick or a round takes much longer than the last ones, or the keeper wakes late (`clock`).
//! - A tick that may end a lease follows a quorum round. If that ends late, the tick waits as long again, up to a second,
//!   for keep-alives that the same outage has held up.
//!
//! The keeper is pure. It has one [`Job`] in flight at a time, and `schedule` says when the next is due.

mod clock;
mod delegated;
mod schedule;
mod term;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use clock::LeaseClock;
use schedule::RETRY;
pub(super) use schedule::has_unsettled;
use term::Term;

use crate::runtime::Instant;
use crate::state::View;
use crate::store::codec::peer::Refusal;
use crate::types::limits::DELEGATION_LEVEL;
use crate::types::{LeaseId, LeaseTick};

/// What the keeper sees of its member during one step. It keeps no view, which would keep compacted records.
#[derive(Clone, Copy)]
pub struct Surroundings<'a> {
    pub now: Instant,
    /// The published state. It has the entry at `applied`.
    pub view: &'a View,
    pub applied: Option<u64>,
    /// Covers every entry that has been answered, even by a preview.
    pub committed: Option<u64>,
    /// About the longest that distance and disks make a small write take.
    pub fixed_delay: Duration,
}

/// A client's request. The keeper only passes `waiter` on, so the driver needs no table to find it.
pub struct KeepAlive<W> {
    pub lease: LeaseId,
    pub waiter: W,
}

/// Keep-alives that arrived before a quorum round, which has shown that this member leads `term`.
pub struct Confirmed<W> {
    pub term: u64,
    pub keep_alives: Vec<KeepAlive<W>>,
    /// `None` if all entries that were committed before the round are applied. Otherwise, the leases that they may revoke.
    pub unapplied_revokes: Option<BTreeSet<LeaseId>>,
}

pub enum Event<W> {
    /// This member leads this term.
    Elected(u64),
    Deposed,
    KeepAlives(Confirmed<W>),
    /// A state has been published in which a TTL has yet to start. Needed only while [`Keeper::awaits_grant`].
    Granted,
    /// The time of [`Keeper::next_timer`] has come.
    Timer,
    /// The job has ended. A tick returns the TTLs of the leases that it has delegated, and other jobs none.
    Done(Result<Vec<i64>, Refusal>),
}

pub enum Action<W> {
    Start(Job),
    /// Gives up the job, if there is one. Its end must not be reported.
    Cancel,
    /// With the granted TTL in seconds, or 0 for an unknown lease.
    Answer(KeepAlive<W>, Result<i64, Refusal>),
}

#[derive(Debug)]
pub enum Job {
    /// Waits until all entries that are committed now are applied.
    CatchUp,
    /// A quorum round.
    Round,
    /// The same before a tick that may end a lease.
    ExpiryRound,
    /// Proposes a tick, and waits for its outcome. A tick that fails is not in the log, unless the term is over.
    Tick(LeaseTick),
    /// Tells v2 keys that were imported with a time of day how long they have left.
    StartImported,
}

/// The leader's clock and its last renewals of some leases, in milliseconds of that clock.
pub struct Renewals {
    pub clock_ms: u64,
    /// `None` for a lease that is not renewed in memory.
    pub renewed_ms: Vec<Option<u64>>,
}

/// The lease keeper of one member. It answers each keep-alive once.
pub struct Keeper<W> {
    role: Role<W>,
    #[cfg(mutants)]
    earlier_clock: Option<LeaseClock>,
}

enum Role<W> {
    Following,
    /// This member leads, but its clock does not run yet.
    Elected {
        term: u64,
        stage: Stage,
        waiting: VecDeque<KeepAlive<W>>,
    },
    Leading(Box<Term<W>>),
}

#[derive(Clone, Copy)]
enum Stage {
    CatchingUp,
    Failed { retry_at: Instant },
    AwaitsLevel { check_at: Instant },
}

impl<W> Default for Keeper<W> {
    fn default() -> Self {
        Keeper {
            role: Role::Following,
            #[cfg(mutants)]
            earlier_clock: None,
        }
    }
}

impl<W> Keeper<W> {
    pub fn step(&mut self, at: Surroundings<'_>, event: Event<W>, out: &mut Vec<Action<W>>) {
        if self.term().is_some_and(|term| term < at.view.leases().term()) && !mutant!(DeposedLeaderTicks) {
            self.resign(out);
        }
        // A leader of the previous release may lower the version this far, and this member may see that before it steps down.
        if let Role::Leading(leading) = &self.role
            && at.view.level() < DELEGATION_LEVEL
        {
            let (term, stage) = (leading.clock().term, Stage::Failed { retry_at: at.now + RETRY });
            self.resign(out);
            self.role = Role::Elected { term, stage, waiting: VecDeque::new() };
        }
        match (event, &mut self.role) {
            (Event::Elected(term), _) => {
                self.resign(out);
                self.role = Role::Elected { term, stage: Stage::CatchingUp, waiting: VecDeque::new() };
                out.push(Action::Start(Job::CatchUp));
            }
            (Event::Deposed, _) if mutant!(DeposedLeaderTicks) => {}
            (Event::Deposed, _) => self.resign(out),
            (Event::KeepAlives(confirmed), _) => self.serve(at, confirmed, out),
            (Event::Granted | Event::Timer | Event::Done(_), Role::Following) => {}
            (Event::Granted, Role::Elected { .. }) => {}
            (Event::Done(Ok(_)), Role::Elected { .. }) => self.start_clock(at, out),
            (Event::Done(Err(_)), Role::Elected { stage, .. }) => {
                *stage = Stage::Failed { retry_at: at.now + RETRY };
            }
            (Event::Timer, Role::Elected { stage, .. }) => match stage {
                Stage::CatchingUp => unreachable!("no timer runs beside a job"),
                Stage::Failed { .. } => {
                    *stage = Stage::CatchingUp;
                    out.push(Action::Start(Job::CatchUp));
                }
                Stage::AwaitsLevel { .. } => self.start_clock(at, out),
            },
            (Event::Granted, Role::Leading(term)) => term.wake(at, out),
            (Event::Timer, Role::Leading(term)) => term.on_timer(at, out),
            (Event::Done(outcome), Role::Leading(term)) => term.on_done(at, outcome, out),
        }
    }

    pub fn next_timer(&self) -> Option<Instant> {
        match &self.role {
            Role::Following | Role::Elected { stage: Stage::CatchingUp, .. } => None,
            Role::Elected { stage: Stage::Failed { retry_at }, .. } => Some(*retry_at),
            Role::Elected { stage: Stage::AwaitsLevel { check_at }, .. } => Some(*check_at),
            Role::Leading(term) => term.next_timer(),
        }
    }

    /// Whether a grant would bring the next tick forward. If not, writes need not wake the keeper.
    pub fn awaits_grant(&self) -> bool {
        matches!(&self.role, Role::Leading(term) if term.awaits_grant())
    }

    /// `None` unless this member leads and its clock has started.
    pub fn renewals(&self, now: Instant, leases: &[LeaseId]) -> Option<Renewals> {
        let Role::Leading(term) = &self.role else { return None };
        let renewed_ms = leases.iter().map(|id| term.delegated.renewed_ms(*id)).collect();
        Some(Renewals { clock_ms: term.clock().at(now), renewed_ms })
    }

    /// The numbers of keep-alives that wait for a tick, and of delegated leases.
    pub fn sizes(&self) -> (usize, usize) {
        match &self.role {
            Role::Following => (0, 0),
            Role::Elected { waiting, .. } => (waiting.len(), 0),
            Role::Leading(term) => (term.waiting.len(), term.delegated.len()),
        }
    }

    /// Forgets the oldest keep-alives that wait for a tick, for as long as their clients have given up.
    pub fn forget_abandoned(&mut self, is_abandoned: impl Fn(&W) -> bool) {
        if let Some(waiting) = self.waiting() {
            while waiting.pop_front_if(|oldest| is_abandoned(&oldest.waiter)).is_some() {}
        }
    }

    fn term(&self) -> Option<u64> {
        match &self.role {
            Role::Following => None,
            Role::Elected { term, .. } => Some(*term),
            Role::Leading(term) => Some(term.clock().term),
        }
    }

    fn waiting(&mut self) -> Option<&mut VecDeque<KeepAlive<W>>> {
        match &mut self.role {
            Role::Following => None,
            Role::Elected { waiting, .. } => Some(waiting),
            Role::Leading(term) => Some(&mut term.waiting),
        }
    }

    /// Continues the clock from the last tick of earlier terms, once the state knows delegation.
    fn start_clock(&mut self, at: Surroundings<'_>, out: &mut Vec<Action<W>>) {
        let Role::Elected { term, stage, waiting } = &mut self.role else {
            unreachable!("a clock starts once in a term")
        };
        if at.view.level() < DELEGATION_LEVEL {
            *stage = Stage::AwaitsLevel { check_at: at.now + RETRY };
            return;
        }
        let clock = LeaseClock::new(*term, at.view.leases().clock(), at.now);
        mutant!(ClockRunsOn => let clock =
            self.earlier_clock.map_or(clock, |old| LeaseClock::new(*term, old.clock_ms, old.when(0))));
        self.role = Role::Leading(Box::new(Term::begin(at, clock, std::mem::take(waiting), out)));
    }

    /// Ends the term. Neither its clock nor its delegations outlive it.
    fn resign(&mut self, out: &mut Vec<Action<W>>) {
        let waiting = match std::mem::replace(&mut self.role, Role::Following) {
            Role::Following => return,
            Role::Elected { waiting, .. } => waiting,
            Role::Leading(term) => {
                mutant!(ClockRunsOn => self.earlier_clock = Some(term.clock()));
                term.end(out)
            }
        };
        out.extend(waiting.into_iter().map(|it| Action::Answer(it, Err(Refusal::NotLeader))));
        out.push(Action::Cancel);
    }

    /// Answers from memory what it can. The other keep-alives wait for a tick.
    fn serve(&mut self, at: Surroundings<'_>, confirmed: Confirmed<W>, out: &mut Vec<Action<W>>) {
        let Confirmed { term: confirmed_term, keep_alives, unapplied_revokes } = confirmed;
        for keep_alive in keep_alives {
            let id = keep_alive.lease;
            let ttl = match (at.view.leases().get(id), &unapplied_revokes, &mut self.role) {
                (None, None, _) if mutant!(UnknownLeaseUnanswered) => continue,
                (None, None, _) => Some(0),
                // No entry grants this ID.
                (None, ..) if id == 0 => Some(0),
                (_, Some(revoked), _) if revoked.contains(&id) => None,
                (Some(lease), _, Role::Leading(term)) if term.clock().term == confirmed_term => {
                    term.renew_in_memory(at.now, id, lease).then_some(lease.ttl())
                }
                _ => None,
            };
            match (ttl, self.waiting()) {
                (Some(ttl), _) => out.push(Action::Answer(keep_alive, Ok(ttl))),
                (None, Some(waiting)) => waiting.push_back(keep_alive),
                (None, None) => out.push(Action::Answer(keep_alive, Err(Refusal::NotLeader))),
            }
        }
        if let Role::Leading(term) = &mut self.role
            && !term.waiting.is_empty()
        {
            term.wake(at, out);
        }
    }
}

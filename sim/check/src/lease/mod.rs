//! Invariants of leases (`lease:` in sim/data/invariants.md), checked online; one file for each.
//!
//! The committed log shows when leases are granted, renewed and ended. The time in between comes from the
//! members' own clocks, which the simulator controls, and never from the replicated lease clock
//! ([`clock`]).

mod atomic;
mod clock;
mod clock_handover;
mod delegation;
mod inherit;
mod list_order;
mod no_early_expiry;
mod outage;
mod queries;
mod quiet_period;
mod stays_alive;
mod stays_ended;
mod steady_clock;
mod timely_expiry;
mod ttl_countdown;

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};
use etched::types::{LogPosition, RequestId};

use super::complete_digest::PLANTED_LEASE;
use super::history::LeaseChange;
use super::tick::lists;
use super::violation::Checked;
use clock::{Clock, Elapsed, TimedTick};
use delegation::Answer;
pub use queries::LeaseQuery;
use quiet_period::QuietPeriod;

/// A lease from its grant to its end. Its id may be granted again later.
#[derive(Debug)]
struct Lease {
    /// Seconds.
    ttl: i64,
    granted: AppliedEntry,
    /// The clock at the grant or the last renewal; `None` while the lease is pending or delegated.
    start: Option<Elapsed>,
    is_delegated: bool,
    /// Each leader's own clock when it last renewed the lease in memory, or got it.
    answered: BTreeMap<u32, u64>,
    /// Index of the tick that has set `start`.
    started: Option<u64>,
    renewals: u64,
    /// Index of the grant or the last renewal, and true time when it was applied.
    renewed: u64,
    renewed_ns: u64,
    /// The least remaining TTL in a response since the last renewal or change of leader.
    least_remaining: Option<i64>,
    ended: Option<AppliedEntry>,
}

/// An entry's index, and the store's revision before and after it.
#[derive(Clone, Copy, Debug)]
struct AppliedEntry {
    index: u64,
    before: i64,
    after: i64,
}

/// A tick of the replicated lease clock, as a member reports it.
#[derive(Clone, Debug)]
struct Tick {
    term: u64,
    clock_ms: u64,
    renewed: Vec<i64>,
    /// The member that has applied it first.
    node: u32,
    /// The keep-alives that it has answered since.
    answers: Vec<Answer>,
}

/// Numbers of leases in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseCounts {
    /// Granted.
    pub granted: u64,
    /// Renewed by keep-alives.
    pub kept_alive: u64,
    /// Revoked by clients.
    pub revoked: u64,
    /// Expired.
    pub expired: u64,
}

/// The checker; see the head of this file.
#[derive(Debug, Default)]
pub struct Leases {
    /// Whether a tick may reach its limit of expiries, and leave due leases to the next one.
    pub(crate) has_short_ticks: bool,
    clock: Clock,
    quiet: QuietPeriod,
    pub(super) outages: outage::Outages,
    /// By id, oldest first.
    by_id: BTreeMap<i64, Vec<Lease>>,
    /// Ids of the leases that have not ended.
    live: BTreeSet<i64>,
    /// Index of the next entry.
    next_index: u64,
    revision: i64,
    /// Ticks that are about to be applied, by index.
    ticks: BTreeMap<u64, Tick>,
    /// Number of keep-alive requests without a response, by lease. Each of them may still be applied.
    keep_alives: BTreeMap<i64, u64>,
    /// How often a member became leader.
    elections: u64,
    healed_ns: Option<u64>,
    /// Error of the times at which members report their proposals. 0 in the simulator.
    slack_ns: u64,
    /// What disks and links may add to a commit.
    delay_ns: u64,
    /// That of the last tick.
    term: u64,
    counts: LeaseCounts,
}

impl Leases {
    /// Leases of members whose reports may come later than what they tell of.
    pub fn with_slack(slack_ns: u64) -> Self {
        Leases { slack_ns, ..Leases::default() }
    }

    pub(crate) fn with_delay(self, delay_ns: u64) -> Self {
        Leases { delay_ns, ..self }
    }

    /// Numbers of this run.
    pub fn counts(&self) -> LeaseCounts {
        self.counts
    }

    /// Number of leases that have not ended.
    pub fn live(&self) -> usize {
        self.live.len()
    }

    /// All faults have ended, and clients send no keep-alives any more.
    pub fn healed(&mut self, time_ns: u64) {
        self.healed_ns = Some(time_ns);
        self.quiet.unhealthy_nodes.iter().for_each(|node| self.clock.disturbed(time_ns, *node));
    }

    /// A node became healthy or unhealthy.
    pub fn node(&mut self, time_ns: u64, node: u32, is_healthy: bool) {
        self.clock.disturbed(time_ns, node);
        self.quiet.set_node_health(time_ns, node, is_healthy);
    }

    pub(crate) fn clock_jumped(&mut self, time_ns: u64, node: u32) {
        self.clock.disturbed(time_ns, node);
    }

    /// A link became good or faulty.
    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, is_good: bool) {
        self.quiet.set_link_health(time_ns, from, to, is_good);
    }

    /// An observation of a member whose own clock shows `local_ns`.
    pub fn observe(&mut self, time_ns: u64, node: u32, local_ns: u64, observation: &Observation) {
        if let Observation::LeaseTicked { clock_ms, .. } = observation {
            self.clock.applied_by(node, *clock_ms, local_ns);
        }
        match observation {
            Observation::Proposed { request_id, trace: None } => {
                self.clock.proposed(*request_id, node, local_ns, time_ns);
            }
            Observation::Appended(entries) => {
                entries
                    .last()
                    .into_iter()
                    .for_each(|last| self.clock.appended(last.position.term, node, local_ns));
            }
            Observation::RoleChanged { term, role: Role::Leader, .. } => {
                self.elections += 1;
                // Its clock may have started again since its last term.
                self.by_id
                    .values_mut()
                    .flatten()
                    .for_each(|lease| lease.answered.retain(|other, _| *other != node));
                self.clock.leads(*term, node, local_ns);
                self.by_id.values_mut().flatten().for_each(|lease| lease.least_remaining = None);
            }
            Observation::ExpiryRoundEnded { took_ms } => self.clock.round_ended(time_ns, node, *took_ms),
            Observation::KeepAliveAnswered { id, ttl: 1.. } => {
                self.note_answer(Answer { time_ns, node, local_ns, id: *id });
            }
            Observation::LeaseTicked { index, term, clock_ms, renewed, .. } if *index >= self.next_index => {
                let (node, answers) =
                    self.ticks.remove(index).map_or((node, Vec::new()), |first| (first.node, first.answers));
                let tick = Tick { term: *term, clock_ms: *clock_ms, renewed: renewed.clone(), node, answers };
                self.ticks.insert(*index, tick);
            }
            _ => {}
        }
    }

    /// An entry was applied and replayed with the effects `changes`. Only the first report of each index
    /// counts.
    pub fn applied(
        &mut self,
        time_ns: u64,
        position: LogPosition,
        request_id: Option<RequestId>,
        revision: i64,
        changes: &[LeaseChange],
    ) -> Checked {
        if position.index < self.next_index {
            return Ok(());
        }
        self.next_index = position.index + 1;
        let entry = AppliedEntry { index: position.index, before: self.revision, after: revision };
        self.revision = revision;
        let tick = self.ticks.remove(&position.index);
        if let Some(tick) = &tick {
            self.tick(time_ns, entry, tick, request_id)?;
            tick.answers.iter().for_each(|answer| self.answered(*answer));
        }
        for change in changes {
            match *change {
                LeaseChange::Granted(id, ttl) => self.grant(time_ns, entry, id, ttl),
                LeaseChange::Ended(id) => self.end(entry, id, tick.is_some())?,
            }
        }
        self.clock.forget(request_id);
        self.check_expired_after_heal(time_ns)?;
        let may_be_full = self.has_short_ticks && !changes.is_empty();
        if tick.is_some() && !may_be_full { self.check_overdue() } else { Ok(()) }
    }

    fn grant(&mut self, time_ns: u64, granted: AppliedEntry, id: i64, ttl: i64) {
        let lease = Lease {
            ttl,
            granted,
            start: None,
            is_delegated: false,
            answered: BTreeMap::new(),
            started: None,
            renewals: 0,
            renewed: granted.index,
            renewed_ns: time_ns,
            least_remaining: None,
            ended: None,
        };
        if self.live.is_empty() {
            self.quiet.leases_since_ns = Some(time_ns);
        }
        self.by_id.entry(id).or_default().push(lease);
        self.live.insert(id);
        self.counts.granted += 1;
    }

    /// The clock ticks: leases begin to run, start again, or are delegated.
    fn tick(
        &mut self,
        time_ns: u64,
        entry: AppliedEntry,
        tick: &Tick,
        request_id: Option<RequestId>,
    ) -> Checked {
        let any = |holds: fn(&Lease) -> bool| self.live.iter().filter_map(|id| self.last(*id)).any(holds);
        let (had_deadline, was_delegated) =
            (any(|lease| lease.start.is_some()), any(|lease| lease.is_delegated));
        if let Some(interval) = self.clock.tick(tick, request_id, had_deadline) {
            clock_handover::check(&interval, self.slack_ns)?;
            if had_deadline {
                steady_clock::check(&self.quiet, &interval, self.delay_ns)?;
            }
            if had_deadline || was_delegated {
                self.outages.check(&interval)?;
            }
        }
        let (now, proposal, (renewed, returned)) =
            (self.clock.elapsed(), self.clock.last(), lists(&tick.renewed));
        let is_new_term = std::mem::replace(&mut self.term, tick.term) != tick.term;
        for id in self.live.clone() {
            let Some(lease) = self.last_mut(id).filter(|lease| lease.start.is_none()) else { continue };
            if returned.is_none() || lease.is_delegated && is_new_term {
                lease.begin(now, entry.index);
                (lease.least_remaining, lease.renewals, lease.renewed_ns) =
                    (None, lease.renewals + 1, time_ns);
            }
        }
        for (id, renewed_ms) in returned.iter().flatten() {
            self.returned(entry.index, *id, tick.clock_ms.saturating_sub(*renewed_ms))?;
        }
        for id in renewed.iter().filter(|id| **id != PLANTED_LEASE) {
            self.check_renewed_live(*id, entry.index)?;
            self.check_renewed_by_client(*id, entry.index)?;
            let Some(lease) = self.last_mut(*id) else { continue };
            lease.begin(now, entry.index);
            if returned.is_some() {
                (lease.start, lease.started, lease.is_delegated) = (None, None, true);
                for TimedTick { node, local_ns, .. } in proposal.iter().copied() {
                    let answered = lease.answered.entry(node).or_default();
                    *answered = local_ns.max(*answered);
                }
            }
            (lease.least_remaining, lease.renewed, lease.renewed_ns) = (None, entry.index, time_ns);
            lease.renewals += 1;
        }
        Ok(())
    }

    fn end(&mut self, entry: AppliedEntry, id: i64, is_expired: bool) -> Checked {
        let (now, slack_ns) = (self.clock.elapsed(), self.slack_ns);
        self.live.remove(&id);
        if self.live.is_empty() {
            self.quiet.leases_since_ns = None;
        }
        let count = if is_expired { &mut self.counts.expired } else { &mut self.counts.revoked };
        *count += 1;
        let Some(lease) = self.last_mut(id) else { return Ok(()) };
        lease.ended = Some(entry);
        if is_expired {
            lease.check_not_renewed_at(id, entry.index)?;
            lease.check_full_ttl(id, now, slack_ns)?;
        }
        Ok(())
    }

    /// The newest lease with this id.
    fn last(&self, id: i64) -> Option<&Lease> {
        self.by_id.get(&id)?.last()
    }

    fn last_mut(&mut self, id: i64) -> Option<&mut Lease> {
        self.by_id.get_mut(&id)?.last_mut()
    }

    /// Leases of the queried id that a response may describe: those that had not ended before the query.
    fn candidates(&self, query: &LeaseQuery) -> impl Iterator<Item = &Lease> {
        let next_index = query.next_index;
        let leases = self.by_id.get(&query.id).map_or(&[] as &[Lease], Vec::as_slice);
        leases.iter().filter(move |lease| lease.ended.is_none_or(|end| end.index >= next_index))
    }
}

impl Lease {
    /// The tick `index` gives the lease a deadline.
    fn begin(&mut self, start: Elapsed, index: u64) {
        (self.start, self.started, self.is_delegated) = (Some(start), Some(index), false);
    }

    fn ttl_ns(&self) -> u64 {
        self.ttl.cast_unsigned() * 1_000_000_000
    }
}

//! Gives leadership away. Every transfer begins here.
//!
//! A leader that stops, is unfit or cannot commit hands over at once. For an operator's choice or a better leader it
//! goes on leading until the successor responds and has caught up, because a transfer stops all writes.

use std::collections::BTreeMap;
use std::time::Duration;

use super::survey::UNABLE;
use super::{Action, Attempt, Call, Event, Facts, Motive, Obstacle, Reason, Step};
use crate::runtime::Instant;

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(250);
/// The most that one look counts, so that a single pause of the process is no evidence.
const LONGEST_LOOK: Duration = Duration::from_secs(2);
/// Time for which another voter must be the better leader. The measurements need about a second more.
const PATIENCE: Duration = Duration::from_secs(9);
/// A transfer has helped if the new leader is much faster for this long, after as much time to take on the load. Also
/// the longest wait for a better leader to be ready.
const TRIAL: Duration = Duration::from_secs(4);
/// Time for which a transfer that has not helped prevents others.
const COOLDOWN: Duration = Duration::from_secs(600);
/// The highest cost that is put down to load. Otherwise one disk that has hung would excuse the next for minutes.
const MAX_LOAD_US: u64 = 3_000_000;
/// Time for which a member that was too slow forgoes its priority. It is [`COOLDOWN`] if that happens again soon.
const REST: Duration = Duration::from_secs(15);
/// Time after which an unfit leader that is still in office hands over again.
const RETRY: Duration = Duration::from_secs(2);
/// Pause between checks whether a chosen successor can take over.
const READY_POLL: Duration = Duration::from_millis(20);
/// Log entries that a chosen successor may lack when the transfer begins.
const MAX_LAG: u64 = 1000;

pub(super) struct Leading {
    pub term: u64,
    last_look: Instant,
    /// For how long another voter has been the better leader.
    evidence: Duration,
    /// The entry whose commit is awaited, and for how long.
    awaited: (u64, Duration),
    /// A moving average of this leader's cost. That of a throttled CPU swings widely from one look to the next.
    usual_cost: u64,
    /// The successors that callers have chosen, and the better leader.
    candidates: BTreeMap<u64, Candidate>,
    handover: Option<Handover>,
    /// The cost at which this leader has handed over for being slow.
    slow_cost: Option<u64>,
}

/// A successor that has yet to respond and catch up.
struct Candidate {
    why: Motive,
    /// The end of the log when it was chosen.
    needed: u64,
    ping: Attempt,
    /// `None` for as long as a caller waits.
    deadline: Option<Instant>,
}

impl Candidate {
    fn new(step: &Step<'_>, why: Motive, deadline: Option<Instant>) -> Self {
        Candidate { why, needed: step.facts.replication.last, ping: Attempt::Due(step.now), deadline }
    }
}

struct Handover {
    to: u64,
    began: Instant,
    urge_at: Option<Instant>,
}

impl Leading {
    pub fn new(term: u64, now: Instant) -> Self {
        let (evidence, awaited, candidates) = Default::default();
        Leading {
            term,
            last_look: now,
            evidence,
            awaited,
            usual_cost: 0,
            candidates,
            handover: None,
            slow_cost: None,
        }
    }

    pub fn end(self, step: &Step<'_>) -> Option<Trial> {
        let next_look = step.now + TRIAL;
        self.slow_cost.map(|old_cost| Trial { old_cost, next_look, ends: next_look + TRIAL })
    }

    pub fn next_timer(&self) -> Instant {
        let pings = self.candidates.values().filter_map(|candidate| candidate.ping.timer());
        pings
            .chain(self.handover.as_ref().and_then(|it| it.urge_at))
            .fold(self.last_look + LOOK, Instant::min)
    }

    pub fn step(&mut self, step: &mut Step<'_>, event: Event) {
        let chosen = &step.facts.chosen;
        self.candidates.retain(|id, it| it.deadline.map_or(chosen.contains(id), |end| step.now < end));
        match event {
            Event::Yield => {
                best_successor(step).into_iter().for_each(|to| self.transfer(step, to, Motive::Asked))
            }
            Event::Answered(call, answer) => self.learn(step, Attempt::Waiting(call), answer == Some(true)),
            Event::Tick | Event::HungUp => {}
        }
        if step.now >= self.last_look + LOOK {
            self.look(step);
        }
        for id in chosen.iter().filter(|_| self.handover.is_none()) {
            self.candidates.entry(*id).or_insert_with(|| Candidate::new(step, Motive::Asked, None));
        }
        for (id, candidate) in &mut self.candidates {
            if step.is_due(candidate.ping) {
                let has_log = keeps_up(step.facts, *id, candidate.needed);
                candidate.ping =
                    if has_log { step.call(Call::Ping(*id)) } else { step.retry_after(READY_POLL) };
            }
        }
        if let Some(handover) = &mut self.handover
            && handover.urge_at.take_if(|at| *at <= step.now).is_some()
        {
            step.out.push(Action::Urge { to: handover.to, term: self.term });
        }
    }

    fn learn(&mut self, step: &mut Step<'_>, waiting: Attempt, has_responded: bool) {
        let Some((&id, candidate)) = self.candidates.iter_mut().find(|(_, it)| it.ping == waiting) else {
            return;
        };
        candidate.ping = step.retry_after(READY_POLL);
        let why = candidate.why;
        if has_responded && id != step.own && step.facts.is_voter(id) {
            self.transfer(step, id, why);
        }
    }

    fn look(&mut self, step: &mut Step<'_>) {
        let (facts, survey) = (step.facts, &step.facts.survey);
        let elapsed = LONGEST_LOOK.min(step.now - std::mem::replace(&mut self.last_look, step.now));
        if let cost @ ..UNABLE = survey.cost(step.own) {
            self.usual_cost = (15 * self.usual_cost + cost) / 16;
        }
        self.awaited.1 += LOOK;
        if facts.replication.committed >= self.awaited.0 {
            self.awaited = (facts.replication.last, Duration::ZERO);
        }
        let may_retry = self.handover.as_ref().is_none_or(|handover| step.now >= handover.began + RETRY);
        if let Some((to, obstacle)) = relief(step).filter(|_| may_retry) {
            sometimes!("a leader's disk is full", obstacle == Obstacle::FullLog);
            return self.transfer(step, to, Motive::Unfit(obstacle));
        }
        if self.handover.is_some() {
            return;
        }
        if let Some(to) = self.rescuer(step).filter(|_| !mutant!(UnableLeaderStays)) {
            sometimes!("a leader that cannot serve hands over");
            return self.transfer(step, to, Motive::Unable);
        }
        match survey.successor().filter(|_| !facts.is_manual && !mutant!(SlowLeaderStays)) {
            Some((id, reason)) if self.evidence >= PATIENCE => {
                sometimes!("a leader hands over to a better one");
                self.evidence = Duration::ZERO;
                let candidate = Candidate::new(step, Motive::Better(reason), Some(step.now + TRIAL));
                self.candidates.entry(id).or_insert(candidate);
            }
            Some(_) => self.evidence += elapsed,
            None => self.evidence = self.evidence.saturating_sub(2 * elapsed),
        }
    }

    /// The voter that takes over because writes do not commit. A leader without a quorum withholds its heartbeats instead
    /// (`peer/quorum`).
    fn rescuer(&self, step: &Step<'_>) -> Option<u64> {
        let Facts { health, survey, replication, .. } = step.facts;
        let is_late = self.awaited.1 >= step.timing.election * 3 / 2 || health.is_log_stalled;
        let rank =
            |id: &u64| (replication.matched.get(id), !survey.doubtful.contains(id), survey.priority(*id));
        survey.rescuers().filter(|_| is_late && replication.reaches_quorum).max_by_key(rank)
    }

    fn transfer(&mut self, step: &mut Step<'_>, to: u64, why: Motive) {
        let now = step.now;
        if matches!(why, Motive::Unable | Motive::Better(Reason::Slow)) {
            let (cost, reputation) = (step.facts.survey.cost(step.own), &mut *step.reputation);
            let is_repeated = reputation.rests_until.is_some_and(|until| now < until + COOLDOWN);
            reputation.rests_until = Some(now + if is_repeated { COOLDOWN } else { REST });
            reputation.futile =
                (cost < UNABLE).then_some((cost.max(self.usual_cost).min(MAX_LOAD_US), now + COOLDOWN));
            self.slow_cost = Some(cost);
        }
        let urge_at = match why {
            Motive::Unable => Some(now),
            // The successor waits one election timeout for the rest of the log. A starved leader may need longer to send
            // it, and would then win the next election with the longest log.
            Motive::Better(_) => Some(now + step.timing.election * 3 / 4),
            Motive::Asked | Motive::Unfit(_) => None,
        };
        self.candidates.clear();
        self.handover = Some(Handover { to, began: now, urge_at });
        step.out.push(Action::Transfer { to, why });
    }
}

/// Whether `member` has the log up to `needed`, and keeps up with it.
fn keeps_up(facts: &Facts, member: u64, needed: u64) -> bool {
    let matched = facts.replication.matched.get(&member);
    matched.is_some_and(|matched| *matched >= needed && matched + MAX_LAG >= facts.replication.last)
}

fn is_fit(facts: &Facts, member: u64) -> bool {
    facts.connected.contains(&member) && facts.survey.vitals.get(&member).is_none_or(|it| !it.is_blocked)
}

/// The preferred healthy voter, or else the connected one with the longest log.
fn best_successor(step: &Step<'_>) -> Option<u64> {
    let (facts, survey) = (step.facts, &step.facts.survey);
    survey.voters.iter().copied().filter(|id| *id != step.own).max_by_key(|id| {
        let is_slow = survey.voters.iter().any(|other| survey.is_slower(*id, *other));
        let is_good = !is_slow && !survey.doubtful.contains(id) && keeps_up(facts, *id, 0);
        let priority = if is_good { survey.priority(*id) } else { 0 };
        (
            facts.connected.contains(id),
            is_fit(facts, *id),
            priority,
            facts.replication.matched.get(id),
            is_good,
        )
    })
}

/// The voter that takes over because this leader is unfit.
fn relief(step: &Step<'_>) -> Option<(u64, Obstacle)> {
    let (obstacle, successor) = (step.facts.health.obstacle_to_leading()?, best_successor(step)?);
    let is_relieved = match obstacle {
        // Even a transfer that fails keeps further writes out of its memory.
        Obstacle::FullLog => true,
        Obstacle::StuckApply => is_fit(step.facts, successor),
        // Its fsync times decide whether another disk is better.
        Obstacle::StalledLog => false,
    };
    is_relieved.then_some((successor, obstacle))
}

/// Finds out whether a slow leader was the cause, or its load, which would have left with the leadership.
pub(super) struct Trial {
    old_cost: u64,
    next_look: Instant,
    ends: Instant,
}

impl Trial {
    pub fn next_timer(&self) -> Instant {
        self.next_look
    }

    pub fn is_over(&mut self, step: &mut Step<'_>) -> bool {
        let (survey, futile) = (&step.facts.survey, &mut step.reputation.futile);
        let leader = step.facts.leader.map(|leader| leader.id);
        if leader == Some(step.own) {
            // The transfer has failed, which says nothing about the load.
            *futile = futile.map(|(cost, _)| (cost, step.now + REST));
            return true;
        }
        if step.now < self.next_look {
            return false;
        }
        self.next_look = step.now + LOOK;
        let Some(leader) = leader else { return false };
        if !survey.is_slower(step.own, leader) && survey.cost(leader) > self.old_cost / 4 {
            sometimes!("a transfer of leadership does not help");
            return true;
        }
        futile.take_if(|_| step.now >= self.ends);
        step.now >= self.ends
    }
}

//! When a leader hands over by itself.

use std::sync::Arc;
use std::time::Duration;

use super::survey::{Reason, Survey, UNABLE};
use crate::raft::RaftMember;
use crate::runtime::{Either, Runtime, lock, select, timeout};

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(250);
/// The most that one look counts, so that a single pause of the process is no evidence.
const LONGEST_LOOK: Duration = Duration::from_secs(2);
/// Time for which another voter must be the better leader. The measurements need about a second more.
const PATIENCE: Duration = Duration::from_secs(9);
/// A transfer has helped if the new leader is much faster for this long, after as much time to take on the load.
const TRIAL: Duration = Duration::from_secs(4);
/// Time for which a transfer that has not helped prevents others.
const COOLDOWN: Duration = Duration::from_secs(600);
/// Time for which a member that was too slow forgoes its priority. It is [`COOLDOWN`] if that happens again soon.
const REST: Duration = Duration::from_secs(15);

struct Decision {
    survey: Survey,
    successor: u64,
    reason: Reason,
    /// Whether writes do not commit.
    is_urgent: bool,
    /// A moving average of this leader's cost. That of a throttled CPU swings widely from one look to the next.
    usual_cost: u64,
}

impl Decision {
    fn log(&self) {
        let Decision { survey, successor, .. } = self;
        let why = match self.reason {
            _ if self.is_urgent => "this member cannot commit in time; check its disk and its links",
            Reason::Slow => "this member is much slower than the successor; check its CPU, disk and links",
            Reason::Reach => "the successor reaches members that this one does not; check the network",
            Reason::Priority => "the successor has a higher --leader-priority",
        };
        let cost_ms =
            |member| Some(survey.cost(member)).filter(|cost| *cost < UNABLE).map(|cost| cost / 1000);
        let own = &survey.vitals[&survey.own];
        tracing::warn!(
            successor = format!("{successor:x}"),
            latency_ms = cost_ms(survey.own),
            successor_latency_ms = cost_ms(*successor),
            fsync_ms = own.sync_us / 1000,
            reached_members = own.round_trips.len(),
            "transferring leadership, because {why}"
        );
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Watches each term in which this member leads. Runs until its task is dropped.
    pub async fn watch_own_terms(self: Arc<Self>) {
        loop {
            let term = self.leadership.elected().await;
            if let Either::Second(decision) = select(self.leadership.deposed(term), self.decide()).await {
                self.hand_over(term, decision).await;
            }
        }
    }

    async fn decide(&self) -> Decision {
        let limit = self.leadership.election_timeout;
        let (mut evidence, mut awaited, mut waited) = (Duration::ZERO, None, Duration::ZERO);
        let mut usual_cost = 0;
        loop {
            let began = R::now();
            R::sleep(LOOK).await;
            let (survey, elapsed) = (self.survey(), LONGEST_LOOK.min(R::now() - began));
            waited += LOOK;
            if let cost @ ..UNABLE = survey.cost(survey.own) {
                usual_cost = (15 * usual_cost + cost) / 16;
            }
            if self.wal.committed().map(|at| at.index) >= awaited {
                (awaited, waited) = (self.wal.last().map(|at| at.index), Duration::ZERO);
            }
            // A leader without a quorum withholds its heartbeats instead (`peer/quorum`).
            let is_unable =
                (waited >= limit * 3 / 2 || self.is_stalled()) && self.peers.reaches_quorum(limit);
            if is_unable
                && !mutant!(UnableLeaderStays)
                && let Some(successor) = survey.rescuers().max_by_key(|id| {
                    (self.progress(*id).0, !survey.doubtful.contains(id), survey.priority(*id))
                })
            {
                sometimes!("a leader that cannot serve hands over");
                return Decision { survey, successor, reason: Reason::Slow, is_urgent: true, usual_cost };
            }
            let is_automatic = !lock(&self.placement).is_manual && !mutant!(SlowLeaderStays);
            match survey.successor().filter(|_| is_automatic) {
                Some((successor, reason)) if evidence >= PATIENCE => {
                    sometimes!("a leader hands over to a better one");
                    return Decision { survey, successor, reason, is_urgent: false, usual_cost };
                }
                Some(_) => evidence += elapsed,
                None => evidence = evidence.saturating_sub(2 * elapsed),
            }
        }
    }

    async fn hand_over(&self, term: u64, decision: Decision) {
        let (successor, cost) = (decision.successor, decision.survey.cost(decision.survey.own));
        if !decision.is_urgent && timeout::<R, _>(TRIAL, self.successor_ready(successor)).await != Some(true)
        {
            return;
        }
        decision.log();
        if decision.reason == Reason::Slow {
            let (mut placement, now) = (lock(&self.placement), R::now());
            let is_repeated = placement.rests_until.is_some_and(|until| now < until + COOLDOWN);
            placement.rests_until = Some(now + if is_repeated { COOLDOWN } else { REST });
            placement.futile = (cost < UNABLE).then_some((cost.max(decision.usual_cost), now + COOLDOWN));
        }
        self.transfer_to(successor).await;
        // The successor waits one election timeout for the rest of the log. A starved leader may need longer to send it,
        // and would then win the next election with the longest log.
        let patience = self.leadership.election_timeout * 3 / 4;
        if decision.is_urgent || timeout::<R, _>(patience, self.leadership.deposed(term)).await.is_none() {
            self.urge(successor, term).await;
        }
        self.leadership.deposed(term).await;
        if decision.reason == Reason::Slow {
            let verdict = select(self.has_helped(cost), self.leadership.elected()).await;
            let futile = &mut lock(&self.placement).futile;
            match verdict {
                Either::First(true) => *futile = None,
                Either::First(false) => {
                    sometimes!("a transfer of leadership does not help");
                }
                // The transfer has failed, which says nothing about the load.
                Either::Second(_) => *futile = futile.map(|(cost, _)| (cost, R::now() + REST)),
            }
        }
    }

    async fn has_helped(&self, old_cost: u64) -> bool {
        R::sleep(TRIAL).await;
        let end = R::now() + TRIAL;
        while R::now() < end {
            let (leader, survey) = (self.leadership.followed().await.id, self.survey());
            // Load would have left with the leadership.
            if !survey.is_slower(survey.own, leader) && survey.cost(leader) > old_cost / 4 {
                return false;
            }
            R::sleep(LOOK).await;
        }
        true
    }
}

//! Lease requests that only the leader can serve: keep-alives and readings of the lease clock.
//!
//! Both are queued: for the keeper on the leader, and for `forward` on a follower.

use std::sync::Mutex;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::keeper::{Renewals, has_unsettled};
use crate::metrics::{Counter, Page};
use crate::raft::{CallError, Consensus, LeaderRequest};
use crate::runtime::channel::batch_queue::Queued;
use crate::runtime::channel::{BatchQueue, Notify, oneshot};
use crate::runtime::sync::atomic::{AtomicUsize, Ordering};
use crate::runtime::{Instant, Runtime, lock, timeout, yield_to_io};
use crate::state::View;
use crate::state::lease::Leases;
use crate::store::codec::lease_reading::Reading;
use crate::store::codec::peer::Refusal;
use crate::types::{Gauges, LeaseId};

/// Leases of a list that are looked up in one turn.
const PAGE: usize = 1024;

/// Outcome of a keep-alive: the granted TTL in seconds, 0 for an unknown lease.
pub(super) type KeepAliveOutcome = Result<i64, Refusal>;
/// Keep-alives taken from a queue.
pub(super) type KeepAlives = Vec<Queued<LeaseId, KeepAliveOutcome>>;

/// The way into a member's lease tasks: their queues, and what they report of themselves.
pub(in crate::node) struct Lessor {
    /// Keep-alives for the keeper of this member, which refuses them unless the member leads.
    pub(super) keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Questions to the keeper, each about at most `MAX_TICK_RENEWALS` leases.
    pub(super) questions: BatchQueue<Vec<LeaseId>, Option<Renewals>>,
    /// Keep-alives for another member.
    pub(super) forwarded_keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Readings of another member's clock.
    pub(super) forwarded_readings: BatchQueue<LeaseId, Result<Reading, Refusal>>,
    renewals: Counter,
    /// The keeper's keep-alives that wait for a tick, and its delegated leases.
    waiting: AtomicUsize,
    delegated: AtomicUsize,
    /// Wakes the keeper after a grant, until the next tick starts the new lease.
    pub(super) granted: Notify,
    /// Source of ids, for grants without one.
    ids: Mutex<ChaCha8Rng>,
}

impl Lessor {
    pub fn new(ids: ChaCha8Rng) -> Self {
        Lessor {
            keep_alives: BatchQueue::default(),
            forwarded_keep_alives: BatchQueue::default(),
            forwarded_readings: BatchQueue::default(),
            questions: BatchQueue::default(),
            renewals: Counter::default(),
            waiting: AtomicUsize::new(0),
            delegated: AtomicUsize::new(0),
            granted: Notify::new(),
            ids: Mutex::new(ids),
        }
    }

    /// Notes a published state.
    pub fn published(&self, view: &View) {
        if has_unsettled(view) {
            self.granted.notify_one();
        }
    }

    pub(in crate::node) fn pick_id(&self) -> LeaseId {
        let mut rng = lock(&self.ids);
        loop {
            let id = (rng.next_u64() >> 1).cast_signed();
            if id != 0 {
                return id;
            }
        }
    }

    /// Counts a keep-alive that this member answers as the leader.
    #[cfg_attr(
        not(mutants),
        expect(
            unused_variables,
            clippy::extra_unused_type_parameters,
            reason = "only the simulator observes it"
        )
    )]
    pub(super) fn count_answer<R: Runtime>(&self, id: LeaseId, ttl: i64) {
        #[cfg(mutants)]
        R::observe(crate::runtime::Observation::KeepAliveAnswered { id, ttl });
        self.renewals.add(u64::from(ttl > 0 || mutant!(FailedRenewalsCounted)));
    }

    pub(in crate::node) fn metrics(&self, page: &mut Page) {
        page.counter(
            "etcd_debugging_lease_renewed_total",
            "Leases that this member has renewed as the leader.",
        )
        .value(self.renewals.get());
    }

    pub(super) fn note_sizes(&self, (waiting, delegated): (usize, usize)) {
        self.waiting.store(waiting, Ordering::Relaxed);
        self.delegated.store(delegated, Ordering::Relaxed);
    }

    /// Asks this member's keeper. `None` unless its clock runs.
    pub(super) async fn ask_keeper(&self, leases: Vec<LeaseId>) -> Option<Renewals> {
        self.questions.push(leases).await.ok().flatten()
    }

    /// Adds the gauges of the queues.
    pub(in crate::node) fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("lease.queued_keep_alives", self.keep_alives.len() + self.waiting.load(Ordering::Relaxed));
        gauges.add("lease.delegated", self.delegated.load(Ordering::Relaxed));
        gauges.add("lease.questions", self.questions.len());
        gauges.add("lease.forwarded_keep_alives", self.forwarded_keep_alives.len());
        gauges.add("lease.forwarded_readings", self.forwarded_readings.len());
    }

    /// Fails queued and later requests.
    pub(super) fn close(&self) {
        self.keep_alives.close();
        self.questions.close();
        self.forwarded_keep_alives.close();
        self.forwarded_readings.close();
    }
}

/// Renews a lease.
struct KeepAlive<'a> {
    queues: &'a Lessor,
    id: LeaseId,
}

impl LeaderRequest for KeepAlive<'_> {
    type Response = i64;

    async fn serve(&self) -> KeepAliveOutcome {
        self.queues.keep_alives.push(self.id).await.unwrap_or(Err(Refusal::Stopped))
    }

    async fn forward(&self, _leader: u64) -> KeepAliveOutcome {
        self.queues.forwarded_keep_alives.push(self.id).await.unwrap_or(Err(Refusal::Stopped))
    }
}

/// Reads the leader's lease clock for a lease.
pub(super) struct ReadLeaseClock<'a, R: Runtime>(pub LeaseLeader<'a, R>, pub LeaseId);

impl<R: Runtime> LeaderRequest for ReadLeaseClock<'_, R> {
    type Response = Reading;

    async fn serve(&self) -> Result<Reading, Refusal> {
        Ok(self.0.read_own_clock(vec![self.1]).await?[0])
    }

    async fn forward(&self, _leader: u64) -> Result<Reading, Refusal> {
        self.0.lessor.forwarded_readings.push(self.1).await.unwrap_or(Err(Refusal::Stopped))
    }
}

/// The way to the leader's lessor, which may be this member's own.
#[derive(Clone, Copy)]
pub(in crate::node) struct LeaseLeader<'a, R: Runtime> {
    pub(super) lessor: &'a Lessor,
    pub(super) consensus: &'a Consensus<R>,
    pub(super) member_id: u64,
}

impl<R: Runtime> LeaseLeader<'_, R> {
    /// Hands a keep-alive to the leader, once. `None` without a known leader. The outcome may be a refusal.
    pub(super) fn submit_keep_alive(&self, id: LeaseId) -> Option<oneshot::Receiver<KeepAliveOutcome>> {
        let queues = self.lessor;
        let leader = self.consensus.leadership().leader()?;
        let is_own = leader == self.member_id;
        let queue = if is_own { &queues.keep_alives } else { &queues.forwarded_keep_alives };
        Some(queue.push(id))
    }

    /// Waits for the outcome of a submitted keep-alive. Calls the leader again if it was refused.
    pub(super) async fn finish_keep_alive(
        &self,
        outcome: oneshot::Receiver<KeepAliveOutcome>,
        id: LeaseId,
        deadline: Instant,
    ) -> Result<i64, CallError> {
        match timeout::<R, _>(deadline - R::now(), outcome).await {
            Some(Ok(Ok(ttl))) => Ok(ttl),
            Some(_) => {
                sometimes!("a refused keep-alive is sent again");
                self.keep_alive_by_leader(id, deadline).await
            }
            None => Err(CallError::NoLeader),
        }
    }

    /// Renews a lease. Returns its granted TTL in seconds, 0 for an unknown lease.
    pub(super) async fn keep_alive_by_leader(
        &self,
        id: LeaseId,
        deadline: Instant,
    ) -> Result<i64, CallError> {
        let request = KeepAlive { queues: self.lessor, id };
        self.consensus.call_leader(&request, deadline).await
    }

    /// Reads this member's lease clock for each of `ids`, if a quorum confirms that it leads.
    pub async fn read_own_clock(&self, ids: Vec<LeaseId>) -> Result<Vec<Reading>, Refusal> {
        let index = self.consensus.read_index_here().await?;
        let Renewals { clock_ms, renewed_ms } =
            self.lessor.ask_keeper(ids).await.ok_or(Refusal::NotLeader)?;
        // A lease may have been returned during the round.
        let index = index.max(self.consensus.committed_index());
        let idle_ms = |renewed_ms: Option<u64>| renewed_ms.map_or(0, |at_ms| clock_ms.saturating_sub(at_ms));
        Ok(renewed_ms.into_iter().map(|it| Reading { index, clock_ms, idle_ms: idle_ms(it) }).collect())
    }

    /// The lease clock, and by ID the last renewals that this member has in memory, if it leads.
    pub(super) async fn last_renewals(&self, leases: &Leases) -> (u64, Vec<(LeaseId, u64)>) {
        let (mut now_ms, mut all) = (leases.clock(), Vec::new());
        let mut next = self.consensus.leadership().is_leader().then_some(LeaseId::MIN);
        while let Some(first) = next {
            let mut ids: Vec<LeaseId> =
                leases.from(first).map(|(id, _)| id).take(knob!(PAGE, 2) + 1).collect();
            next = if ids.len() > knob!(PAGE, 2) { ids.pop() } else { None };
            let Some(page) = self.lessor.ask_keeper(ids.clone()).await else { break };
            now_ms = page.clock_ms;
            all.extend(ids.into_iter().zip(page.renewed_ms).filter_map(|(id, at_ms)| Some((id, at_ms?))));
            if next.is_some() {
                yield_to_io::<R>().await;
            }
        }
        (now_ms, all)
    }

    /// Renews leases for another member. Returns their granted TTLs.
    pub async fn keep_alive_for_peer(&self, ids: Vec<LeaseId>) -> Result<Vec<i64>, Refusal> {
        if !self.consensus.leadership().is_leader() {
            return Err(Refusal::NotLeader);
        }
        let outcomes = self.lessor.keep_alives.push_all(ids);
        let mut ttls = Vec::with_capacity(outcomes.len());
        for outcome in outcomes {
            ttls.push(outcome.await.unwrap_or(Err(Refusal::Stopped))?);
        }
        Ok(ttls)
    }
}

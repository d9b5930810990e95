//! Lease requests that only the leader can serve: keep-alives and readings of the lease clock.
//!
//! Both are queued: for the renewer on the leader, and for `forward` on a follower.

use std::sync::Mutex;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::clock::LeaseClock;
use super::delegated::Delegated;
use crate::metrics::{Counter, Page};
use crate::raft::{CallError, Consensus, LeaderRequest};
use crate::runtime::channel::batch_queue::Queued;
use crate::runtime::channel::{BatchQueue, Notify, oneshot};
use crate::runtime::{Instant, Runtime, lock, timeout};
use crate::state::View;
use crate::state::v2::Timer;
use crate::store::codec::lease_reading::Reading;
use crate::store::codec::peer::Refusal;
use crate::types::{Gauges, LeaseId};

/// Outcome of a keep-alive: the granted TTL in seconds, 0 for an unknown lease.
pub(super) type KeepAliveOutcome = Result<i64, Refusal>;
/// Keep-alives taken from a queue.
pub(super) type KeepAlives = Vec<Queued<LeaseId, KeepAliveOutcome>>;

/// What a member knows of leases beyond the replicated state: requests that wait for the leader, and its clock.
pub(in crate::node) struct Lessor {
    /// Keep-alives for the renewer of this member, which refuses them unless the member leads.
    pub(super) keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Those of them that wait for the keeper's next tick.
    pub(super) for_tick: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Keep-alives for another member.
    pub(super) forwarded_keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Readings of another member's clock.
    pub(super) forwarded_readings: BatchQueue<LeaseId, Result<Reading, Refusal>>,
    /// Present while this member leads and all its ticks in flight are delegating ones. It is locked before a view is
    /// taken, so that the two agree.
    pub(super) delegated: Mutex<Option<Delegated>>,
    renewals: Counter,
    /// The running lease clock while this member leads.
    clock: Mutex<Option<LeaseClock>>,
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
            for_tick: BatchQueue::default(),
            delegated: Mutex::default(),
            renewals: Counter::default(),
            clock: Mutex::default(),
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

    /// Answers a keep-alive as the leader.
    #[cfg_attr(
        not(mutants),
        expect(clippy::extra_unused_type_parameters, reason = "only the simulator observes it")
    )]
    pub(super) fn acknowledge<R: Runtime>(&self, keep_alive: Queued<LeaseId, KeepAliveOutcome>, ttl: i64) {
        #[cfg(mutants)]
        R::observe(crate::runtime::Observation::KeepAliveAnswered { id: keep_alive.request, ttl });
        self.renewals.add(u64::from(ttl > 0 || mutant!(FailedRenewalsCounted)));
        mutant!(UnknownLeaseUnanswered => if ttl == 0 { return });
        // Sending fails if the client gave up at its deadline.
        let _ = keep_alive.response.send(Ok(ttl));
    }

    pub(in crate::node) fn metrics(&self, page: &mut Page) {
        page.counter(
            "etcd_debugging_lease_renewed_total",
            "Leases that this member has renewed as the leader.",
        )
        .value(self.renewals.get());
    }

    pub(super) fn clock(&self) -> Option<LeaseClock> {
        *lock(&self.clock)
    }

    pub(super) fn set_clock(&self, clock: Option<LeaseClock>) {
        *lock(&self.clock) = clock;
    }

    /// Adds the gauges of the queues.
    pub(in crate::node) fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("lease.queued_keep_alives", self.keep_alives.len() + self.for_tick.len());
        gauges.add("lease.delegated", lock(&self.delegated).as_ref().map_or(0, Delegated::len));
        gauges.add("lease.forwarded_keep_alives", self.forwarded_keep_alives.len());
        gauges.add("lease.forwarded_readings", self.forwarded_readings.len());
    }

    /// Fails queued and later requests.
    pub(super) fn close(&self) {
        self.keep_alives.close();
        self.for_tick.close();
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
        Ok(self.0.read_own_clock(&[self.1]).await?[0])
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
    pub async fn read_own_clock(&self, ids: &[LeaseId]) -> Result<Vec<Reading>, Refusal> {
        let consensus = self.consensus;
        let index = consensus.read_index_here().await?;
        let term = consensus.leadership().term();
        let clock = self.lessor.clock().filter(|clock| clock.term == term);
        let clock = clock.ok_or(Refusal::NotLeader)?;
        let clock_ms = clock.at(R::now());
        let delegated = lock(&self.lessor.delegated);
        // A lease may have been returned during the round.
        let index = index.max(consensus.committed_index());
        let idle_ms = |id| Some(clock_ms.saturating_sub(delegated.as_ref()?.renewed_ms(id)?));
        Ok(ids.iter().map(|id| Reading { index, clock_ms, idle_ms: idle_ms(*id).unwrap_or(0) }).collect())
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

/// Whether a TTL waits for the tick that starts it.
pub(super) fn has_unsettled(view: &View) -> bool {
    view.leases().has_pending()
        || matches!(view.v2().first_timer(), Some(Timer::Imported | Timer::Pending { .. }))
}

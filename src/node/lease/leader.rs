//! Lease requests that only the leader can serve: keep-alives and readings of the lease clock.
//!
//! The leader's keeper takes all queued keep-alives into one tick and responds once the tick is applied,
//! so an acknowledged renewal survives a change of leader. A follower forwards its queued requests in one
//! message.

use std::sync::Mutex;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::clock::{ClockReading, LeaseClock};
use crate::codec::peer::{Refusal, Reply, Request};
use crate::raft::{CallError, Consensus, LeaderRequest};
use crate::runtime::channel::batch_queue::{Queued, respond_to_all};
use crate::runtime::channel::{BatchQueue, Notify, oneshot};
use crate::runtime::{Instant, Runtime, lock, timeout};
use crate::state::View;
use crate::types::limits::MAX_TICK_RENEWALS;
use crate::types::{Gauges, LeaseId};
use crate::v2::Timer;

/// Outcome of a keep-alive: the granted TTL in seconds, 0 for an unknown lease.
pub(super) type KeepAliveOutcome = Result<i64, Refusal>;
/// Keep-alives taken from a queue.
pub(super) type KeepAlives = Vec<Queued<LeaseId, KeepAliveOutcome>>;

/// What a member knows of leases beyond the replicated state: requests that wait for the leader, and its clock.
pub(in crate::node) struct Lessor {
    /// Keep-alives for the keeper of this member, which refuses them unless the member leads.
    pub(super) keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Keep-alives for another member.
    forwarded_keep_alives: BatchQueue<LeaseId, KeepAliveOutcome>,
    /// Readings of another member's clock.
    forwarded_readings: BatchQueue<(), Result<ClockReading, Refusal>>,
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
            clock: Mutex::default(),
            granted: Notify::new(),
            ids: Mutex::new(ids),
        }
    }

    /// Notes a published state.
    pub fn published(&self, view: &View) {
        if has_unsettled(view) && !mutant!(GrantWakesNobody) {
            self.granted.notify_one();
        }
    }

    pub(super) fn pick_id(&self) -> LeaseId {
        let mut rng = lock(&self.ids);
        loop {
            let id = (rng.next_u64() >> 1).cast_signed();
            if id != 0 {
                return id;
            }
        }
    }

    /// Takes as many keep-alives as one tick may renew.
    pub(super) fn take_keep_alives(&self) -> KeepAlives {
        self.keep_alives.take_queued(MAX_TICK_RENEWALS)
    }

    pub(super) fn clock(&self) -> Option<LeaseClock> {
        *lock(&self.clock)
    }

    pub(super) fn set_clock(&self, clock: Option<LeaseClock>) {
        *lock(&self.clock) = clock;
    }

    /// Adds the gauges of the queues.
    pub(in crate::node) fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("lease.queued_keep_alives", self.keep_alives.len());
        gauges.add("lease.forwarded_keep_alives", self.forwarded_keep_alives.len());
        gauges.add("lease.forwarded_readings", self.forwarded_readings.len());
    }

    /// Fails queued and later requests.
    pub(super) fn close(&self) {
        self.keep_alives.close();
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

/// Reads the leader's lease clock.
pub(super) struct ReadLeaseClock<'a, R: Runtime>(pub LeaseLeader<'a, R>);

impl<R: Runtime> LeaderRequest for ReadLeaseClock<'_, R> {
    type Response = ClockReading;

    async fn serve(&self) -> Result<ClockReading, Refusal> {
        self.0.read_own_clock().await
    }

    async fn forward(&self, _leader: u64) -> Result<ClockReading, Refusal> {
        self.0.lessor.forwarded_readings.push(()).await.unwrap_or(Err(Refusal::Stopped))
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

    /// Reads this member's lease clock, if a quorum confirms that it leads.
    pub async fn read_own_clock(&self) -> Result<ClockReading, Refusal> {
        let consensus = self.consensus;
        let index = consensus.read_index_here().await?;
        let term = consensus.leadership().term();
        let clock = self.lessor.clock().filter(|clock| clock.term == term);
        mutant!(TtlWithoutClock => if clock.is_none() { return Ok(ClockReading { index, clock_ms: 0 }) });
        let clock = clock.ok_or(Refusal::NotLeader)?;
        let clock_ms = clock.at(R::now());
        mutant!(TtlElapsedTwice => let clock_ms = clock_ms + (clock_ms - clock.clock_ms));
        Ok(ClockReading { index, clock_ms })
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

/// Forwards keep-alives to the leader. Runs until its task is dropped.
pub(super) async fn forward_keep_alives<R: Runtime>(leader: LeaseLeader<'_, R>) {
    loop {
        let batch = leader.lessor.forwarded_keep_alives.take(MAX_TICK_RENEWALS).await;
        let ids: Vec<LeaseId> = batch.iter().map(|queued| queued.request).collect();
        let ttls = match leader.consensus.send_to_leader(Request::LeaseKeepAlive(ids)).await {
            Some(Reply::LeaseKeepAlive(Ok(ttls))) if ttls.len() == batch.len() => Ok(ttls),
            Some(Reply::LeaseKeepAlive(Err(refusal))) => Err(refusal),
            _ => Err(Refusal::NotLeader),
        };
        match ttls {
            Ok(ttls) if mutant!(KeepAliveTtlsReversed if ttls.first() != ttls.last()) => {
                respond(batch, &ttls.into_iter().rev().collect::<Vec<_>>());
            }
            Ok(ttls) => respond(batch, &ttls),
            Err(refusal) => respond_to_all(batch, &Err(refusal)),
        }
    }
}

/// Forwards readings of the lease clock to the leader. Runs until its task is dropped.
pub(super) async fn forward_readings<R: Runtime>(leader: LeaseLeader<'_, R>) {
    loop {
        let batch = leader.lessor.forwarded_readings.take(usize::MAX).await;
        let reading = match leader.consensus.send_to_leader(Request::LeaseClock).await {
            Some(Reply::LeaseClock(reading)) => reading,
            _ => Err(Refusal::NotLeader),
        };
        respond_to_all(batch, &reading.map(|(index, clock_ms)| ClockReading { index, clock_ms }));
    }
}

/// Responds to each keep-alive with its TTL.
pub(super) fn respond(keep_alives: KeepAlives, ttls: &[i64]) {
    for (queued, ttl) in keep_alives.into_iter().zip(ttls) {
        mutant!(UnknownLeaseUnanswered => if *ttl == 0 { continue });
        // Sending fails if the client gave up at its deadline.
        let _ = queued.response.send(Ok(*ttl));
    }
}

/// Whether a TTL waits for the tick that starts it.
pub(super) fn has_unsettled(view: &View) -> bool {
    view.leases().has_pending()
        || matches!(view.v2().first_timer(), Some(Timer::Imported | Timer::Pending { .. }))
}

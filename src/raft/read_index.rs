//! Read indexes for linearizable reads.
//!
//! One quorum round of the leader serves all reads that were queued when it began. A read that arrives
//! during a round needs another one: the round may have confirmed a commit index that is older than
//! the read.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::confirm::Confirmed;
use super::leader_call::{CallError, LeaderRequest};
use super::{Consensus, RaftMember};
use crate::runtime::channel::batch_queue::{Queued, respond_to_all};
use crate::runtime::channel::{BatchQueue, Pace};
use crate::runtime::{Either, Instant, Observation, Runtime, select, timeout};
use crate::state::{ReadSet, View};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request};
use crate::types::Gauges;

/// A read index; `None` for an empty log.
type Outcome = Result<Option<u64>, Refusal>;

/// Reads that wait for a read index.
#[derive(Default)]
pub(super) struct ReadQueues {
    /// Served by a quorum round of this member.
    local: BatchQueue<(), Outcome>,
    /// Served by the leader, another member.
    forwarded: BatchQueue<(), Outcome>,
    /// Numbers the reads for the simulator's checks.
    next_read: AtomicU64,
}

impl ReadQueues {
    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("raft.queued_reads", self.local.len());
        gauges.add("raft.forwarded_reads", self.forwarded.len());
    }

    /// Fails queued and later reads.
    pub fn close(&self) {
        self.local.close();
        self.forwarded.close();
    }
}

impl LeaderRequest for ReadQueues {
    type Response = Option<u64>;

    async fn serve(&self) -> Outcome {
        self.local.push(()).await.unwrap_or(Err(Refusal::Stopped))
    }

    async fn forward(&self, _leader: u64) -> Outcome {
        self.forwarded.push(()).await.unwrap_or(Err(Refusal::Stopped))
    }
}

impl<R: Runtime> Consensus<R> {
    /// The log index that a read beginning now must see applied; `None` for an empty log. Errors: NoLeader,
    /// Stopped.
    pub async fn read_index(&self, deadline: Instant) -> Result<Option<u64>, CallError> {
        let read = self.member.reads.next_read.fetch_add(1, Ordering::Relaxed);
        R::observe(Observation::ReadBegan { read });
        let index = if mutant!(ReadIndexWithoutRound) {
            self.member.store.applied.get()
        } else {
            self.call_leader(&self.member.reads, deadline).await?
        };
        R::observe(Observation::ReadIndex { read, index });
        Ok(index)
    }

    /// As [`Consensus::read_index`], by a quorum round of this member, once. Success proves that this member
    /// led when it was called.
    pub async fn read_index_here(&self) -> Result<Option<u64>, Refusal> {
        self.member.reads.serve().await
    }

    /// The same by a round of its own, for a caller that batches its requests.
    pub(crate) async fn confirm_leadership(&self) -> Result<Confirmed, Refusal> {
        self.member.confirm().await
    }

    /// Whether this member has applied and published the entry at `index`. Takes no lock.
    pub(crate) fn has_applied(&self, index: u64) -> bool {
        self.member.store.applied.includes(index)
    }

    /// The term of the last applied entry.
    pub(crate) fn applied_term(&self) -> u64 {
        self.member.store.milestones.borrow().term
    }

    /// As [`Consensus::wait_applied`], for an index that a leader has named after an entry of `term` was applied. Returns
    /// false if an entry of a later term comes first: the log of a new leader may end before the index.
    pub(crate) async fn reaches(&self, index: u64, term: u64, deadline: Instant) -> Result<bool, CallError> {
        match select(self.wait_applied(index, deadline), self.member.store.term_applied_after(term)).await {
            Either::First(applied) => applied.map(|()| true),
            Either::Second(()) => Ok(false),
        }
    }

    /// A view for `read` that is ahead of the published one, and has the entry at `index`.
    pub(crate) fn preview(&self, index: u64, read: ReadSet<'_>) -> Option<View> {
        let previewed = self.member.store.preview.borrow().clone()?;
        (previewed.index >= index).then(|| previewed.preview.view_for(read))?
    }

    /// Completes if a large delete holds up the entry at `index`, but `read` need not wait for it.
    pub(crate) async fn previewed(&self, index: u64, read: ReadSet<'_>) -> View {
        let mut previews = self.member.store.preview.subscribe();
        // Waiting cannot fail: `self` holds the sender.
        let _ = previews.wait_for(|it| it.as_ref().is_some_and(|it| it.index >= index)).await;
        match self.preview(index, read) {
            Some(view) => view,
            None => std::future::pending().await,
        }
    }

    /// Waits until this member has applied `index`. Errors: NoLeader after `deadline`, Stopped.
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), CallError> {
        let Some(applied) = self.member.store.applied.wait(index) else { return Ok(()) };
        match timeout::<R, _>(deadline - R::now(), applied).await {
            Some(Ok(())) => {
                R::observe(Observation::WaitEnded { index });
                assert!(self.has_applied(index), "a wait for an entry succeeds only once it is applied");
                Ok(())
            }
            Some(Err(_)) => Err(CallError::Stopped),
            None => Err(CallError::NoLeader),
        }
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Runs quorum rounds for queued reads. Runs until its task is dropped.
    pub async fn serve_reads(self: Arc<Self>) {
        let queue = &self.reads.local;
        match Pace::new(1)
            .serve::<R, _, _, _>(queue, || self.serve_batch(queue.take_queued(usize::MAX)))
            .await {}
    }

    async fn serve_batch(&self, reads: Vec<Queued<(), Outcome>>) {
        let outcome = self.confirm().await.map(|confirmed| Some(confirmed.index));
        sometimes!("a read arrives during a quorum round", !self.reads.local.is_empty());
        respond_to_all(reads, &outcome);
    }

    /// Forwards queued reads to the leader, all in one message. Runs until its task is dropped.
    pub async fn forward_reads(self: Arc<Self>) {
        let queue = &self.reads.forwarded;
        match Pace::new(1).serve::<R, _, _, _>(queue, || self.ask_leader(queue.take_queued(usize::MAX))).await {}
    }

    async fn ask_leader(&self, reads: Vec<Queued<(), Outcome>>) {
        let outcome = match self.send_to_leader(Purpose::Control, Request::ReadIndex).await {
            Some(Reply::ReadIndex(outcome)) => outcome,
            _ if mutant!(FailedReadIndexCountsAsEmptyLog) => Ok(None),
            _ => Err(Refusal::NotLeader),
        };
        respond_to_all(reads, &outcome);
    }
}

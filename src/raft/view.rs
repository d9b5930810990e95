//! The leader as this member knows it, and this member's own role.

use std::sync::Mutex;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::{RaftDataMetrics, RaftServerMetrics};
use openraft::type_config::alias::WatchReceiverOf;

use super::adapter::state_machine::StateMachine;
use super::adapter::type_config::TypeConfig;
use crate::metrics::Counter;
use crate::runtime::{Instant, Role, Runtime, lock};
use crate::types::Vote;

type Raft<R> = openraft::Raft<TypeConfig<R>, StateMachine<R>>;
type ServerMetrics<R> = WatchReceiverOf<TypeConfig<R>, RaftServerMetrics<TypeConfig<R>>>;
type DataMetrics<R> = WatchReceiverOf<TypeConfig<R>, RaftDataMetrics<TypeConfig<R>>>;

/// The leader of a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leader {
    pub id: u64,
    pub term: u64,
}

impl Leader {
    /// openraft names the member of the last committed vote, even if that is this one and it has stepped down. A removed
    /// leader does that, and never hears of its successor.
    pub(super) fn of<R: Runtime>(server: &RaftServerMetrics<TypeConfig<R>>) -> Option<Leader> {
        let id = server.current_leader?;
        let has_stepped_down = id == server.id && server.state != ServerState::Leader;
        mutant!(RemovedLeaderStillLeads => let has_stepped_down = false);
        (!has_stepped_down).then_some(Leader { id, term: server.vote.leader_id.term })
    }

    /// The vote of its followers.
    pub fn vote(self) -> Vote {
        Vote { term: self.term, voted_for: Some(self.id), committed: true }
    }
}

/// Leadership of the cluster, followed through openraft's metrics.
pub struct RaftView<R: Runtime> {
    pub(super) member_id: u64,
    pub(super) election_timeout: Duration,
    /// Vote, role, leader and membership.
    pub(super) server: ServerMetrics<R>,
    /// Log positions and replication.
    pub(super) data: DataMetrics<R>,
    /// Time of the last message from a leader.
    pub(super) last_contact: Mutex<Option<Instant>>,
    /// The leader with the latest term that has sent a message, and the arrival of its last one.
    heard: Mutex<Option<(Leader, Instant)>>,
    /// Number of times that there was a new leader.
    pub(super) changes: Counter,
}

impl<R: Runtime> RaftView<R> {
    /// The leadership as `raft` reports it.
    pub(super) fn new(member_id: u64, election_timeout: Duration, raft: &Raft<R>) -> Self {
        let (server, data) = (raft.server_metrics(), raft.data_metrics());
        let (last_contact, changes) = (Mutex::new(None), Counter::default());
        RaftView { member_id, election_timeout, server, data, last_contact, heard: Mutex::default(), changes }
    }

    /// The last known leader, which may have failed since.
    pub fn leader(&self) -> Option<u64> {
        self.current().map(|leader| leader.id)
    }

    /// The same with its term.
    pub(super) fn current(&self) -> Option<Leader> {
        Leader::of(&self.server.borrow_watched())
    }

    /// A new leader that openraft does not report yet, because this member is still saving its vote. That takes seconds
    /// on a slow disk, and requests must not wait for it.
    pub(super) fn unsaved(&self) -> Option<Leader> {
        let (heard, _) = (*lock(&self.heard))?;
        let vote = self.server.borrow_watched().vote;
        ((heard.term, true) > (vote.leader_id.term, vote.committed)).then_some(heard)
    }

    /// Notes a message from the leader with `vote`, before it waits for the disk.
    pub(super) fn note_message(&self, vote: Vote, arrived: Instant) {
        let mut heard = lock(&self.heard);
        if vote.committed && heard.is_none_or(|(leader, at)| (leader.term, at) < (vote.term, arrived)) {
            *heard = vote.voted_for.map(|id| (Leader { id, term: vote.term }, arrived));
        }
    }

    /// Whether another member leads and reaches this one, whatever this member's disk does.
    pub(super) fn hears_leader(&self) -> bool {
        mutant!(LaggingMemberServesNothing => return false);
        let heard = *lock(&self.heard);
        heard.is_some_and(|(leader, at)| R::now() - at < self.election_timeout && leader.term >= self.term())
    }

    /// Waits until `accept` returns a value for the last known leader. Never completes after openraft has ended.
    async fn wait_for<T>(&self, accept: impl Fn(Option<Leader>) -> Option<T>) -> T {
        let mut server = self.server.clone();
        loop {
            let leader = Leader::of(&server.borrow_and_update());
            if let Some(value) = accept(leader) {
                return value;
            }
            if server.changed().await.is_err() {
                // Its last metrics stay as they are. A caller that tried again would loop without a pause.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until the last known leader is another than `known`.
    pub(super) async fn changed_from(&self, known: Option<Leader>) {
        self.wait_for(|current| (current != known).then_some(())).await;
    }

    /// Whether `leader` is the last known one, or the [unsaved](Self::unsaved) one.
    pub(super) fn knows(&self, leader: Leader) -> bool {
        self.current() == Some(leader) || self.unsaved() == Some(leader)
    }

    /// Waits until this member knows that the time of `leader` is over.
    pub(super) async fn replaced(&self, leader: Leader) {
        self.wait_for(|_| (!self.knows(leader)).then_some(())).await;
    }

    /// The same, but an unsaved successor is enough.
    pub(super) async fn superseded(&self, leader: Leader) {
        self.wait_for(|current| (self.unsaved().or(current) != Some(leader)).then_some(())).await;
    }

    /// Whether this member is the last known leader.
    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.member_id)
    }

    /// The term of the current vote.
    pub fn term(&self) -> u64 {
        self.server.borrow_watched().vote.leader_id.term
    }

    /// The leader, if it was active within the last election timeout. The leader itself counts as active
    /// while a quorum replies to it, because openraft does not demote a leader that has lost its quorum.
    pub fn active_leader(&self) -> Option<u64> {
        let leader = self.leader()?;
        let last_contact = if leader == self.member_id {
            if self.is_only_voter() {
                return Some(leader);
            }
            let data = self.data.borrow_watched();
            data.last_quorum_acked.as_ref().map(|at| (**at).into_inner())
        } else {
            *lock(&self.last_contact)
        };
        last_contact.filter(|at| R::now() - *at < self.election_timeout).map(|_| leader)
    }

    /// Whether a leader was active within the last election timeout, even if its successor is being elected.
    pub(super) fn was_led_recently(&self) -> bool {
        let is_recent = |at: Instant| R::now() - at < self.election_timeout;
        self.active_leader().is_some()
            || lock(&self.last_contact).is_some_and(is_recent)
            || self.hears_leader()
    }

    /// Whether this member is a quorum by itself. No other member then acknowledges its leadership.
    pub(super) fn is_only_voter(&self) -> bool {
        let server = self.server.borrow_watched();
        server.membership_config.voter_ids().all(|id| id == self.member_id)
    }

    /// Notes that a message from the leader of the current term has `arrived`. A slow disk may have held it up since.
    pub(super) fn note_contact(&self, arrived: Instant) {
        let mut last_contact = lock(&self.last_contact);
        *last_contact = Some(arrived).max(*last_contact);
    }

    /// Waits until openraft has reported `term` or a later one. Without this wait the first responses after a
    /// start would have the term 0.
    pub(super) async fn wait_for_term(&self, term: u64) {
        // An error means that openraft has already ended.
        let _ = self.server.clone().wait_until(|server| server.vote.leader_id.term >= term).await;
    }

    /// Waits until this member leads. Returns the term.
    pub async fn elected(&self) -> u64 {
        self.wait_for(|leader| leader.filter(|leader| leader.id == self.member_id)).await.term
    }

    /// Waits until this member does not lead in `term` any more.
    pub async fn deposed(&self, term: u64) {
        self.replaced(Leader { id: self.member_id, term }).await;
    }
}

/// openraft's state of a member as a role.
pub(super) fn role(state: ServerState) -> Role {
    match state {
        ServerState::Leader => Role::Leader,
        ServerState::Candidate => Role::Candidate,
        ServerState::Learner => Role::Learner,
        _ => Role::Follower,
    }
}

//! Finds out what became of a proposal whose leader did not reply, so that it can be sent again and still takes effect
//! once.
//!
//! A leader appends a proposal only under a valid [`Ticket`]. The sender has passed every log entry that could be the
//! proposal once it has applied
//! - an entry of a later term than the ticket's, or
//! - the leader's log as it was when the leader voided the ticket. That is for a connection that broke while its leader
//!   lives.
//!
//! If it has not met the proposal by then, no member ever will. No step depends on a clock.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::raft::Precondition;
use rand_chacha::rand_core::Rng;
use tokio::sync::{RwLock, RwLockReadGuard};

use super::RaftMember;
use super::adapter::type_config::CommittedLeaderId;
use super::leader_call::Miss;
use super::view::Leader;
use crate::runtime::{Runtime, select};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request, Ticket};

/// Timeout of a request to void a ticket.
const VOID_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two such requests.
const VOID_RETRY: Duration = Duration::from_millis(50);

/// The tickets that this member issues, and those of others that it has voided.
pub(super) struct Tickets {
    sender: u64,
    epoch: AtomicU64,
    /// The last void epoch by term and sender. Locked for reading from the check of a ticket until openraft has its
    /// proposals.
    void: RwLock<VoidEpochs>,
}

type VoidEpochs = BTreeMap<(u64, u64), u64>;

/// Keeps a ticket valid.
pub(super) type Admission<'a> = RwLockReadGuard<'a, VoidEpochs>;

impl Tickets {
    pub fn new(mut rng: impl Rng) -> Self {
        Tickets { sender: rng.next_u64(), epoch: AtomicU64::new(0), void: RwLock::default() }
    }

    /// A ticket for proposals of this member.
    pub fn issue(&self, term: u64) -> Ticket {
        Ticket { term, sender: self.sender, epoch: self.epoch.load(Ordering::Relaxed) }
    }

    /// Errors: NotLeader if the ticket is void. openraft checks its term.
    pub async fn admit(&self, ticket: Ticket) -> Result<Admission<'_>, Refusal> {
        let void = self.void.read().await;
        let is_void = void.get(&(ticket.term, ticket.sender)).is_some_and(|last| ticket.epoch <= *last);
        mutant!(VoidTicketAdmitted if is_void => let is_void = false);
        if is_void { Err(Refusal::NotLeader) } else { Ok(void) }
    }

    async fn void(&self, ticket: Ticket) {
        let mut void = self.void.write().await;
        void.retain(|(term, _), _| *term >= ticket.term);
        let last = void.entry((ticket.term, ticket.sender)).or_default();
        *last = ticket.epoch.max(*last);
    }
}

/// An attempt at another member.
#[derive(Clone, Copy)]
pub(super) struct Sent {
    pub leader: Leader,
    pub ticket: Ticket,
    /// What this member had applied before. The proposal is not among it.
    applied: Option<u64>,
}

impl<R: Runtime> RaftMember<R> {
    /// A ticket for a proposal of the leader itself. It is valid while the term lasts.
    pub(super) fn current_ticket(&self) -> Ticket {
        self.tickets.issue(self.leadership.term())
    }

    /// Begins an attempt at `leader`, another member.
    pub(super) fn begin_attempt(&self, leader: Leader) -> Sent {
        Sent { leader, ticket: self.tickets.issue(leader.term), applied: self.store.applied.get() }
    }

    /// Waits until this member has passed every entry that the attempt may have appended.
    pub(super) async fn settle(&self, sent: Sent) -> Miss {
        mutant!(AppendedWriteRefused => return Refusal::Unknown.into());
        select(self.term_applied_after(sent.leader.term), self.apply_voided(sent)).await;
        self.passed(sent.leader.term, sent.applied)
    }

    /// The same for an attempt on this member, which led in `term`.
    pub(super) async fn settle_own(&self, term: u64) -> Miss {
        let mut stopped = self.stopped.subscribe();
        select(self.term_applied_after(term), stopped.wait_for(|stopped| *stopped)).await;
        if self.is_stopped() { Refusal::Unknown.into() } else { self.passed(term, None) }
    }

    fn passed(&self, term: u64, applied: Option<u64>) -> Miss {
        let snapshot = self.store.milestones.borrow().snapshot;
        let may_hold = snapshot.is_some_and(|last| last.term >= term && Some(last.index) > applied);
        if may_hold && !mutant!(SkippedProposalSentAgain) { Miss::Skipped } else { Miss::Passed }
    }

    async fn term_applied_after(&self, term: u64) {
        mutant!(LostProposalWaits => std::future::pending::<()>().await);
        self.store.term_applied_after(term).await;
    }

    /// Lets the leader void the ticket, and applies its log. Never completes once that leader is replaced.
    async fn apply_voided(&self, Sent { leader, ticket, .. }: Sent) {
        self.tickets.epoch.fetch_max(ticket.epoch + 1, Ordering::Relaxed);
        while self.leadership.knows(leader) && !mutant!(ResetProposalWaits) {
            let void = self.peers.call(leader.id, Purpose::Forward, Request::Void(ticket), VOID_TIMEOUT);
            if let Ok(Reply::ReadIndex(Ok(Some(index)))) = void.await {
                sometimes!("a leader voids the ticket of a broken connection");
                let Some(applied) = self.store.applied.wait(index) else { return };
                if applied.await.is_ok() {
                    return;
                }
            }
            R::sleep(VOID_RETRY).await;
        }
        std::future::pending().await
    }

    /// Voids a ticket of another member. Returns the end of the log. Errors: NotLeader unless this member leads in the
    /// ticket's term.
    pub(super) async fn void_ticket(&self, ticket: Ticket) -> Result<Option<u64>, Refusal> {
        self.tickets.void(ticket).await;
        let (own, committed_leader_id) = (self.local.member_id, CommittedLeaderId::new(ticket.term));
        // openraft serves this behind the proposals that were admitted before.
        let log_end = self.raft.with_raft_state(move |state| {
            let leads = state.vote_ref().leader_id.voted_for == own
                && Precondition::CommittedLeaderId { committed_leader_id }.ensure_satisfied(state).is_ok();
            leads.then(|| state.log_ids.last().map(|last| last.index))
        });
        log_end.await.map_err(|_| Refusal::Stopped)?.ok_or(Refusal::NotLeader)
    }
}

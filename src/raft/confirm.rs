//! The quorum round that proves that this member still leads.
//!
//! A later leader needs the votes of a quorum, and a member saves its vote before it grants it. So if a quorum has no
//! vote of a later term, nobody else can have committed anything before the round began. The answers wait for no disk,
//! and rounds may overlap.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::ServerState;

use super::RaftMember;
use super::peer::reply_of;
use super::view::Leader;
use crate::runtime::{Either, Runtime, select, timeout};
use crate::store::codec::peer::{Purpose, Refusal, Reply, Request};
use crate::types::Vote;

/// Unanswered requests beyond which a voter is not asked. Rounds go on without a slow one, and must not bury its
/// heartbeats.
const MAX_UNANSWERED: usize = 128;
/// Pause before a voter is tried again.
const RETRY: Duration = Duration::from_millis(20);

/// The result of a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Confirmed {
    pub term: u64,
    /// No later entry was committed when the round began.
    pub index: u64,
}

impl<R: Runtime> RaftMember<R> {
    /// Runs one round. Errors: NotLeader, also without a quorum; Stopped.
    pub(super) async fn confirm(&self) -> Result<Confirmed, Refusal> {
        let limit = self.leadership.election_timeout;
        if !self.peers.reaches_quorum(limit) || !self.leadership.is_leader() || self.is_saving_later_vote() {
            return Err(Refusal::NotLeader);
        }
        timeout::<R, _>(2 * limit, self.round()).await.unwrap_or(Err(Refusal::NotLeader))
    }

    /// Whether openraft waits for the disk, and still reports a term that is over.
    fn is_saving_later_vote(&self) -> bool {
        self.wal.vote().is_some_and(|vote| vote.term > self.leadership.term())
    }

    async fn round(&self) -> Result<Confirmed, Refusal> {
        let state = self.raft.with_raft_state(|state| {
            let term = state.vote_ref().leader_id.term;
            // Until it has committed an entry of its own, a leader does not know which earlier ones are committed.
            let committed = state.local_committed().filter(|at| at.leader_id.term == term);
            let confirmed = Confirmed { term, index: committed.or(state.log_ids.last())?.index };
            (state.server_state == ServerState::Leader)
                .then(|| (confirmed, state.membership_state.effective().clone()))
        });
        let (confirmed, membership) = state.await.map_err(|_| Refusal::Stopped)?.ok_or(Refusal::NotLeader)?;
        let leader = Leader { id: self.local.member_id, term: confirmed.term };
        let others = membership.voter_ids().filter(|id| *id != leader.id);
        let mut answers: FuturesUnordered<_> =
            others.map(|voter| self.ask_voter(voter, leader.vote())).collect();
        let (sets, mut agreed) = (membership.membership().get_joint_config(), BTreeSet::from([leader.id]));
        while !sets.iter().all(|set| 2 * set.intersection(&agreed).count() > set.len()) {
            match select(answers.next(), self.leadership.replaced(leader)).await {
                Either::First(Some(voter)) => agreed.extend(voter),
                Either::First(None) | Either::Second(()) => return Err(Refusal::NotLeader),
            }
        }
        Ok(confirmed)
    }

    /// Returns `voter` if it has no later vote.
    async fn ask_voter(&self, voter: u64, vote: Vote) -> Option<u64> {
        loop {
            let link = self
                .peers
                .link(voter, Purpose::Control)
                .ok()
                .filter(|it| it.open_requests() < MAX_UNANSWERED);
            if let Some(reply) = link.map(|link| link.submit(Request::Confirm(vote))) {
                match reply_of(reply).await {
                    Ok(Reply::Appended) => return Some(voter),
                    Ok(Reply::HigherVote(_)) => return None,
                    _ => {}
                }
            }
            R::sleep(RETRY).await;
        }
    }

    /// A voter's answer to the leader with `vote`.
    pub(super) fn answer_leader(&self, vote: Vote) -> Reply {
        if self.is_possible(vote.term) {
            self.leadership.note_message(vote, R::now());
        }
        self.wal.vote().filter(|own| own.term > vote.term).map_or(Reply::Appended, Reply::HigherVote)
    }
}

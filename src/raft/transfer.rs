//! Transfers of leadership. From the beginning of one until the next election, the leader refuses writes and sends no
//! heartbeats.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use super::leadership::Leader;
use super::{Consensus, RaftMember};
use crate::runtime::Runtime;
use crate::store::codec::peer::{Purpose, Request};

/// Pause between checks for a new leader.
const TRANSFER_POLL: Duration = Duration::from_millis(1);
/// Pause between checks whether a chosen successor can take over.
const READY_POLL: Duration = Duration::from_millis(20);
/// Log entries that a chosen successor may lack when the transfer begins.
const MAX_LAG: u64 = 1000;

impl<R: Runtime> Consensus<R> {
    /// Transfers leadership to the best other voter, and waits until another member leads.
    /// Does nothing on a member that does not lead.
    pub async fn transfer_leadership(&self) {
        if self.member.begin_transfer().await {
            self.member.successor_elected().await;
        }
    }

    /// Transfers leadership to the voter `successor`, and waits until another member leads. This member goes on leading
    /// until `successor` responds and has caught up, so the caller needs a timeout.
    pub async fn transfer_leadership_to(&self, successor: u64) {
        let member = &self.member;
        if member.successor_ready(successor).await && member.transfer_to(successor).await {
            member.successor_elected().await;
        }
        member.note_chosen(successor).await;
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Begins a transfer to the preferred healthy voter, or else to the connected one with the longest log.
    /// False if this member does not lead, or is alone.
    pub async fn begin_transfer(&self) -> bool {
        let leadership = &self.leadership;
        let membership = leadership.server.borrow_watched().membership_config.clone();
        let others = membership.voter_ids().filter(|id| *id != leadership.member_id);
        let is_connected = |id| self.peers.connected_since(id).is_some();
        let survey = self.survey();
        let rank = |id| {
            let is_slow = survey.voters.iter().any(|other| survey.is_slower(id, *other));
            let (matched, last) = self.progress(id);
            let is_good =
                !is_slow && !survey.doubtful.contains(&id) && matched.is_some_and(|it| it + MAX_LAG >= last);
            (is_connected(id), if is_good { survey.priority(id) } else { 0 }, matched, is_good, id)
        };
        let Some((.., successor)) = others.map(rank).max().filter(|_| leadership.is_leader()) else {
            return false;
        };
        self.transfer_to(successor).await
    }

    /// Begins a transfer. False if openraft has ended.
    pub(super) async fn transfer_to(&self, successor: u64) -> bool {
        #[cfg(mutants)]
        R::observe(crate::runtime::Observation::TransferBegan { successor });
        self.raft.trigger().transfer_leader(successor).await.is_ok()
    }

    /// Lets `successor` campaign without waiting for the rest of this leader's log, which may never arrive.
    pub(super) async fn urge(&self, successor: u64, term: u64) {
        let vote = Leader { id: self.local.member_id, term }.vote();
        let request = Request::TransferLeader { vote, to: successor, last: None };
        // If it is lost, the followers elect a leader after their timeout.
        let _ = self
            .peers
            .call(successor, Purpose::Control, request.into(), self.leadership.election_timeout)
            .await;
    }

    /// Waits until `successor` can take over. False if it is this member, or this member does not lead.
    pub(super) async fn successor_ready(&self, successor: u64) -> bool {
        let (_, needed) = self.progress(successor);
        while successor != self.local.member_id && self.leadership.is_leader() {
            if self.can_take_over(successor, needed).await {
                return true;
            }
            R::sleep(READY_POLL).await;
        }
        false
    }

    /// Whether `successor` has the log up to `needed`, keeps up with it, and responds now.
    async fn can_take_over(&self, successor: u64, needed: u64) -> bool {
        let (matched, last) = self.progress(successor);
        let limit = 2 * self.leadership.election_timeout;
        matched.is_some_and(|matched| matched >= needed && matched + MAX_LAG >= last)
            && self.peers.call(successor, Purpose::Control, Request::Ping.into(), limit).await.is_ok()
    }

    async fn successor_elected(&self) {
        while self.leadership.is_leader() || self.leadership.active_leader().is_none() {
            R::sleep(TRANSFER_POLL).await;
        }
    }
}

//! Transfers of leadership. From the beginning of one until the next election, the leader refuses writes and sends no
//! heartbeats.

use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use super::{Consensus, RaftMember};
use crate::codec::peer::{Purpose, Request};
use crate::runtime::Runtime;

/// Pause between checks for a new leader.
const TRANSFER_POLL: Duration = Duration::from_millis(1);
/// Pause between checks whether a chosen successor can take over.
const READY_POLL: Duration = Duration::from_millis(20);
/// Log entries that a chosen successor may lack when the transfer begins.
const MAX_LAG: u64 = 1000;

impl<R: Runtime> Consensus<R> {
    /// Transfers leadership to the connected voter with the longest log, and waits until another member leads.
    /// Does nothing on a member that does not lead.
    pub async fn transfer_leadership(&self) {
        if !mutant!(StopKeepsLeadership) && self.member.begin_transfer().await {
            self.member.successor_elected().await;
        }
    }

    /// Transfers leadership to the voter `successor`, and waits until another member leads. This member goes on leading
    /// until `successor` responds and has caught up, so the caller needs a timeout.
    pub async fn transfer_leadership_to(&self, successor: u64) {
        let member = &self.member;
        let (_, needed) = member.progress(successor);
        while successor != member.local.member_id && member.leadership.is_leader() {
            if member.can_take_over(successor, needed).await {
                // An error means that openraft has already ended.
                if member.raft.trigger().transfer_leader(successor).await.is_ok() {
                    member.successor_elected().await;
                }
                return;
            }
            R::sleep(READY_POLL).await;
        }
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Begins a transfer to the connected voter with the longest log. False if this member does not lead, or is alone.
    pub async fn begin_transfer(&self) -> bool {
        let leadership = &self.leadership;
        let membership = leadership.server.borrow_watched().membership_config.clone();
        let others = membership.voter_ids().filter(|id| *id != leadership.member_id);
        let is_connected = |id| self.peers.connected_since(id).is_some() || mutant!(LostMemberSucceeds);
        let ranked = others.map(|id| (is_connected(id), self.progress(id).0, id));
        let Some((.., successor)) = ranked.max().filter(|_| leadership.is_leader()) else { return false };
        // An error means that openraft has already ended.
        self.raft.trigger().transfer_leader(successor).await.is_ok()
    }

    /// Whether `successor` has the log up to `needed`, keeps up with it, and responds now.
    async fn can_take_over(&self, successor: u64, needed: u64) -> bool {
        let (matched, last) = self.progress(successor);
        let limit = self.leadership.election_timeout;
        matched.is_some_and(|matched| matched >= needed && matched + MAX_LAG >= last)
            && self.peers.call(successor, Purpose::Control, Request::Ping.into(), limit).await.is_ok()
    }

    async fn successor_elected(&self) {
        while self.leadership.is_leader() || self.leadership.active_leader().is_none() {
            R::sleep(TRANSFER_POLL).await;
        }
    }
}

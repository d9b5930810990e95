//! Background tasks of a member: purges of the log, and reports of its role.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver;

use super::RaftMember;
use super::adapter::type_config::Membership;
use super::view::{Leader, role};
use crate::runtime::{Either, Observation, Runtime, select, timeout};
use crate::types::Member;

/// Maximum time between two looks at the log.
const PURGE_INTERVAL: Duration = Duration::from_secs(30);
/// Size of the log that is kept for members that are slow or receive a snapshot.
const MAX_KEPT_BYTES: u64 = 1024 * 1024 * 1024;
/// Time until openraft is asked again for a snapshot. It ignores that while it builds another one.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(1);

impl<R: Runtime> RaftMember<R> {
    /// Purges the log after each checkpoint, except for `catchup_entries` entries behind it. Also purges at the start,
    /// because the last process may have ended between the two, and when nobody needs the log any more.
    pub async fn purge_after_checkpoints(self: Arc<Self>, catchup_entries: u64) {
        let mut durable = self.store.durable.subscribe();
        while self.report_checkpoint().await.is_some() && self.purge_log(catchup_entries).await.is_some() {
            match timeout::<R, _>(PURGE_INTERVAL, select(self.disk_is_short.notified(), durable.changed()))
                .await
            {
                Some(Either::First(())) => self.make_space().await,
                Some(Either::Second(_)) => self.wal.restate_vote(),
                None => {}
            }
        }
    }

    /// Purges the log except for `catchup_entries` entries behind the last checkpoint. Returns the index of the last
    /// entry that is going to be purged, or `None` if openraft has ended.
    pub(super) async fn purge_log(&self, catchup_entries: u64) -> Option<u64> {
        let purged = self.wal.purged().map_or(0, |at| at.index);
        let durable = self.store.durable.borrow().map_or(0, |at| at.index);
        // openraft purges no further than its last snapshot.
        let known = self.leadership.data.borrow_watched().snapshot.map_or(0, |at| at.index);
        let saved = durable.min(known);
        let mut upto =
            saved.saturating_sub(catchup_entries).max(self.wal.last_beyond(MAX_KEPT_BYTES).min(saved));
        if self.must_purge_first_entry() {
            upto = upto.max(saved.min(1));
        }
        if let Some(needed) = self.transfers.oldest::<R>(|member| self.peers.roster.is_removed(member))
            && self.wal.bytes_from(needed) < MAX_KEPT_BYTES
        {
            sometimes!("the log is kept for a member that receives a snapshot", needed < upto);
            upto = upto.min(needed);
        }
        let upto = self.without_backup(upto);
        let kept = self.wal.bytes_from(purged + 1).saturating_sub(self.wal.bytes_from(upto));
        if kept > MAX_KEPT_BYTES || buggify!("no log is kept for slow members") {
            self.transfers.make_due_below(upto);
        }
        (upto <= purged || self.raft.trigger().purge_log(upto).await.is_ok()).then_some(upto)
    }

    /// Whether a new member could replay this log from its beginning, although a member of the previous release would
    /// exit at the level from before a downgrade. Without the first entry it receives a snapshot instead.
    pub fn must_purge_first_entry(&self) -> bool {
        let has_checkpoint = self.store.durable.borrow().is_some();
        if !has_checkpoint || self.wal.purged().is_some() {
            return false;
        }
        let state = &self.store.lock().state;
        state.downgrade().is_some_and(|it| state.level() < it.newer_level)
    }

    /// Lets openraft take the last checkpoint as its snapshot. `None` if openraft has ended.
    pub(super) async fn report_checkpoint(&self) -> Option<()> {
        let (index, mut data) =
            (self.store.durable.borrow().map(|at| at.index), self.leadership.data.clone());
        while data.borrow_watched().snapshot.map(|at| at.index) < index {
            if self.store.lock().unreported.is_some() {
                self.raft.trigger().snapshot().await.ok()?;
            }
            let known = data.wait_until(|data| data.snapshot.map(|at| at.index) >= index);
            if let Some(Err(_)) = timeout::<R, _>(SNAPSHOT_RETRY, known).await {
                return None;
            }
        }
        Some(())
    }

    /// Reports each change of role, term, leader or membership. Crashes the member if openraft ends
    /// unexpectedly.
    pub async fn report_role(self: Arc<Self>) {
        let mut server = self.leadership.server.clone();
        let (mut last, mut last_membership) = (None, None);
        loop {
            let (current, membership) = {
                let server = server.borrow_and_update();
                let leader = Leader::of(&server).map(|leader| leader.id);
                let current = (server.vote.leader_id.term, role(server.state), leader);
                (current, server.membership_config.clone())
            };
            if last != Some(current) {
                let (term, role, leader) = current;
                let member = format!("{:x}", self.local.member_id);
                let leader_id = leader.map(|id| format!("{id:x}"));
                tracing::info!(member, term, role = ?role, leader = leader_id, "raft role");
                R::observe(Observation::RoleChanged { term, role, leader });
                self.peers.roster.forget_acknowledged();
                if leader.is_some() && leader != last.and_then(|(_, _, leader)| leader) {
                    self.leadership.changes.increment();
                }
                last = Some(current);
            }
            if last_membership.as_ref() != Some(membership.log_id()) {
                R::observe(Observation::Membership(members(membership.membership())));
                self.peers.set_voters(membership.membership().get_joint_config());
                last_membership = Some(*membership.log_id());
            }
            if server.changed().await.is_err() {
                break;
            }
        }
        if !self.is_stopped() {
            let reason = match &self.raft.metrics().borrow_watched().running_state {
                Err(fatal) => fatal.to_string(),
                Ok(()) => "its task panicked".to_string(),
            };
            R::crash(&format!("Raft stopped: {reason}"));
        }
    }
}

/// The ids and kinds of a membership's members. Names and URLs are in the replicated state.
fn members(membership: &Membership) -> Vec<Member> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let member =
        |(id, ()): (&u64, &())| Member { id: *id, is_learner: !voters.contains(id), ..Member::default() };
    membership.nodes().map(member).collect()
}

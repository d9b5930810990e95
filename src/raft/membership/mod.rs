//! Changes of the membership, made by the leader one at a time.
//!
//! Each change is one log entry that holds Raft's next membership and the command that changes the member list.
//! Raft counts a new voter as soon as the entry is appended, but operators start a member only after they have
//! added it. So a new voter begins as a learner inside Raft, and the leader promotes it once it has caught up. The
//! member list shows a voter from the beginning, as etcd does.

pub mod first_entry;
pub mod founding;
mod join;
mod listed;

pub(super) use join::Replacements;
pub(crate) use join::{FOUNDING, NOT_LISTED};
pub(super) use listed::Listed;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;

use crate::metrics::{Counter, Events, Page};
use crate::raft::adapter::type_config::{self, EntryPayload, Membership, Proposal, StoredMembership};
use crate::raft::leader_call::{Call, Miss, ProposalError};
use crate::raft::view::Leader;
use crate::raft::{Consensus, RaftMember};
use crate::runtime::{Instant, Runtime};
use crate::state::Members;
use crate::store::codec::envelope;
use crate::store::codec::peer::{Refusal, Reply, Request, Ticket};
use crate::types::{Command, Error, LogPosition, MemberChange};

/// Time for which the leader tries to append a change.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two attempts.
const RETRY: Duration = Duration::from_millis(10);
/// Time for which members must have been connected to count as healthy (etcd:CL3).
const HEALTHY_AFTER: Duration = Duration::from_secs(5);
/// Time between checks whether new voters have caught up.
const PROMOTION_POLL: Duration = Duration::from_millis(200);
/// Log entries that a new voter may lack when it is promoted.
const PROMOTION_LAG: u64 = 1000;

/// Rules for changes that an operator chooses.
#[derive(Clone, Copy, Debug)]
pub struct ChangeRules {
    /// Whether a change that endangers the quorum is refused (`--strict-reconfig-check`).
    pub strict: bool,
    /// Maximum number of learners (`--max-learners`).
    pub max_learners: usize,
    /// Whether members that have lost their data are replaced when they ask for it (`--replace-lost-member`).
    pub replaces_lost: bool,
}

impl<R: Runtime> Consensus<R> {
    pub(crate) fn set_change_rules(&self, rules: ChangeRules) {
        *crate::runtime::lock(&self.member.change_rules) = rules;
    }
}

impl<R: Runtime> RaftMember<R> {
    fn change_rules(&self) -> ChangeRules {
        *crate::runtime::lock(&self.change_rules)
    }
}

/// The log position of the change, or the client's error.
type Outcome = Result<LogPosition, Error>;

struct ChangeMembers<'a, R: Runtime, P> {
    member: &'a RaftMember<R>,
    envelope: Bytes,
    is_pending: P,
}

impl<R: Runtime, P: Fn() -> bool + Sync> Call for ChangeMembers<'_, R, P> {
    type Response = Outcome;

    async fn attempt(&self, leader: Leader) -> Result<Outcome, Miss> {
        let member = self.member;
        if leader.id == member.local.member_id {
            return match member.change_members(&self.envelope, member.tickets.issue(leader.term)).await {
                Err(Refusal::Unknown) => Err(member.settle_own(leader.term).await),
                outcome => Ok(outcome?),
            };
        }
        let message = |ticket| Request::ChangeMembers(ticket, self.envelope.clone());
        let (reply, sent) = member.forward(leader, message).await;
        match reply {
            Ok(Reply::MembersChanged(Ok(outcome))) => {
                Ok(outcome.map_err(|text| Error::from_text(&text).unwrap_or(Error::Unhealthy)))
            }
            Ok(Reply::MembersChanged(Err(refusal))) | Err(refusal) if refusal != Refusal::Unknown => {
                Err(refusal.into())
            }
            _ => Err(member.settle(sent).await),
        }
    }

    fn is_pending(&self) -> bool {
        (self.is_pending)()
    }
}

impl<R: Runtime> Consensus<R> {
    /// Lets the leader append an encoded [`Command::Members`]. The result is the position of its entry, or the reason
    /// why the change is not possible.
    /// `is_pending` is as for [`Consensus::propose_pending`].
    pub(crate) async fn change_members(
        &self,
        envelope: Bytes,
        deadline: Instant,
        is_pending: impl Fn() -> bool + Send + Sync,
    ) -> Result<Outcome, ProposalError> {
        let change = ChangeMembers { member: &self.member, envelope, is_pending };
        self.member.call_with_retries(&change, deadline).await
    }

    /// The index below which each member has acknowledged committed entries, by member id. `None` unless this member
    /// leads.
    pub fn acknowledged(&self) -> Option<Vec<(u64, u64)>> {
        let data = self.member.leadership.data.borrow_watched();
        let committed = data.local_committed.as_ref()?.index;
        let below = |matched: u64| matched.min(committed) + 1;
        let matched =
            data.replication.iter().flatten().filter_map(|(id, at)| Some((*id, at.as_ref()?.index)));
        data.replication.is_some().then(|| matched.map(|(id, index)| (id, below(index))).collect())
    }
}

impl<R: Runtime> Consensus<R> {
    /// The lowest and the highest of the newest levels of the replicated state machine that the members support. `None`
    /// unless all are connected.
    pub fn newest_levels(&self) -> Option<(u32, u32)> {
        self.member.peers.newest_levels()
    }

    /// The newest level that one member supports. `None` unless it is this one, or connected.
    pub(crate) fn newest_level_of(&self, member: u64) -> Option<u32> {
        self.member.peers.newest_level_of(member)
    }
}

/// The promotions of learners that this member has decided as the leader.
#[derive(Default)]
pub(super) struct Promotions {
    succeeded: Counter,
    /// By the text of the error.
    refused: Events<1>,
}

impl Promotions {
    fn count(&self, outcome: &Outcome) {
        match outcome {
            Ok(_) => self.succeeded.increment(),
            Err(error) => self.refused.count([error.text()]),
        }
    }

    pub fn metrics(&self, page: &mut Page) {
        page.counter("etcd_server_learner_promote_successes", "Learners that this leader has promoted.")
            .value(self.succeeded.get());
        page.counter("etcd_server_learner_promote_failures", "Promotions that it has refused, by reason.")
            .events(["Reason"], &self.refused);
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Appends a change on this member, if `ticket` is valid.
    pub async fn change_members(&self, envelope: &Bytes, ticket: Ticket) -> Result<Outcome, Refusal> {
        let decoded = envelope::decode(envelope).map_err(|_| Refusal::Unknown)?;
        let Command::Members(change) = decoded.command else { return Err(Refusal::Unknown) };
        let _one_at_a_time = self.member_change.lock().await;
        let deadline = R::now() + APPEND_TIMEOUT;
        let own = Leader { id: self.local.member_id, term: ticket.term };
        while self.leadership.current() == Some(own) && R::now() < deadline && !self.is_stopped() {
            let admission = self.tickets.admit(ticket).await?;
            if let Some(outcome) = self.try_change(&change, envelope, ticket.term).await {
                if let (MemberChange::Promote(_), Ok(outcome)) = (&change, &outcome) {
                    self.promotions.count(outcome);
                }
                return outcome;
            }
            drop(admission);
            R::sleep(RETRY).await;
        }
        Err(if self.is_stopped() { Refusal::Stopped } else { Refusal::NotLeader })
    }

    /// One attempt. `None` if an earlier change is not complete yet.
    async fn try_change(
        &self,
        change: &MemberChange,
        envelope: &Bytes,
        term: u64,
    ) -> Option<Result<Outcome, Refusal>> {
        let current = self.leadership.server.borrow_watched().membership_config.clone();
        let (applied, members) = {
            let replica = self.store.lock();
            (replica.applied.map(|at| at.index), replica.state.members().clone())
        };
        if applied < current.log_id().as_ref().map(|at| at.index) {
            return None;
        }
        if let Err(error) = self.check_change(change, &members, &current) {
            return Some(Ok(Err(error)));
        }
        let next = next_membership(current.membership(), change)?;
        self.append_membership(&current, next, EntryPayload::Normal(Proposal(envelope.clone())), term).await
    }

    /// Appends a membership that follows `current`, if this member leads in `term`. `None` if it must be tried again.
    async fn append_membership(
        &self,
        current: &StoredMembership,
        next: Membership,
        payload: EntryPayload,
        term: u64,
    ) -> Option<Result<Outcome, Refusal>> {
        // A leader that has removed itself goes on until the removal is committed. The next leader takes the change.
        if !current.membership().nodes().any(|(id, ())| *id == self.local.member_id) {
            return None;
        }
        let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *current.log_id() };
        // openraft asserts it, but lets a leader go on that has voted for another member.
        let committed_leader_id = type_config::CommittedLeaderId::new(term);
        let leads = Precondition::CommittedLeaderId { committed_leader_id };
        match self.raft.append_membership(next, payload, [leads, unchanged]).await {
            Ok(response) => Some(Ok(Ok(type_config::position(&response.log_id)))),
            // openraft may have appended the change before it ended.
            Err(RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) | RaftError::Fatal(_)) => {
                Some(Err(Refusal::Unknown))
            }
            Err(RaftError::APIError(_)) => None,
        }
    }

    /// Errors: as [`Members::check`]; TooManyLearners (etcd:CL2), LearnerNotReady (etcd:CL4);
    /// NotEnoughStartedMembers and Unhealthy, if the change would endanger the quorum (etcd:CL3).
    fn check_change(
        &self,
        change: &MemberChange,
        members: &Members,
        current: &StoredMembership,
    ) -> Result<(), Error> {
        members.check(change)?;
        // A voter that Raft still counts as a learner has not started in this sense.
        let voters: Vec<(u64, bool)> = members
            .iter()
            .filter(|member| !member.is_learner)
            .map(|member| (member.id, member.is_started() && current.voter_ids().any(|id| id == member.id)))
            .collect();
        let rules = self.change_rules();
        match change {
            MemberChange::Add(member) if member.is_learner => {
                let learners = members.iter().filter(|member| member.is_learner).count();
                if learners >= rules.max_learners {
                    Err(Error::TooManyLearners)
                } else {
                    self.check_health(&voters)
                }
            }
            MemberChange::Add(_) => {
                let started = voters.iter().filter(|(_, started)| *started).count();
                let is_safe = started >= needed_to_grow(voters.len());
                if rules.strict && !is_safe {
                    return Err(Error::NotEnoughStartedMembers);
                }
                self.check_health(&voters)
            }
            MemberChange::Promote(id) => {
                self.check_progress(*id)?;
                // The learner counts as started in the next quorum.
                let started = 1 + voters.iter().filter(|(_, started)| *started).count();
                let is_safe = started > voters.len().div_ceil(2);
                if is_safe || !rules.strict { Ok(()) } else { Err(Error::NotEnoughStartedMembers) }
            }
            MemberChange::Remove(_) if !rules.strict => Ok(()),
            // Nobody looks at a replacement, so it is always checked.
            MemberChange::Remove(id) | MemberChange::Replace { lost: id, .. }
                if voters.iter().any(|(voter, _)| voter == id) =>
            {
                self.check_removal(*id, &voters)
            }
            _ => Ok(()),
        }
    }

    /// Whether enough voters for one more member have been connected for a while. Errors: Unhealthy.
    fn check_health(&self, voters: &[(u64, bool)]) -> Result<(), Error> {
        let connected = voters.iter().filter(|(id, _)| self.is_connected(*id)).count();
        let is_healthy = connected >= needed_to_grow(voters.len());
        if is_healthy || !self.change_rules().strict { Ok(()) } else { Err(Error::Unhealthy) }
    }

    fn is_connected(&self, id: u64) -> bool {
        let since = self.peers.connected_since(id);
        id == self.local.member_id || since.is_some_and(|since| R::now() - since >= HEALTHY_AFTER)
    }

    /// Whether a quorum of started and connected voters remains without `removed`.
    fn check_removal(&self, removed: u64, voters: &[(u64, bool)]) -> Result<(), Error> {
        let rest: Vec<_> = voters.iter().filter(|(id, _)| *id != removed).collect();
        if rest.iter().filter(|(_, started)| *started).count() < rest.len() / 2 + 1 {
            return Err(Error::NotEnoughStartedMembers);
        }
        let is_down = removed != self.local.member_id && self.peers.connected_since(removed).is_none();
        let connected = voters.iter().filter(|(id, _)| self.is_connected(*id)).count();
        mutant!(RemovalIgnoresHealth => return Ok(()));
        // A member that is down is no part of the active quorum.
        if is_down || connected > 1 + (voters.len() - 1) / 2 { Ok(()) } else { Err(Error::Unhealthy) }
    }

    /// Whether a learner has 90 % of the leader's log (etcd:CL4).
    fn check_progress(&self, learner: u64) -> Result<(), Error> {
        let (matched, last) = self.progress(learner);
        if matched.is_some_and(|matched| matched >= last / 10 * 9) {
            Ok(())
        } else {
            Err(Error::LearnerNotReady)
        }
    }

    /// The last index that `member` has acknowledged, and that of the leader's log.
    pub(super) fn progress(&self, member: u64) -> (Option<u64>, u64) {
        let data = self.leadership.data.borrow_watched();
        let matched = data.replication.iter().flatten().find(|(id, _)| **id == member);
        let matched = matched.and_then(|(_, at)| at.as_ref()).map(|at| at.index);
        (matched, data.last_log.as_ref().map_or(0, |at| at.index))
    }

    /// Makes new voters count in Raft once they have caught up. Runs until its task is dropped.
    pub async fn promote_new_voters(self: Arc<Self>) {
        loop {
            R::sleep(PROMOTION_POLL).await;
            if !self.leadership.is_leader() {
                continue;
            }
            let current = self.leadership.server.borrow_watched().membership_config.clone();
            let members = self.store.lock().state.members().clone();
            let is_waiting = |id: &u64| {
                let (matched, last) = self.progress(*id);
                current.voter_ids().all(|voter| voter != *id)
                    && matched.is_some_and(|matched| matched + PROMOTION_LAG >= last)
            };
            let voters = members.iter().filter(|member| !member.is_learner).map(|member| member.id);
            let Some(id) = voters.into_iter().find(is_waiting) else { continue };
            let Some(next) = next_membership(current.membership(), &MemberChange::Promote(id)) else {
                continue;
            };
            let _one_at_a_time = self.member_change.lock().await;
            let term = self.leadership.term();
            if let Some(Ok(Ok(_))) = self.append_membership(&current, next, EntryPayload::Blank, term).await {
                tracing::info!(member = format!("{id:x}"), "a new member has caught up and votes");
            }
        }
    }
}

/// How many of `voters` make a quorum once there is one more. A cluster of one could never grow by that rule.
fn needed_to_grow(voters: usize) -> usize {
    if voters == 1 { 1 } else { voters.div_ceil(2) + 1 }
}

/// Raft's membership after a change. `None` if no voter would be left: a new one must be promoted first.
fn next_membership(current: &Membership, change: &MemberChange) -> Option<Membership> {
    let mut voters: BTreeSet<u64> = current.voter_ids().collect();
    let mut ids: BTreeSet<u64> = current.nodes().map(|(id, ())| *id).collect();
    match change {
        MemberChange::Add(member) => drop(ids.insert(member.id)),
        MemberChange::Promote(id) => {
            voters.insert(*id);
            ids.insert(*id);
        }
        MemberChange::Remove(id) => {
            voters.remove(id);
            ids.remove(id);
        }
        MemberChange::Replace { lost, member } => {
            voters.remove(lost);
            ids.remove(lost);
            ids.insert(member.id);
        }
        MemberChange::Update { .. } | MemberChange::Bootstrap(_) | MemberChange::KeepOnly(_) => {}
    }
    (!voters.is_empty()).then(|| Membership::new_with_defaults(vec![voters], ids))
}

//! The member list and its changes.

pub(super) mod background;
mod downgrade;
pub(crate) mod file;
pub(crate) mod forced;
pub(super) mod identity;
mod join;
mod level;
mod old_files;
mod refused;

pub use downgrade::Versions;
pub use refused::EndReason;
pub(super) use refused::{find_successor, is_replaceable};

use std::time::Duration;

use crate::node::Node;
use crate::node::api::{Header, RequestContext, unexpected};
use crate::raft::Objection;
use crate::runtime::{Either, Observation, Runtime, select, timeout};
use crate::state::members::id;
use crate::types::limits::request_timeout_ms;
use crate::types::{Command, Error, Member, MemberChange, Response, Url, stored_url};

/// Time between checks whether this member may serve clients.
const READY_POLL: Duration = Duration::from_millis(20);

impl<R: Runtime> Node<R> {
    /// Cluster.MemberList; `linearizable` waits for a read index first (etcd:CL6).
    pub async fn member_list(
        &self,
        linearizable: bool,
        context: RequestContext,
    ) -> Result<(Vec<Member>, Header), Error> {
        self.permit_any(context)?;
        mutant!(StaleMemberList => let linearizable = false);
        let view = if linearizable { self.read_barrier(context).await? } else { self.view() };
        Ok((view.members(), self.header(0)))
    }

    /// Cluster.MemberAdd, for root (etcd:CL1 to etcd:CL3). Returns the new member and all members.
    ///
    /// Errors: BadPeerUrls, those of the change (`raft/membership`), and as [`Node::propose`].
    pub async fn member_add(
        &self,
        peer_urls: Vec<String>,
        is_learner: bool,
        context: RequestContext,
    ) -> Result<(Member, Vec<Member>, Header), Error> {
        self.permit_admin(context)?;
        let peer_urls = checked_urls(peer_urls)?;
        let id = id::added_member_id(&peer_urls, R::wall_time().0 / 1_000_000_000);
        self.note_content(format_args!("ID:{id:x}"));
        let member = Member { id, peer_urls, is_learner, ..Member::default() };
        let (members, header) = self.change_members(MemberChange::Add(member.clone()), context).await?;
        Ok((member, members, header))
    }

    /// Cluster.MemberRemove, for root (etcd:CL3, etcd:CL8).
    pub async fn member_remove(
        &self,
        id: u64,
        context: RequestContext,
    ) -> Result<(Vec<Member>, Header), Error> {
        self.permit_admin(context)?;
        self.change_members(MemberChange::Remove(id), context).await
    }

    /// Cluster.MemberUpdate, for root (etcd:CL5).
    pub async fn member_update(
        &self,
        id: u64,
        peer_urls: Vec<String>,
        context: RequestContext,
    ) -> Result<(Vec<Member>, Header), Error> {
        self.permit_admin(context)?;
        let peer_urls = checked_urls(peer_urls)?;
        self.change_members(MemberChange::Update { id, peer_urls }, context).await
    }

    /// Cluster.MemberPromote, for root (etcd:CL4).
    pub async fn member_promote(
        &self,
        id: u64,
        context: RequestContext,
    ) -> Result<(Vec<Member>, Header), Error> {
        self.permit_admin(context)?;
        self.change_members(MemberChange::Promote(id), context).await
    }

    async fn change_members(
        &self,
        change: MemberChange,
        context: RequestContext,
    ) -> Result<(Vec<Member>, Header), Error> {
        let deadline = self.deadline(context);
        // The simulator's checks follow only changes of keys by their trace.
        let context = RequestContext { trace: None, ..context };
        let is_own_removal = change == MemberChange::Remove(self.inner.member_id);
        let (pending, bytes, mut outcome) = self.register(Command::Members(change), context)?;
        // A removed member does not apply the entry any more.
        let others =
            || self.view().members().into_iter().filter(|it| it.id != self.inner.member_id).collect();
        let completed = async {
            let accepted = self.inner.consensus.change_members(bytes, deadline, || pending.is_open());
            let applied = match select(accepted, &mut outcome).await {
                Either::First(Ok(Ok(_))) if is_own_removal => return Ok(others()),
                Either::First(accepted) => {
                    let accepted = match accepted {
                        Ok(committed_or_refused) => Ok(committed_or_refused?),
                        Err(error) => Err(error),
                    };
                    pending.left_consensus(accepted, context)?;
                    outcome.await
                }
                Either::Second(applied) => applied,
            };
            match applied.map_err(|_| self.without_outcome())?.response? {
                Response::Members(members) => Ok(members),
                other => unexpected(&other),
            }
        };
        let ended = select(self.removed_by_successor(is_own_removal), completed);
        let members = match timeout::<R, _>(deadline - R::now(), ended).await {
            Some(Either::First(())) => others(),
            Some(Either::Second(members)) => members?,
            None => return Err(self.timed_out(context)),
        };
        Ok((members, self.header(0)))
    }

    /// Completes if this member appends its own removal, and another leader commits it. Only the refusals of the others
    /// tell it that.
    async fn removed_by_successor(&self, is_own_removal: bool) {
        let votes = || self.inner.consensus.is_voter(self.inner.member_id);
        let is_removed =
            is_own_removal && votes() && self.inner.consensus.must_end().await == Objection::Removed;
        if !is_removed || votes() {
            std::future::pending().await
        }
    }

    /// Maintenance.MoveLeader, for root (etcd:MA12). Errors: NotLeader, BadLeaderTransferee, LeaderTransferTimeout.
    pub async fn move_leader(&self, target: u64, context: RequestContext) -> Result<(), Error> {
        self.permit_admin(context)?;
        if !self.leads() {
            return Err(Error::NotLeader);
        }
        let is_voter = self.view().members().iter().any(|member| member.id == target && !member.is_learner);
        if !is_voter || !self.inner.consensus.is_voter(target) {
            return Err(Error::BadLeaderTransferee);
        }
        let limit = Duration::from_millis(request_timeout_ms(self.inner.config.election_timeout_ms));
        let moved = timeout::<R, _>(limit, self.inner.consensus.transfer_leadership_to(target)).await;
        // If the target fails during the transfer, another member wins the election.
        let has_moved = self.inner.consensus.status().leader == Some(target);
        moved.filter(|()| has_moved).ok_or(Error::LeaderTransferTimeout)
    }

    /// Whether this member is a learner in the member list (etcd:CL10).
    pub fn is_learner(&self) -> bool {
        let own = self.inner.member_id;
        self.inner.published.hub().history().is_learner(own)
    }

    /// Waits until this member has published itself and has caught up with a leader. It serves clients only then
    /// (etcd:CL11), except for health checks.
    pub async fn ready(&self) {
        // Operators stop the next member once a new one is healthy, so by then it must count toward the quorum.
        let has_role = || self.is_learner() || self.inner.consensus.is_voter(self.inner.member_id);
        while !(self.is_published() && has_role() && self.has_leader() && self.reach_cluster_revision().await)
        {
            R::sleep(READY_POLL).await;
        }
        self.inner.journal.has_caught_up();
        level::await_raise(self).await;
        self.note_etcd_cluster_id();
        if self.inner.config.checks_data_first {
            self.confirm_data().await;
        }
        if self.inner.config.enables_auth {
            self.enable_auth().await;
        }
        self.warn_if_v2_is_closed();
        R::observe(Observation::Serving);
    }

    /// Whether this member of a new cluster has waited for other initial members for a while, and still does.
    pub fn misses_founders(&self) -> bool {
        self.inner.consensus.misses_founders()
    }

    /// Waits until [`Node::misses_founders`].
    pub(crate) async fn founders_overdue(&self) {
        self.inner.consensus.founders_overdue().await;
    }

    fn is_published(&self) -> bool {
        self.view().members().iter().any(|member| {
            member.id == self.inner.member_id
                && member.directory == self.inner.directory
                && member.is_started()
        })
    }
}

/// Errors: BadPeerUrls (etcd:CL1).
fn checked_urls(urls: Vec<String>) -> Result<Vec<String>, Error> {
    let mut urls: Vec<String> = urls.iter().map(|url| stored_url(url)).collect();
    urls.sort();
    if urls.is_empty() || urls.iter().any(|url| Url::parse(url).is_none()) {
        Err(Error::BadPeerUrls)
    } else {
        Ok(urls)
    }
}

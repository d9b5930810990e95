//! Leases: the requests of clients, and the keeper that moves the lease clock while this member leads.

mod clock;
mod delegated;
mod forward;
mod keeper;
mod leader;
mod renewer;
mod schedule;
mod session;

pub(super) use leader::Lessor;
pub use session::{KeepAliveResponse, KeepAliveSession};

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use forward::Forwarder;
use keeper::Keeper;
use leader::{LeaseLeader, ReadLeaseClock};
use renewer::Renewer;

use super::Node;
use super::api::{Header, RequestContext};
use super::sharing::budget::Permit;
use crate::lease::{Lease, Leases};
use crate::runtime::{Either, Runtime, lock, select};
use crate::state::{ReadSet, View};
use crate::types::limits::{MAX_LEASE_TTL_S, min_lease_ttl_s};
use crate::types::{Access, Command, Error, LeaseGrantResponse, LeaseId, LeaseTimeToLiveResponse};

/// Delay that the simulator sometimes adds between reading the clock and reading the lease.
const LATE_LOOK: Duration = Duration::from_millis(2950);

/// The memory of an item in a list of leases or keys, and the size up to which a list needs no budget.
const ITEM_BYTES: usize = 48;
const FREE_LIST_BYTES: usize = 32 * 1024;

/// Starts the lease tasks of a member. They end when the member stops.
pub(super) fn start<R: Runtime>(node: &Node<R>) {
    let [node, leader, follower] = [(); 3].map(|()| node.clone());
    let renew = async move {
        let (lessor, consensus) = (&*leader.inner.lessor, &leader.inner.consensus);
        Renewer { lessor, consensus, state: leader.reader() }.run().await
    };
    let forward = async move {
        let (lessor, consensus) = (&*follower.inner.lessor, &follower.inner.consensus);
        Forwarder {
            lessor,
            consensus,
            state: follower.reader(),
            newest_level: follower.config().newest_level,
        }
        .run()
        .await
    };
    let run = async move {
        let tasks = [R::spawn("keep-alives", renew), R::spawn("forwarded keep-alives", forward)];
        let (lessor, consensus) = (&*node.inner.lessor, &node.inner.consensus);
        let keeper = Keeper { lessor, consensus, state: node.reader(), log: node.proposer() };
        let _: Either<(), Infallible> = select(consensus.stopped(), keeper.run()).await;
        drop(tasks);
        lessor.close();
    };
    R::spawn("leases", run).detach();
}

/// The lease clock for `view`: the leader's reading, or the clock of `view` if that is later. By an older
/// reading, a lease renewed since then would have more than its TTL left.
fn clock_for(clock_ms: u64, view: &View) -> u64 {
    mutant!(TtlFromOlderMoment => return clock_ms);
    mutant!(TtlWithoutClock => if clock_ms == 0 { return 0 });
    clock_ms.max(view.leases().clock())
}

impl<R: Runtime> Node<R> {
    /// Lease.LeaseGrant (etcd:L1–L3): grants a lease of `ttl` seconds, at least 1.5 election timeouts. For id
    /// 0 the member chooses a positive id.
    ///
    /// Errors: LeaseExists, LeaseTtlTooLarge; UserEmpty (etcd:A4); as [`Node::propose`].
    pub async fn lease_grant(
        &self,
        id: LeaseId,
        ttl: i64,
        context: RequestContext,
    ) -> Result<(LeaseGrantResponse, Header), Error> {
        self.permit_any(context)?;
        if ttl > MAX_LEASE_TTL_S {
            return Err(Error::LeaseTtlTooLarge);
        }
        let ttl = ttl.max(min_lease_ttl_s(self.inner.config.election_timeout_ms));
        let id = if id == 0 { self.inner.lessor.pick_id() } else { id };
        let (_, header) = self.propose(Command::LeaseGrant { id, ttl }, context).await?;
        Ok((LeaseGrantResponse { id, ttl }, header))
    }

    /// Lease.LeaseRevoke (etcd:L4): ends the lease and deletes its keys, in one revision.
    ///
    /// Errors: LeaseNotFound; as [`Node::propose`].
    pub async fn lease_revoke(&self, id: LeaseId, context: RequestContext) -> Result<Header, Error> {
        let (_, header) = self.propose(Command::LeaseRevoke { id }, context).await?;
        Ok(header)
    }

    /// One message of Lease.LeaseKeepAlive (etcd:L5): renews the lease for its whole TTL. Returns the
    /// granted TTL in seconds, 0 if there is no such lease, and the header from before the renewal.
    ///
    /// Errors: Timeout, DeadlineExceeded, Stopped; UserEmpty or PermissionDenied without write permission
    /// for the lease's keys (etcd:A8).
    pub async fn lease_keep_alive(
        &self,
        id: LeaseId,
        context: RequestContext,
    ) -> Result<(i64, Header), Error> {
        let view = self.view();
        if !mutant!(KeepAliveNotPermitted if view.permit_lease(context.login, id, Access::Write).is_err()) {
            view.permit_lease(context.login, id, Access::Write)?;
        }
        let header = self.newest_header(view.revision());
        drop(view);
        let renewed = self.lease_leader().keep_alive_by_leader(id, self.deadline(context)).await;
        Ok((renewed.map_err(|error| self.call_error(error, context))?, header))
    }

    /// Lease.LeaseTimeToLive (etcd:L6): the remaining TTL by the leader's clock, and the lease's keys if
    /// `keys` is set. `None` if there is no such lease. Linearizable.
    ///
    /// Errors: Timeout, DeadlineExceeded, Stopped; UserEmpty; with `keys`, PermissionDenied without read
    /// permission for all of them (etcd:MA14).
    pub async fn lease_time_to_live(
        &self,
        id: LeaseId,
        keys: bool,
        context: RequestContext,
    ) -> Result<(Option<LeaseTimeToLiveResponse>, Header), Error> {
        self.view().permit_user(context.login)?;
        let deadline = self.deadline(context);
        let fail = |error| self.call_error(error, context);
        let consensus = &self.inner.consensus;
        let reading = loop {
            let term = consensus.applied_term();
            let reading = consensus
                .call_leader(&ReadLeaseClock(self.lease_leader(), id), deadline)
                .await
                .map_err(fail)?;
            match reading.index {
                Some(index) if !consensus.reaches(index, term, deadline).await.map_err(fail)? => {}
                _ => break reading,
            }
        };
        if buggify!("late look at a lease") {
            R::sleep(LATE_LOOK).await;
        }
        let view = self.view();
        if keys && !mutant!(TtlShowsKeysToAll) {
            view.permit_lease(context.login, id, Access::Read)?;
        }
        let listed = view.leases().get(id).filter(|_| keys).into_iter().flat_map(Lease::keys);
        let _permit =
            self.charge_list(listed.map(|record| ITEM_BYTES + record.key().len()).sum(), context)?;
        let clock_ms = clock_for(reading.clock_ms, &view);
        let remaining_ms = |lease: &Lease| {
            Leases::remaining_ms(lease, clock_ms).saturating_sub(if lease.is_delegated() {
                reading.idle_ms
            } else {
                0
            })
        };
        let response = view.leases().get(id).map(|lease| LeaseTimeToLiveResponse {
            ttl: i64::try_from(remaining_ms(lease) / 1000).unwrap_or(i64::MAX),
            granted_ttl: lease.ttl(),
            keys: if keys {
                let records = lease.keys().inspect(|record| record.verify_head());
                records.map(|record| Bytes::copy_from_slice(record.key())).collect()
            } else {
                Vec::new()
            },
        });
        Ok((response, self.header(view.revision())))
    }

    /// This member's leases by expiry, possibly stale. Errors: UserEmpty,
    /// PermissionDenied without read permission for the keys of all leases (etcd:MA14).
    pub fn leases(&self, context: RequestContext) -> Result<(Vec<LeaseId>, Header), Error> {
        let preview = self.inner.consensus.preview(0, ReadSet::Nothing);
        self.leases_in(&preview.unwrap_or_else(|| self.view()), context)
    }

    /// Lease.LeaseLeases (etcd:L7): the cluster's leases. Errors: also those of a linearizable read.
    pub(crate) async fn granted_leases(
        &self,
        context: RequestContext,
    ) -> Result<(Vec<LeaseId>, Header), Error> {
        self.permit_any(context)?;
        self.leases_in(&self.barrier_for(Some(ReadSet::Nothing), context).await?, context)
    }

    fn leases_in(&self, view: &View, context: RequestContext) -> Result<(Vec<LeaseId>, Header), Error> {
        view.permit_user(context.login)?;
        let _permit = self.charge_list(ITEM_BYTES * view.leases().len(), context)?;
        let lessor = &self.inner.lessor;
        let now_ms = lessor.clock().map_or(view.leases().clock(), |clock| clock.at(R::now()));
        let renewed_ms = |id| lock(&lessor.delegated).as_ref()?.renewed_ms(id);
        let ids = view.leases().by_expiry_with(|id| renewed_ms(id).unwrap_or(now_ms));
        view.permit_leases(context.login, &ids)?;
        self.note_shown(view.revision());
        Ok((ids, self.header(view.revision())))
    }

    /// The memory to build a list of `bytes`. Errors: ReadBudgetExhausted.
    fn charge_list(&self, bytes: usize, context: RequestContext) -> Result<Option<Permit>, Error> {
        (bytes > FREE_LIST_BYTES)
            .then(|| self.inner.budgets.reads().keep(context.origin(), bytes))
            .transpose()
    }

    /// This member's revision, if authorization is disabled.
    fn unchecked_revision(&self) -> Option<i64> {
        let hub = self.inner.published.hub();
        let view = hub.history();
        (!view.auth().is_enabled()).then(|| view.revision())
    }

    pub(super) fn lease_leader(&self) -> LeaseLeader<'_, R> {
        let inner = &self.inner;
        LeaseLeader { lessor: &inner.lessor, consensus: &inner.consensus, member_id: inner.member_id }
    }
}

//! Leases: the requests of clients, and the keeper that moves the lease clock while this member leads.

mod driver;
mod forward;
pub mod keeper;
mod leader;
mod session;

pub(super) use leader::Lessor;
pub use session::{KeepAliveResponse, KeepAliveSession};

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use driver::Handles;
use forward::Forwarder;
use leader::{LeaseLeader, ReadLeaseClock};

use super::Node;
use super::api::{Header, RequestContext};
use super::lists::{ITEM_BYTES, is_long};
use super::sharing::budget::Permit;
use crate::runtime::{Either, Runtime, select};
use crate::state::lease::{Lease, Leases};
use crate::state::{ReadSet, View};
use crate::types::limits::{MAX_LEASE_TTL_S, min_lease_ttl_s};
use crate::types::{Access, Command, Error, LeaseGrantResponse, LeaseId, LeaseTimeToLiveResponse};

/// Delay that the simulator sometimes adds between reading the clock and reading the lease.
const LATE_LOOK: Duration = Duration::from_millis(2950);

/// The size up to which a list of leases or keys needs no budget.
const FREE_LIST_BYTES: usize = 32 * 1024;

/// Starts the lease tasks of a member. They end when the member stops.
pub(super) fn start<R: Runtime>(node: &Node<R>) {
    let (node, follower) = (node.clone(), node.clone());
    let forward = async move {
        let (lessor, consensus) = (&*follower.inner.lessor, &follower.inner.consensus);
        Forwarder { lessor, consensus, state: follower.reader() }.run().await
    };
    let run = async move {
        let forwarder = R::spawn("forwarded keep-alives", forward);
        let (lessor, consensus) = (&*node.inner.lessor, &node.inner.consensus);
        let keeper = driver::run(Handles { lessor, consensus, state: node.reader(), log: node.proposer() });
        let _: Either<(), Infallible> = select(consensus.stopped(), keeper).await;
        drop(forwarder);
        lessor.close();
    };
    R::spawn("leases", run).detach();
}

/// The lease clock for `view`: the leader's reading, or the clock of `view` if that is later. By an older
/// reading, a lease renewed since then would have more than its TTL left.
fn clock_for(clock_ms: u64, view: &View) -> u64 {
    mutant!(TtlFromOlderMoment => return clock_ms);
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
        view.permit_lease(context.login, id, Access::Write)?;
        let header = self.newest_header(view.revision());
        drop(view);
        let renewed = self.lease_leader().keep_alive_by_leader(id, self.deadline(context)).await;
        Ok((renewed.map_err(|error| self.call_error(error, context))?, header))
    }

    /// Lease.LeaseTimeToLive (etcd:L6): the remaining TTL by the leader's clock, and the lease's keys if
    /// `keys` is set. `None` if there is no such lease. Linearizable. Returns what `finish` makes of it, on another
    /// thread if there are many keys.
    ///
    /// Errors: Timeout, DeadlineExceeded, Stopped; UserEmpty; with `keys`, PermissionDenied without read
    /// permission for all of them (etcd:MA14).
    pub(crate) async fn lease_time_to_live<T: Send + 'static>(
        &self,
        id: LeaseId,
        keys: bool,
        context: RequestContext,
        finish: impl FnOnce(Option<LeaseTimeToLiveResponse>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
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
        if keys {
            view.permit_lease(context.login, id, Access::Read)?;
        }
        let listed = view.leases().get(id).filter(|_| keys).map(Lease::attached).unwrap_or_default();
        let bytes = ITEM_BYTES * listed.keys as usize + listed.key_bytes as usize;
        let _permit = self.charge_list(bytes, context)?;
        let header = self.header(view.revision());
        let make = move || {
            let found = view.leases().get(id).map(|lease| {
                let idle_ms = if lease.is_delegated() { reading.idle_ms } else { 0 };
                let remaining_ms = Leases::remaining_ms(lease, clock_for(reading.clock_ms, &view));
                let records = lease.keys().take(listed.keys as usize).inspect(|record| record.verify_head());
                LeaseTimeToLiveResponse {
                    ttl: i64::try_from(remaining_ms.saturating_sub(idle_ms) / 1000).unwrap_or(i64::MAX),
                    granted_ttl: lease.ttl(),
                    keys: records.map(|record| Bytes::copy_from_slice(record.key())).collect(),
                }
            });
            finish(found, header)
        };
        self.make_list(is_long(bytes), context, make).await
    }

    /// Lease.LeaseLeases (etcd:L7): what `finish` makes of the cluster's leases by expiry, on another thread if there are
    /// many.
    ///
    /// Errors: UserEmpty; PermissionDenied without read permission for the keys of all leases (etcd:MA14); those of a
    /// linearizable read.
    pub(crate) async fn granted_leases<T: Send + 'static>(
        &self,
        context: RequestContext,
        finish: impl FnOnce(Vec<LeaseId>, Header) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.permit_any(context)?;
        let view = self.barrier_for(Some(ReadSet::Nothing), context).await?;
        view.permit_user(context.login)?;
        let bytes = ITEM_BYTES * view.leases().len();
        let _permit = self.charge_list(bytes, context)?;
        let user = view.user_of(context.login)?.and_then(|id| view.auth().user_by_id(id));
        let checks = user.map_or(0, |user| user.roles().len()) * view.leases().attached().keys as usize;
        let (now_ms, renewals) = self.lease_leader().last_renewals(view.leases()).await;
        let revision = view.revision();
        let header = self.header(revision);
        let make = move || {
            let renewed_ms = |id| renewals.binary_search_by_key(&id, |(id, _)| *id).map(|at| renewals[at].1);
            let ids = view.leases().by_expiry_with(|id| renewed_ms(id).unwrap_or(now_ms));
            view.permit_leases(context.login, &ids).map(|()| finish(ids, header))
        };
        let list = self.make_list(is_long(bytes + ITEM_BYTES * checks), context, make).await??;
        self.note_shown(revision);
        Ok(list)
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

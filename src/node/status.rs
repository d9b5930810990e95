//! Status of the member.

use std::sync::Arc;

use super::Node;
use super::api::{Header, RequestContext, Status};
use super::integrity::DIVERGED;
use crate::metrics::Histogram;
use crate::runtime::{Either, Runtime, SideJob, select};
use crate::state::{HashKv, View};
use crate::types::limits::ETCD_VERSION;
use crate::types::{Duty, Error, Gauges};

/// What a member says of itself while its log waits for a disk that hangs.
pub(crate) const STALLED: &str = "a log sync is stalled";

/// The same while it has a value of which no member has a good copy.
pub(crate) const LOST_VALUES: &str = "stored values are lost; the log names their keys";

impl<R: Runtime> Node<R> {
    /// Maintenance.Status: local, no quorum (etcd:MA6). Errors as those of [`Node::permit_any`].
    pub fn status(&self, context: RequestContext) -> Result<(Status, Header), Error> {
        self.permit_any(context)?;
        Ok(self.local_status())
    }

    /// The resources that this member uses now. For metrics; the caller checks permission.
    pub fn gauges(&self) -> Gauges {
        let mut gauges = Gauges::default();
        self.inner.published.gauges(&mut gauges);
        self.inner.budgets.gauges(&mut gauges);
        self.inner.lessor.gauges(&mut gauges);
        gauges.add("node.queued_lock_clients", Arc::strong_count(&self.inner.queued_clients) - 1);
        self.inner.queue_orders.gauges(&mut gauges, &self.view());
        self.inner.logins.gauges(&mut gauges);
        self.inner.slow_reads.gauges(["node.slow_reads", "node.slow_reads_waiting"], &mut gauges);
        self.inner.turns.gauges(&mut gauges);
        self.inner.v2.iter().for_each(|hub| hub.gauges(&mut gauges));
        self.inner.backup.backlog.gauges(&mut gauges);
        self.inner.windows.gauges(&mut gauges);
        self.inner.space.surveys.gauges(["node.space_surveys", "node.space_surveys_waiting"], &mut gauges);
        self.inner.consensus.gauges(&mut gauges);
        gauges
    }

    pub(super) fn local_status(&self) -> (Status, Header) {
        let consensus = self.inner.consensus.status();
        let view = self.view();
        let size = i64::try_from(view.size_bytes()).unwrap_or(i64::MAX);
        let index = consensus.committed_index;
        mutant!(StatusOfUncommitted => let index = consensus.last_index);
        let mut errors = Vec::new();
        if consensus.leader.is_none() {
            errors.push(Error::NoLeader.text().to_string());
        }
        if self.has_diverged() {
            errors.push(DIVERGED.to_owned());
        }
        if self.is_stalled() {
            errors.push(STALLED.to_owned());
        }
        if self.has_lost_values() {
            errors.push(LOST_VALUES.to_owned());
        }
        errors.extend(view.alarms().iter().map(ToString::to_string));
        let status = Status {
            version: ETCD_VERSION.to_string(),
            leader: consensus.leader.unwrap_or(0),
            raft_index: index.map_or(0, |index| index + 1),
            raft_applied_index: consensus.applied_index.map_or(0, |index| index + 1),
            raft_term: consensus.term,
            db_size: size,
            db_size_in_use: size,
            db_size_quota: self.inner.config.quota_bytes,
            is_learner: view.is_learner(self.inner.member_id),
            storage_version: self.versions().storage.to_string(),
            downgrade_target: view.downgrade().map(|downgrade| downgrade.target.to_string()),
            errors,
        };
        (status, self.newest_header(view.revision()))
    }

    /// Whether this member leads and its leader lease has not expired.
    pub fn leads(&self) -> bool {
        self.inner.consensus.status().leader == Some(self.inner.member_id)
    }

    /// Whether this member knows a leader with a valid leader lease (etcd:M1).
    pub fn has_leader(&self) -> bool {
        self.inner.consensus.status().leader.is_some()
    }

    /// Whether to admit a request that requires a leader (etcd:M1). A dead leader is replaced just as its clients
    /// reconnect. etcd admits those clients, because its followers report the dead leader for another election timeout.
    pub(crate) fn admits_leader_requests(&self) -> bool {
        mutant!(FailoverRefusesClients => return self.has_leader());
        self.inner.consensus.was_led_recently()
    }

    /// Whether another member leads and reaches this one, whatever this member's disk does.
    pub(crate) fn hears_leader(&self) -> bool {
        self.inner.consensus.hears_leader()
    }

    /// Whether the log waits for a disk that hangs, so that this member is no part of any quorum.
    pub(crate) fn is_stalled(&self) -> bool {
        self.inner.consensus.is_stalled()
    }

    pub(crate) fn has_lost_values(&self) -> bool {
        self.inner.consensus.values().has_lost()
    }

    /// Whether Raft makes no progress although the disk works.
    pub(crate) fn is_stuck(&self) -> bool {
        self.inner.consensus.is_stuck()
    }

    /// Maintenance.Defragment: gives disk space back. Errors: NoSpace, Stopped; as those of
    /// [`Node::permit_duty`].
    pub async fn defragment_files(&self, context: RequestContext) -> Result<(), Error> {
        self.permit_duty(context, Duty::Compact)?;
        let (metrics, began) = (&self.inner.metrics, R::now());
        let _running = metrics.defragmentations.clone();
        match select(self.stopping(), self.inner.consensus.defragment()).await {
            Either::First(()) => return Err(Error::Stopped),
            Either::Second(done) => done?,
        }
        metrics.defragment_seconds.observe_time(R::now() - began);
        Ok(())
    }

    /// Maintenance.HashKV (etcd:MA9). Errors: Compacted, FutureRev; as those of [`Node::permit_duty`].
    pub async fn hash_kv(&self, revision: i64, context: RequestContext) -> Result<(HashKv, Header), Error> {
        self.hash_view(context, &self.inner.metrics.hash_seconds, move |view| view.hash_kv(revision)).await
    }

    /// Maintenance.Hash (etcd:MA8): a hash of all records. Errors as those of [`Node::permit_duty`].
    pub async fn hash_all(&self, context: RequestContext) -> Result<(u32, Header), Error> {
        self.hash_view(context, &self.inner.metrics.full_hash_seconds, |view| Ok(view.hash_records())).await
    }

    /// Hashes the state on a thread for blocking work, because that takes long.
    async fn hash_view<T: Send + 'static>(
        &self,
        context: RequestContext,
        seconds: &Histogram,
        hash: impl FnOnce(View) -> Result<T, Error> + Send + 'static,
    ) -> Result<(T, Header), Error> {
        self.permit_duty(context, Duty::Inspect)?;
        let view = if self.is_behind_shown() { self.read_barrier(context).await? } else { self.view() };
        let header = self.header(view.revision());
        let began = R::now();
        let hash = R::spawn_blocking("hash", move || SideJob::Maintenance.call(|| hash(view))).await;
        let hash = hash.ok().and_then(Result::ok).ok_or(Error::Stopped)??;
        seconds.observe_time(R::now() - began);
        Ok((hash, header))
    }
}

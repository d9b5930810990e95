//! Lock and campaign: a client joins the queue and waits until its key is the oldest. If the client goes
//! away, its key is removed.

use std::sync::Arc;

use bytes::Bytes;

use super::{LeaderKey, SESSION_TTL_S, created_at, queue_key};
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, select, timeout};
use crate::types::{
    Command, Error, KeyRange, LeaseId, PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest,
};

/// A client's key in the queue. The owner of the oldest key holds the lock or leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueKey {
    /// The key. Deleting it leaves the queue.
    pub key: Bytes,
    /// The key's create revision: the fencing token.
    pub revision: i64,
    /// The lease of the key.
    pub lease: LeaseId,
    /// The header of the transaction that joined the queue.
    pub header: Header,
}

impl QueueKey {
    fn leader_key(&self) -> LeaderKey {
        LeaderKey { key: self.key.clone(), revision: self.revision, lease: self.lease }
    }
}

/// A request for a lock or a leadership.
#[derive(Clone, Debug)]
struct AcquireRequest {
    name: Bytes,
    lease: LeaseId,
    value: Bytes,
    /// Whether a key that is already in the queue gets the value.
    replaces_value: bool,
}

impl AcquireRequest {
    /// Puts the key into the queue, or reads it if it is there already.
    fn joining(&self) -> TxnRequest {
        let key = queue_key(&self.name, self.lease);
        let put = PutRequest {
            key: key.clone(),
            value: self.value.clone(),
            lease: self.lease,
            ..PutRequest::default()
        };
        let present = RequestOp::Range(RangeRequest::newest(KeyRange::single(key.clone())));
        TxnRequest {
            compare: vec![created_at(&key, 0)],
            success: vec![RequestOp::Put(put)],
            failure: vec![present],
        }
    }
}

impl<R: Runtime> Node<R> {
    /// Lock.Lock: waits until `lease` holds the lock `name` (etcd:E5). Lease 0 stands for a new lease of 60 s
    /// (etcd:E7). Leaves the queue after the deadline or if the future is dropped.
    ///
    /// Errors: SessionExpired if the key was deleted; those of reads and writes.
    pub async fn lock(
        &self,
        name: Bytes,
        lease: LeaseId,
        context: RequestContext,
    ) -> Result<QueueKey, Error> {
        self.acquire(AcquireRequest { name, lease, value: Bytes::new(), replaces_value: false }, context)
            .await
    }

    /// Election.Campaign: waits until `lease` leads the election `name` with `value` (etcd:E2, etcd:E7).
    ///
    /// Errors as those of [`Node::lock`].
    pub async fn campaign(
        &self,
        name: Bytes,
        lease: LeaseId,
        value: Bytes,
        context: RequestContext,
    ) -> Result<QueueKey, Error> {
        self.acquire(AcquireRequest { name, lease, value, replaces_value: true }, context).await
    }

    /// Runs in a task of its own, so that the key is removed from the queue even if the client goes away.
    async fn acquire(&self, request: AcquireRequest, context: RequestContext) -> Result<QueueKey, Error> {
        let (response, receiver) = oneshot::channel();
        R::spawn("acquire", acquire(self.clone(), request, context, response)).detach();
        receiver.await.map_err(|_| Error::Stopped)?
    }

    /// Joins the queue. If the lease already has a key in the queue, that key keeps its position.
    async fn join(&self, request: &AcquireRequest, context: RequestContext) -> Result<QueueKey, Error> {
        let key = queue_key(&request.name, request.lease);
        let (response, header) = self.execute_txn(request.joining(), context).await?;
        let joined = QueueKey { key, revision: header.revision, lease: request.lease, header };
        let Some(ResponseOp::Range(_, range)) = response.responses.first() else { return Ok(joined) };
        let Some(present) = range.kvs.first() else { return Ok(joined) };
        sometimes!("a client joins the queue of a lock again with the same lease");
        let joined = QueueKey { revision: present.fields().create_revision, ..joined };
        if request.replaces_value && !present.has_value(&request.value) && !mutant!(CampaignKeepsValue) {
            self.proclaim(joined.leader_key(), request.value.clone(), context).await?;
        }
        Ok(joined)
    }

    /// Deletes the key, unless it was deleted and created again.
    async fn leave(&self, own: &QueueKey, context: RequestContext) {
        let mut left = self.resign(own.leader_key(), without_deadline(context)).await;
        while left.as_ref().err() == Some(&Error::AuthOldRevision) {
            sometimes!("users change while a client leaves the queue of a lock");
            left = self.resign(own.leader_key(), without_deadline(context)).await;
        }
        if let Err(error) = left {
            let key = own.key.escape_ascii().to_string();
            tracing::warn!(key, error = %error, "cannot leave a lock's wait queue; the key stays until its lease expires");
        }
    }

    /// Waits until `own` is the oldest key in the queue. Errors: SessionExpired if the key was deleted.
    async fn wait_until_first(
        &self,
        name: &[u8],
        own: &QueueKey,
        context: RequestContext,
    ) -> Result<(), Error> {
        let first = self.wait_for_older_keys(name, own.revision, context);
        let exists = match select(first, self.wait_until_deleted(own, context)).await {
            Either::First(first) => {
                first?;
                self.queued_at(own, context).await?.is_some()
            }
            Either::Second(deleted) => deleted.map(|()| false)?,
        };
        sometimes!("the key of a client is deleted while the client waits for a lock", !exists);
        if exists { Ok(()) } else { Err(Error::SessionExpired) }
    }

    /// Waits until `own` is no longer in the queue, for example because its lease has ended.
    async fn wait_until_deleted(&self, own: &QueueKey, context: RequestContext) -> Result<(), Error> {
        mutant!(OwnKeyNotWatched => std::future::pending::<()>().await);
        let mut queued_at = Some(own.header.revision);
        while let Some(revision) = queued_at {
            self.wait_for_deletion(own.key.clone(), revision + 1, context.login).await?;
            queued_at = self.queued_at(own, context).await?;
        }
        Ok(())
    }

    /// The current revision, if `own` is still in the queue.
    async fn queued_at(&self, own: &QueueKey, context: RequestContext) -> Result<Option<i64>, Error> {
        let request = RangeRequest::newest(KeyRange::single(own.key.clone()));
        let (response, header) = self.range(request, context).await?;
        let exists = response.kvs.iter().any(|kv| kv.fields().create_revision == own.revision);
        Ok(exists.then_some(header.revision))
    }
}

/// Joins the queue, waits until the key is first, and sends the outcome to `response`. Leaves the queue if
/// the client has gone away by then, which closes `response`.
async fn acquire<R: Runtime>(
    node: Node<R>,
    mut request: AcquireRequest,
    context: RequestContext,
    mut response: oneshot::Sender<Result<QueueKey, Error>>,
) {
    // The shutdown waits for this clone to be dropped, so that the key can still be removed.
    let _queued = Arc::clone(&node.inner.queued_clients);
    let has_own_lease = request.lease == 0;
    let joined = async {
        if has_own_lease {
            // A client that may not join must not cause a grant either.
            let joining = AcquireRequest { lease: node.inner.lessor.pick_id(), ..request.clone() };
            node.permit_proposal(&Command::Txn(joining.joining()), context).await?;
            request.lease = node.lease_grant(joining.lease, SESSION_TTL_S, context).await?.0.id;
        }
        node.join(&request, context).await
    };
    let own = match joined.await {
        Ok(own) => own,
        Err(error) => {
            end_session(&node, has_own_lease, request.lease, context).await;
            // Fails if the client has gone away.
            let _ = response.send(Err(error));
            return;
        }
    };
    // Each read has the usual request timeout. Only the client's deadline limits the whole wait.
    let wait = node.wait_until_first(&request.name, &own, context);
    let wait = async {
        match context.deadline {
            None => wait.await,
            Some(deadline) => {
                timeout::<R, _>(deadline - R::now(), wait).await.unwrap_or(Err(Error::DeadlineExceeded))
            }
        }
    };
    let outcome = match select(wait, select(response.closed(), node.stopping())).await {
        Either::First(outcome) => outcome.map(|()| own.clone()),
        Either::Second(Either::Second(())) => {
            sometimes!("a member stops while a client waits for a lock");
            Err(Error::Stopped)
        }
        Either::Second(Either::First(())) => Err(Error::RequestCanceled),
    };
    let is_acquired = outcome.is_ok();
    if response.send(outcome).is_err() || !is_acquired {
        sometimes!("a client stops waiting for a lock");
        if !mutant!(QueueKeyLeftBehind) {
            node.leave(&own, context).await;
        }
        end_session(&node, has_own_lease, request.lease, context).await;
    }
}

/// The context of the same user, without the client's deadline.
fn without_deadline(context: RequestContext) -> RequestContext {
    RequestContext { deadline: None, client: None, ..context }
}

/// Revokes the lease if the server granted it for this request.
async fn end_session<R: Runtime>(
    node: &Node<R>,
    has_own_lease: bool,
    lease: LeaseId,
    context: RequestContext,
) {
    if has_own_lease && lease != 0 {
        // If this fails, the lease expires.
        let _ = node.lease_revoke(lease, without_deadline(context)).await;
    }
}

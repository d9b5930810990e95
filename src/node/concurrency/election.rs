//! Elections after the campaign: proclaim, resign, and find or observe the leader (etcd:E3, etcd:E4).

use bytes::Bytes;

use super::order::Wanted;
use super::wait::Events;
use super::{created_at, queue_range};
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::runtime::Runtime;
use crate::types::{
    DeleteRangeRequest, Error, Hold, KeyRange, KeyValue, LeaseId, PutRequest, RequestOp, TxnRequest,
};

/// The proof of leadership, as returned by a campaign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderKey {
    /// The key in the queue.
    pub key: Bytes,
    /// The key's create revision.
    pub revision: i64,
    /// The lease; 0 keeps the lease of the key.
    pub lease: LeaseId,
}

/// The key of a leader, whose value may be on the disk.
pub(crate) struct FoundLeader {
    pub record: KeyValue,
    pub header: Header,
    pub hold: Hold,
}

impl FoundLeader {
    pub async fn load<R: Runtime>(
        self,
        node: &Node<R>,
        context: RequestContext,
    ) -> Result<(KeyValue, Header), Error> {
        Ok((node.load_value(&self.record, context).await?, self.header))
    }
}

impl<R: Runtime> Node<R> {
    /// Election.Proclaim: sets the value of the leader. Errors: ElectionNotLeader.
    pub async fn proclaim(
        &self,
        leader: LeaderKey,
        value: Bytes,
        context: RequestContext,
    ) -> Result<Header, Error> {
        let put = PutRequest {
            key: leader.key.clone(),
            value,
            lease: leader.lease,
            ignore_lease: leader.lease == 0,
            ..PutRequest::default()
        };
        let (succeeded, header) = self.as_leader(&leader, RequestOp::Put(put), context).await?;
        if succeeded { Ok(header) } else { Err(Error::ElectionNotLeader) }
    }

    /// Election.Resign. Does nothing if the client no longer leads.
    pub async fn resign(&self, leader: LeaderKey, context: RequestContext) -> Result<Header, Error> {
        let delete = DeleteRangeRequest { range: KeyRange::single(leader.key.clone()), prev_kv: false };
        let (_, header) = self.as_leader(&leader, RequestOp::DeleteRange(delete), context).await?;
        Ok(header)
    }

    /// Performs `op` if the client still leads. Returns whether it does.
    async fn as_leader(
        &self,
        leader: &LeaderKey,
        op: RequestOp,
        context: RequestContext,
    ) -> Result<(bool, Header), Error> {
        let compare = vec![created_at(&leader.key, leader.revision)];
        let txn = TxnRequest { compare, success: vec![op], failure: Vec::new() };
        let (response, header) = self.execute_txn(txn, context).await?;
        Ok((response.succeeded, header))
    }

    /// Election.Leader: the key of the leader. Errors: ElectionNoLeader.
    pub(crate) async fn find_leader(
        &self,
        name: &[u8],
        context: RequestContext,
    ) -> Result<FoundLeader, Error> {
        self.oldest(name, context).await?.0.ok_or(Error::ElectionNoLeader)
    }

    /// The oldest key in the queue of `name`.
    async fn oldest(
        &self,
        name: &[u8],
        context: RequestContext,
    ) -> Result<(Option<FoundLeader>, Header), Error> {
        let (oldest, view) =
            self.find_queued((name, Wanted::Oldest), mutant!(LeaderFromOldView), context).await?;
        let header = self.header(view.revision());
        Ok((oldest.map(|record| FoundLeader { record, header, hold: view.hold().clone() }), header))
    }

    /// Election.Observe: the current leader, and all later leaders and proclaimed values.
    pub fn observe_election(&self, name: Bytes, context: RequestContext) -> ElectionObserver<R> {
        ElectionObserver { node: self.clone(), name, context, leader: None }
    }
}

/// Follows an election.
pub struct ElectionObserver<R: Runtime> {
    node: Node<R>,
    name: Bytes,
    context: RequestContext,
    /// Create revision of the leader's key, and the events of the key. `None` without a known leader.
    leader: Option<(i64, Events<R>)>,
}

impl<R: Runtime> ElectionObserver<R> {
    /// Waits for the next leader or the next value.
    pub(crate) async fn find_next(&mut self) -> Result<FoundLeader, Error> {
        if let Some((created, events)) = &mut self.leader {
            if let Some(event) = events.next().await?
                && event.kv().fields().create_revision == *created
            {
                let revision = event.kv().fields().mod_revision;
                return Ok(FoundLeader {
                    record: event.kv().clone(),
                    header: self.node.header(revision),
                    hold: event.hold.clone(),
                });
            }
            // The key was deleted or created again, or its events were compacted.
            self.leader = None;
        }
        loop {
            let (leader, header) = self.node.oldest(&self.name, self.context).await?;
            let from = header.revision + 1 + i64::from(mutant!(ObserverStartsLate));
            if let Some(leader) = leader {
                let key = KeyRange::single(Bytes::copy_from_slice(leader.record.key()));
                let events = Events::watch(&self.node, key, from, self.context.login).await;
                self.leader = Some((leader.record.fields().create_revision, events));
                return Ok(leader);
            }
            let mut events =
                Events::watch(&self.node, queue_range(&self.name), from, self.context.login).await;
            mutant!(ObserverMissesNextLeader => while events.next().await?.is_some() {});
            while events.next().await?.is_some_and(|event| event.kv().is_tombstone()) {}
        }
    }
}

//! Requests to the Lock and Election services. The locks and elections have their keys in the ranges that
//! roles allow.

use std::time::Duration;

use etched::runtime::timeout;
use etched_proto::etcdserverpb as pb;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_proto::v3electionpb::{CampaignRequest, LeaderKey, ProclaimRequest, ResignRequest};
use etched_proto::v3lockpb::lock_client::LockClient;
use etched_proto::v3lockpb::{LockRequest, UnlockRequest};
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::{OpId, RpcOutcome, created_at};
use sim_world::SimRuntime;
use tonic::{Response, Status};

use super::AuthUser;
use super::rpcs::failure_of;
use super::tokens::HeldToken;
use crate::clients::session::Metadata;

const NAMES: [&str; 2] = ["u", "v"];
/// Time after which a client leaves a queue.
const QUEUE_TIMEOUT: Duration = Duration::from_millis(800);

/// A request of one client to the Lock or Election service.
struct Call {
    op: OpId,
    metadata: Metadata,
    token: Option<HeldToken>,
    /// The lock or election that the client waits for.
    queue: Option<Vec<u8>>,
}

impl AuthUser {
    /// Joins a queue, or writes with the key of a lock or a leadership.
    pub(super) async fn coordinate(&mut self) {
        let token = self.draw_token();
        let op = self.session.next_op();
        let metadata = Metadata::new(op).token(token.as_ref().map(|token| token.text.as_str()));
        let call = Call { op, metadata, token, queue: None };
        match self.random.below(6) {
            0 => self.lock(call).await,
            1 | 2 => self.campaign(call).await,
            _ => self.use_key(call).await,
        }
    }

    async fn lock(&mut self, mut call: Call) {
        let Some(channel) = self.session.connect().await else { return };
        let (name, lease) = (self.draw_name(), self.draw_lease());
        let caller = self.caller(call.token.as_ref());
        self.session.run.checks().on_lock_call(call.op, self.session.client, &name, lease);
        self.session.run.checks().on_authenticated_acquire(call.op, caller);
        call.queue = Some(name.clone());
        let mut client = LockClient::new(channel);
        let request = call.metadata.request(LockRequest { name: name.clone().into(), lease });
        let Some(locked) = self.finish(&call, client.lock(request)).await else { return };
        let rev = locked.header.map_or(0, |header| header.revision);
        self.key = Some(LeaderKey { name: name.into(), key: locked.key, rev, lease });
    }

    async fn campaign(&mut self, mut call: Call) {
        let Some(channel) = self.session.connect().await else { return };
        let (name, lease) = (self.draw_name(), self.draw_lease());
        let value = format!("{}", call.op).into_bytes();
        let caller = self.caller(call.token.as_ref());
        self.session.run.checks().on_campaign_call(call.op, self.session.client, &name, lease, &value);
        self.session.run.checks().on_authenticated_acquire(call.op, caller);
        call.queue = Some(name.clone());
        let mut client = ElectionClient::new(channel);
        let request = CampaignRequest { name: name.into(), lease, value: value.into() };
        let won = self.finish(&call, client.campaign(call.metadata.request(request))).await;
        self.key = won.and_then(|won| won.leader).or_else(|| self.key.take());
    }

    /// Unlocks, proclaims or resigns, with the key of the last lock or leadership or with an invented one.
    async fn use_key(&mut self, call: Call) {
        let Some(channel) = self.session.connect().await else { return };
        let key = [self.draw_name(), b"/1".to_vec()].concat().into();
        let invented = LeaderKey { key, rev: 1, ..Default::default() };
        let leader = self.key.clone().filter(|_| self.random.below(3) != 0).unwrap_or(invented);
        let (key, lease) = (leader.key.clone(), leader.lease);
        let value = format!("{}", call.op).into_bytes();
        let delete = pb::DeleteRangeRequest { key: key.clone(), ..Default::default() };
        let put = pb::PutRequest {
            key: key.clone(),
            value: value.clone().into(),
            lease,
            ignore_lease: lease == 0,
            ..Default::default()
        };
        let choice = self.random.below(3);
        let request = match choice {
            0 => Request::DeleteRange(delete),
            1 => while_leading(&leader, Op::RequestPut(put)),
            _ => while_leading(&leader, Op::RequestDeleteRange(delete)),
        };
        let caller = self.caller(call.token.as_ref());
        self.session.run.checks().on_authenticated_call(call.op, self.session.client, request, caller);
        let metadata = call.metadata.clone();
        match choice {
            0 => {
                let mut client = LockClient::new(channel);
                self.finish(&call, client.unlock(metadata.request(UnlockRequest { key }))).await;
            }
            1 => {
                let mut client = ElectionClient::new(channel);
                let request = ProclaimRequest { leader: Some(leader), value: value.into() };
                self.finish(&call, client.proclaim(metadata.request(request))).await;
            }
            _ => {
                let mut client = ElectionClient::new(channel);
                let request = ResignRequest { leader: Some(leader) };
                self.finish(&call, client.resign(metadata.request(request))).await;
            }
        }
    }

    fn draw_name(&mut self) -> Vec<u8> {
        self.random.pick(&NAMES).unwrap_or(&NAMES[0]).as_bytes().to_vec()
    }

    /// Waits for the response, reports its outcome to the checks and reacts to it.
    async fn finish<T>(
        &mut self,
        call: &Call,
        response: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Option<T> {
        let response = timeout::<SimRuntime, _>(QUEUE_TIMEOUT, response).await;
        let outcome = match &response {
            None => RpcOutcome::Unknown,
            Some(Ok(_)) => RpcOutcome::Done,
            Some(Err(status)) => failure_of(status),
        };
        self.session.observe_clock();
        let queue = call.queue.as_deref();
        self.session.run.check(|checks| checks.on_coordination_return(call.op, queue, &outcome));
        if response.is_some() {
            self.react_to_rpc(call.token.as_ref(), &outcome).await;
        }
        response?.ok().map(Response::into_inner)
    }
}

/// The transaction that carries out `op` if `leader` still leads.
fn while_leading(leader: &LeaderKey, op: Op) -> Request {
    let compare = vec![created_at(&leader.key, leader.rev)];
    let success = vec![pb::RequestOp { request: Some(op) }];
    Request::Txn(pb::TxnRequest { compare, success, failure: Vec::new() })
}

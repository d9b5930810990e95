//! Elections. A client campaigns with its lease, proclaims values, writes under the guard of its leader key,
//! and resigns, sometimes twice, or keeps the leadership until its lease ends.

use std::time::Duration;

use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_proto::v3electionpb::election_client::ElectionClient;
use etched_proto::v3electionpb::{CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest};
use etched_testkit::Request;
use pb::request_op::Request as Op;
use sim_check::{OpId, created_at};
use sim_world::SimRuntime;

use super::LeaseHolder;
use crate::clients::session::{Metadata, Session};
use crate::timeline::ClientCall;

/// Names of the elections.
pub const ELECTIONS: [&str; 2] = ["election/1", "election/2"];

impl LeaseHolder {
    /// Campaigns with lease `id` and leads for a while.
    pub(super) async fn campaign(&mut self, id: i64, ttl_ms: u64) {
        let name = *self.random.pick(&ELECTIONS).unwrap_or(&ELECTIONS[0]);
        let Some(first) = self.win_election(name, id, ttl_ms).await else { return };
        self.lead(name, &first, ttl_ms).await;
        match self.random.below(5) {
            0 => {}
            1 => self.revoke(id).await,
            2 => {
                // A second campaign with the same lease. The resignation with the first leader key may come
                // after it.
                if self.random.coin() {
                    self.resign(&first).await;
                }
                let Some(second) = self.win_election(name, id, ttl_ms).await else { return };
                self.resign(&first).await;
                self.lead(name, &second, ttl_ms).await;
                self.resign(&second).await;
            }
            _ => self.resign(&first).await,
        }
    }

    pub(super) async fn win_election(&mut self, name: &str, id: i64, ttl_ms: u64) -> Option<LeaderKey> {
        let channel = self.session.connect().await?;
        let op = self.session.next_op();
        let value = self.value_of(op);
        let name = name.as_bytes();
        let wanted = self.session.run.checks().on_campaign_call(op, self.session.client, name, id, &value);
        let queue_timeout = self.draw_queue_timeout();
        let _expected = self.expect_first_place(&wanted);
        let request = CampaignRequest { name: name.to_vec().into(), lease: id, value: value.clone().into() };
        let mut client = ElectionClient::new(channel);
        let call = || {
            let text =
                format!("campaign for {} as {} with lease {id}", name.escape_ascii(), value.escape_ascii());
            ClientCall::new(text).with_queue(name).with_lease(id)
        };
        let exchange = self.session.exchange(op, call);
        let response = exchange.response(client.campaign(Metadata::new(op).request(request)));
        let response = self.wait_in_queue(op, id, ttl_ms, queue_timeout, response).await?;
        let leader = response.leader.unwrap_or_default();
        self.session.run.check(|checks| checks.on_campaign_return(&wanted, &leader, &value));
        Some(leader)
    }

    async fn lead(&mut self, name: &str, leader: &LeaderKey, ttl_ms: u64) {
        for _ in 0..self.random.below(5) {
            match self.random.below(8) {
                0 => self.pause_beyond(ttl_ms).await,
                1 | 2 => self.keep_alive(leader.lease).await,
                3 => self.guarded_write(name, &leader.key, leader.rev).await,
                4 => {
                    if query_leader(&mut self.session, name).await.is_none() {
                        self.change_member();
                    }
                }
                5 => SimRuntime::sleep(Duration::from_millis(self.random.below(300))).await,
                _ => self.proclaim(leader).await,
            }
        }
    }

    /// The value that operation `op` proclaims. No other operation uses it.
    fn value_of(&self, op: OpId) -> Vec<u8> {
        format!("e{}.{}", self.session.client, op & u64::from(u32::MAX)).into_bytes()
    }

    pub(super) async fn proclaim(&mut self, leader: &LeaderKey) {
        let Some(channel) = self.session.connect().await else { return };
        let op = self.session.next_op();
        let value = self.value_of(op);
        let (key, text, lease) = (leader.key.clone(), value.clone().into(), leader.lease);
        let put = Op::RequestPut(pb::PutRequest { key, value: text, lease, ..Default::default() });
        self.session.run.checks().on_call(op, self.session.client, while_leading(leader, put));
        let request = ProclaimRequest { leader: Some(leader.clone()), value: value.clone().into() };
        let mut client = ElectionClient::new(channel);
        let response = client.proclaim(Metadata::new(op).request(request));
        let call = || {
            let text = format!("proclaim {} by key {}", value.escape_ascii(), leader.key.escape_ascii());
            ClientCall::new(text).writing(&leader.key).with_lease(leader.lease)
        };
        let proclaimed = match self.session.write_by_service(op, call, response).await {
            Some(Ok(response)) => {
                Some((value.as_slice(), response.header.map_or(0, |header| header.revision)))
            }
            Some(Err(status)) if status.message().contains("not leader") => None,
            _ => return self.change_member(),
        };
        self.session.run.check(|checks| checks.on_proclaim_return(&leader.key, leader.rev, proclaimed));
    }

    pub(super) async fn resign(&mut self, leader: &LeaderKey) {
        let Some(channel) = self.session.connect().await else { return };
        let op = self.session.next_op();
        let delete = pb::DeleteRangeRequest { key: leader.key.clone(), ..Default::default() };
        let delete = while_leading(leader, Op::RequestDeleteRange(delete));
        self.session.run.checks().on_call(op, self.session.client, delete);
        let request = ResignRequest { leader: Some(leader.clone()) };
        let mut client = ElectionClient::new(channel);
        let response = client.resign(Metadata::new(op).request(request));
        let call =
            || ClientCall::new(format!("resign by key {}", leader.key.escape_ascii())).writing(&leader.key);
        match self.session.write_by_service(op, call, response).await {
            Some(Ok(_)) => {
                self.session.run.check(|checks| checks.on_proclaim_return(&leader.key, leader.rev, None));
            }
            _ => self.change_member(),
        }
    }
}

/// Queries the leader of an election. `None` if there is no response.
pub async fn query_leader(session: &mut Session, name: &str) -> Option<()> {
    let channel = session.connect().await?;
    let question = session.run.checks().on_leader_call(name.as_bytes());
    let mut client = ElectionClient::new(channel);
    let request = LeaderRequest { name: name.as_bytes().to_vec().into() };
    let call = || ClientCall::new(format!("query the leader of {name}")).with_queue(name.as_bytes());
    let op = session.next_op();
    let leader = match session.service_call(op, call, client.leader(request)).await {
        Some(Ok(response)) => {
            Some((response.kv.unwrap_or_default(), response.header.map_or(0, |header| header.revision)))
        }
        Some(Err(status)) if status.message().contains("no leader") => None,
        _ => return None,
    };
    let leader = leader.as_ref().map(|(kv, revision)| (kv, *revision));
    session.run.check(|checks| checks.on_leader_return(&question, leader));
    Some(())
}

/// The transaction that carries out `op` if `leader` still leads.
fn while_leading(leader: &LeaderKey, op: Op) -> Request {
    let compare = vec![created_at(&leader.key, leader.rev)];
    let success = vec![pb::RequestOp { request: Some(op) }];
    Request::Txn(pb::TxnRequest { compare, success, failure: Vec::new() })
}

//! Requests to the store: reads, writes, transactions, compactions, and leases that are granted and revoked.

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};
use pb::request_op::Request as Op;
use sim_check::Outcome;

use super::{AuthUser, KEYS};
use crate::clients::session::CallOptions;

impl AuthUser {
    /// Sends a request to the store.
    pub(super) async fn request(&mut self) {
        if self.session.connect().await.is_none() {
            return;
        }
        let request = self.draw_request();
        let token = self.draw_token();
        let user = Some((self.caller(token.as_ref()), token.as_ref().map(|token| token.text.clone())));
        let is_streamed = self.random.below(4) == 0;
        let options = CallOptions { user, is_streamed, ..CallOptions::default() };
        let Some(outcome) = self.session.call_with(request.clone(), options).await else { return };
        match (&request, &outcome) {
            (_, Outcome::Response(Response::LeaseGrant(granted))) => {
                self.leases.push(granted.id);
                self.session.run.leases().insert(granted.id);
                // Older leases have probably expired.
                if self.leases.len() > 2 {
                    self.session.run.leases().remove(&self.leases.remove(0));
                }
            }
            (Request::LeaseRevoke(revoke), Outcome::Response(_)) => {
                self.leases.retain(|id| *id != revoke.id);
                self.session.run.leases().remove(&revoke.id);
            }
            _ => {}
        }
        self.react(token.as_ref(), &outcome).await;
    }

    fn draw_request(&mut self) -> Request {
        match self.random.below(20) {
            0..7 => Request::Range(self.range()),
            7..12 => Request::Put(self.put()),
            12 => Request::DeleteRange(self.delete()),
            13..16 => Request::Txn(self.txn(2)),
            16 => {
                let newest = self.session.run.checks().revision();
                let revision = (newest - self.random.below(30) as i64).max(1);
                Request::Compact(pb::CompactionRequest { revision, physical: false })
            }
            17 => Request::LeaseRevoke(pb::LeaseRevokeRequest { id: self.draw_lease() }),
            _ => {
                let ttl = 2 + self.random.below(5) as i64;
                Request::LeaseGrant(pb::LeaseGrantRequest { id: 0, ttl })
            }
        }
    }

    fn range(&mut self) -> pb::RangeRequest {
        let (key, range_end) = self.draw_range();
        let serializable = self.random.below(3) == 0;
        pb::RangeRequest { key: key.into(), range_end: range_end.into(), serializable, ..Default::default() }
    }

    fn put(&mut self) -> pb::PutRequest {
        let key = self.random.pick(&KEYS).unwrap_or(&KEYS[0]).as_bytes().into();
        let value = format!("{}.{}", self.session.client, self.session.sequence()).into_bytes().into();
        let lease = if self.random.coin() { self.draw_lease() } else { 0 };
        pb::PutRequest { key, value, lease, prev_kv: self.random.coin(), ..Default::default() }
    }

    fn delete(&mut self) -> pb::DeleteRangeRequest {
        let (key, range_end) = self.draw_range();
        pb::DeleteRangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: self.random.below(4) == 0,
        }
    }

    /// A transaction with one operation, which may be a transaction up to `depth` levels deep. There are never
    /// two writes, because duplicate keys are an error.
    fn txn(&mut self, depth: u32) -> pb::TxnRequest {
        let op = match self.random.below(4) {
            0 => Op::RequestRange(pb::RangeRequest { serializable: false, ..self.range() }),
            1 => Op::RequestDeleteRange(self.delete()),
            2 if depth > 0 => Op::RequestTxn(self.txn(depth - 1)),
            _ => Op::RequestPut(self.put()),
        };
        let op = vec![pb::RequestOp { request: Some(op) }];
        let (key, range_end) = self.draw_range();
        let compare = pb::Compare { key: key.into(), range_end: range_end.into(), ..Default::default() };
        let compare = if self.random.below(3) == 0 { vec![compare] } else { Vec::new() };
        match self.random.coin() {
            true => pb::TxnRequest { compare, success: op, failure: Vec::new() },
            false => pb::TxnRequest { compare, success: Vec::new(), failure: op },
        }
    }
}

//! Requests whose result depends on a client's last write. A member that decides from outdated state gets them wrong.

use bytes::Bytes;
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};
use pb::request_op::Request as Op;
use sim_world::rng::RandomStream;

/// An acknowledged write of one key.
#[derive(Clone, Debug)]
pub struct LastWrite {
    key: Bytes,
    /// 0 after a delete.
    mod_revision: i64,
    /// The store's revision.
    revision: i64,
}

impl LastWrite {
    pub fn of(request: &Request, response: &Response) -> Option<LastWrite> {
        let revision = response.revision();
        let (key, mod_revision) = match (request, response) {
            (Request::Put(put), _) => (&put.key, revision),
            (Request::DeleteRange(delete), _) => (&delete.key, 0),
            (Request::Txn(txn), Response::Txn(done)) if done.succeeded => match &txn.success.first()?.request
            {
                Some(Op::RequestPut(put)) => (&put.key, revision),
                _ => return None,
            },
            _ => return None,
        };
        Some(LastWrite { key: key.clone(), mod_revision, revision })
    }

    /// A request that etcd's robustness model knows. It writes `value`, if anything.
    pub fn plain_request(&self, value: Bytes, may_compact: bool, random: &mut RandomStream) -> Request {
        let get = pb::RangeRequest { key: self.key.clone(), ..Default::default() };
        let put = pb::PutRequest { key: self.key.clone(), value, ..Default::default() };
        match random.below(16) {
            0 if may_compact => {
                Request::Compact(pb::CompactionRequest { revision: self.revision, physical: false })
            }
            0..=2 => Request::Range(get),
            3 | 4 => Request::Range(pb::RangeRequest { revision: self.revision, ..get }),
            5 | 6 => {
                let limit = random.below(3) as i64;
                Request::Range(pb::RangeRequest { key: "a".into(), range_end: "b".into(), limit, ..get })
            }
            7 | 8 => Request::DeleteRange(pb::DeleteRangeRequest { key: get.key, ..Default::default() }),
            9..=11 => self.if_unchanged(Op::RequestPut(put), None),
            12 | 13 => self.if_unchanged(Op::RequestPut(put), Some(Op::RequestRange(get))),
            _ => self.if_unchanged(Op::RequestRange(get), None),
        }
    }

    /// Any such request.
    pub fn request(&self, value: Bytes, may_compact: bool, random: &mut RandomStream) -> Request {
        let put = pb::PutRequest { key: self.key.clone(), ..Default::default() };
        match random.below(10) {
            0 => Request::Put(pb::PutRequest { ignore_value: true, ..put }),
            1 => Request::Put(pb::PutRequest { ignore_lease: true, prev_kv: true, value, ..put }),
            _ => self.plain_request(value, may_compact, random),
        }
    }

    fn if_unchanged(&self, success: Op, failure: Option<Op>) -> Request {
        let compare = pb::Compare {
            key: self.key.clone(),
            target: pb::compare::CompareTarget::Mod.into(),
            target_union: Some(pb::compare::TargetUnion::ModRevision(self.mod_revision)),
            ..Default::default()
        };
        let branch = |op: Option<Op>| op.into_iter().map(|op| pb::RequestOp { request: Some(op) }).collect();
        Request::Txn(pb::TxnRequest {
            compare: vec![compare],
            success: branch(Some(success)),
            failure: branch(failure),
        })
    }
}

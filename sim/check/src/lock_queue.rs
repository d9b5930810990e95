//! The transactions with which a client joins and leaves the queue of a lock or an election.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request as Op;

/// The key with which the holder of `lease` queues for `name` (etcd:E1).
pub fn key(name: &[u8], lease: i64) -> Vec<u8> {
    let sign = if lease < 0 { "-" } else { "" };
    [name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat()
}

/// Creates `key`. If the key exists, it keeps its place in the queue, and the response has its record.
pub(super) fn join(key: &[u8], value: &[u8], lease: i64) -> Request {
    let get = pb::RangeRequest { key: key.to_vec().into(), ..Default::default() };
    Request::Txn(pb::TxnRequest {
        compare: vec![created_at(key, 0)],
        success: vec![operation(put(key, value, lease))],
        failure: vec![operation(Op::RequestRange(get))],
    })
}

/// Gives `key` a new value, if it still is the key that was created at `revision`.
pub(super) fn set_value(key: &[u8], revision: i64, value: &[u8], lease: i64) -> Request {
    guarded(key, revision, put(key, value, lease))
}

/// Deletes `key`, if it still is the key that was created at `revision`.
pub(super) fn leave(key: &[u8], revision: i64) -> Request {
    let delete = pb::DeleteRangeRequest { key: key.to_vec().into(), ..Default::default() };
    guarded(key, revision, Op::RequestDeleteRange(delete))
}

/// The requests of a member that has granted `lease` for a client which then gives up waiting.
pub(super) fn join_and_give_up(name: &[u8], lease: i64) -> [Request; 3] {
    let key = key(name, lease);
    let delete = pb::DeleteRangeRequest { key: key.clone().into(), ..Default::default() };
    let revoke = pb::LeaseRevokeRequest { id: lease };
    [join(&key, b"", lease), Request::DeleteRange(delete), Request::LeaseRevoke(revoke)]
}

/// The comparison that guards a write by a fencing token: `key` was created at `revision`.
pub fn created_at(key: &[u8], revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        key: key.to_vec().into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

fn put(key: &[u8], value: &[u8], lease: i64) -> Op {
    let (key, value) = (key.to_vec().into(), value.to_vec().into());
    Op::RequestPut(pb::PutRequest { key, value, lease, ..Default::default() })
}

fn guarded(key: &[u8], revision: i64, op: Op) -> Request {
    let compare = vec![created_at(key, revision)];
    Request::Txn(pb::TxnRequest { compare, success: vec![operation(op)], failure: Vec::new() })
}

fn operation(op: Op) -> pb::RequestOp {
    pb::RequestOp { request: Some(op) }
}

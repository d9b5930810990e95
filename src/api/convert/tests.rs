//! The rules of sim/data/api.md about the form of requests.

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::compare::TargetUnion;
use etched_proto::etcdserverpb::request_op::Request;
use proptest::prelude::*;

use super::*;
use crate::types::limits::{MAX_TXN_DEPTH, MAX_TXN_OPS};
use crate::types::{
    CompareResult, CompareTarget, Error, KeyValue, KeyValueFields, RangeResponse, SortOrder, SortTarget,
};

fn op(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

fn put_op(key: &str) -> pb::RequestOp {
    op(Request::RequestPut(pb::PutRequest { key: key.to_string().into(), ..Default::default() }))
}

fn delete_op(key: &str, end: &str) -> pb::RequestOp {
    let (key, range_end) = (key.to_string().into(), end.to_string().into());
    op(Request::RequestDeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: false }))
}

fn txn_op(success: Vec<pb::RequestOp>, failure: Vec<pb::RequestOp>) -> pb::RequestOp {
    op(Request::RequestTxn(pb::TxnRequest { compare: Vec::new(), success, failure }))
}

fn check(success: Vec<pb::RequestOp>) -> Result<(), Error> {
    let request = pb::TxnRequest { success, ..Default::default() };
    txn(request.clone(), MAX_TXN_OPS).map(|_| ())?;
    // The same rules hold for the failure branch.
    let request = pb::TxnRequest { failure: request.success, ..Default::default() };
    txn(request, MAX_TXN_OPS).map(|_| ())
}

/// etcd:R17.
#[test]
fn unknown_sort() {
    let good = pb::RangeRequest { key: "a".into(), sort_order: 2, sort_target: 4, ..Default::default() };
    let plain = range(good.clone()).unwrap();
    assert_eq!((plain.sort_order, plain.sort_target), (SortOrder::Descend, SortTarget::Value));
    assert_eq!(range(pb::RangeRequest { sort_order: 3, ..good.clone() }), Err(Error::InvalidSortOption));
    assert_eq!(range(pb::RangeRequest { sort_order: -1, ..good.clone() }), Err(Error::InvalidSortOption));
    assert_eq!(range(pb::RangeRequest { sort_target: 5, ..good }), Err(Error::InvalidSortOption));
}

/// etcd:T1.
#[test]
fn number_of_operations() {
    let ops = |count: usize| (0..count).map(|i| put_op(&format!("k{i}"))).collect::<Vec<_>>();
    assert_eq!(check(ops(128)), Ok(()));
    assert_eq!(check(ops(129)), Err(Error::TooManyOps));
    // A nested transaction may have as many operations as its parent leaves.
    let mut outer = ops(100);
    outer.push(txn_op(Vec::new(), vec![delete_op("x", ""); 27]));
    assert_eq!(check(outer.clone()), Ok(()));
    outer.pop();
    outer.push(txn_op(Vec::new(), vec![delete_op("x", ""); 28]));
    assert_eq!(check(outer), Err(Error::TooManyOps));
    let compare = vec![pb::Compare { key: "a".into(), ..Default::default() }; 129];
    assert_eq!(txn(pb::TxnRequest { compare, ..Default::default() }, 128), Err(Error::TooManyOps));
}

/// etcd:T1.
#[test]
fn depth_is_bounded() {
    let nested = |levels: usize| (1..levels).fold(Vec::new(), |inner, _| vec![txn_op(inner, Vec::new())]);
    let of = |levels| pb::TxnRequest { success: nested(levels), ..Default::default() };
    assert!(txn(of(MAX_TXN_DEPTH), usize::MAX).is_ok());
    assert_eq!(txn(of(MAX_TXN_DEPTH + 1), usize::MAX), Err(Error::TooManyOps));
}

/// etcd:T2, etcd:T3.
#[test]
fn empty_keys_and_operations() {
    let compare = vec![pb::Compare::default()];
    assert_eq!(txn(pb::TxnRequest { compare, ..Default::default() }, 128), Err(Error::EmptyKey));
    assert_eq!(check(vec![pb::RequestOp { request: None }]), Err(Error::KeyNotFound));
    assert_eq!(check(vec![put_op("")]), Err(Error::EmptyKey));
    assert_eq!(check(vec![txn_op(vec![delete_op("", "a")], vec![])]), Err(Error::EmptyKey));
}

/// etcd:T6.
#[test]
fn compares() {
    let of = |result, target, target_union| {
        let compare = pb::Compare { result, target, key: "a".into(), target_union, ..Default::default() };
        let request = pb::TxnRequest { compare: vec![compare], ..Default::default() };
        txn(request, 128).unwrap().compare.remove(0)
    };
    assert_eq!(of(9, 0, None).result, CompareResult::Unknown);
    assert_eq!(of(0, 9, None).target, CompareTarget::Unknown);
    assert_eq!(of(0, 0, Some(TargetUnion::Version(3))).target, CompareTarget::Version(3));
    assert_eq!(of(0, 1, Some(TargetUnion::Version(3))).target, CompareTarget::CreateRevision(0));
    assert_eq!(of(0, 3, Some(TargetUnion::Lease(3))).target, CompareTarget::Value("".into()));
    assert_eq!(of(3, 4, Some(TargetUnion::Lease(3))).target, CompareTarget::Lease(3));
}

proptest! {
    /// The set of deleted keys contains the same keys as a list of the ranges (etcd:T4).
    #[test]
    fn deletes_against_a_list(ranges in prop::collection::vec(("[a-e]{1,2}", "[a-e]{0,2}"), 0..8), key in "[a-e]{1,2}") {
        let expected = ranges.iter().any(|(begin, end)| {
            if end.is_empty() { *begin == key } else { *begin <= key && key < *end }
        });
        let mut ops: Vec<_> = ranges.iter().map(|(begin, end)| delete_op(begin, end)).collect();
        ops.push(put_op(&key));
        prop_assert_eq!(check(ops) == Err(Error::DuplicateKey), expected);
    }

    /// Whichever side is the larger one, a nested put conflicts with what precedes it (etcd:T4).
    #[test]
    fn nested_puts_against_earlier_keys(
        ranges in prop::collection::vec(("[a-e]{1,2}", "|[a-e]{2}"), 0..3),
        [earlier, success, failure] in prop::array::uniform3(prop::collection::btree_set("[a-e]{2}", 0..5)),
    ) {
        let is_deleted = |key: &String| ranges.iter().any(|(begin, end)| (begin == key && end.is_empty()) || (begin..end).contains(&key));
        let expected = success.union(&failure).any(|key| earlier.contains(key) || is_deleted(key));
        let [earlier, success, failure] =
            [earlier, success, failure].map(|keys| keys.iter().map(|key| put_op(key)).collect());
        let deletes = ranges.iter().map(|(begin, end)| delete_op(begin, end)).collect();
        let ops = vec![txn_op(earlier, deletes), txn_op(vec![txn_op(success, failure)], vec![])];
        prop_assert_eq!(check(ops) == Err(Error::DuplicateKey), expected);
    }
}

fn corrupt_range(keys_only: bool) {
    let kvs = vec![KeyValue::new(KeyValueFields::default(), b"key", b"").with_flipped_bit(0)];
    range_response(Default::default(), &RangeResponse { kvs, keys_only, ..Default::default() });
}

#[test]
#[should_panic(expected = "corrupted in memory")]
fn a_corrupt_record_is_not_returned() {
    corrupt_range(false);
}

#[test]
#[should_panic(expected = "corrupted in memory")]
fn a_corrupt_key_is_not_listed() {
    corrupt_range(true);
}

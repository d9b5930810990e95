//! The KV service: all methods once, invalid requests, and many clients.

use etched_proto::etcdserverpb::request_op::Request as Op;
use etched_proto::etcdserverpb::response_op::Response as OpResponse;

use super::*;

#[test]
fn all_methods() {
    block_on(async {
        let member = Member::start("kv", 1).await;
        let mut kv = member.kv().await;
        let response = kv.put(put("a", "1")).await.expect("a put").into_inner();
        let header = response.header.expect("a header");
        assert_eq!((header.revision, header.member_id), (2, member.node.member_id()));
        assert_eq!((header.cluster_id, header.raft_term > 0), (member.node.cluster_id(), true));
        let response = kv.put(pb::PutRequest { prev_kv: true, ..put("a", "2") }).await.expect("a put");
        assert_eq!(response.into_inner().prev_kv.expect("a previous record").value.as_ref(), b"1");
        let response = kv.range(get("a")).await.expect("a read").into_inner();
        let record = &response.kvs[0];
        assert_eq!((response.count, record.value.as_ref(), record.version), (1, b"2".as_slice(), 2));

        let op = |request| pb::RequestOp { request: Some(request) };
        let success = vec![op(Op::RequestPut(put("b", "3"))), op(Op::RequestRange(get("b")))];
        let response = kv.txn(pb::TxnRequest { success, ..Default::default() }).await.expect("a txn");
        let response = response.into_inner();
        assert!(response.succeeded);
        let Some(OpResponse::ResponseRange(range)) = &response.responses[1].response else {
            panic!("{response:?}")
        };
        assert_eq!(range.kvs[0].value.as_ref(), b"3");

        let delete = pb::DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: true };
        let response = kv.delete_range(delete).await.expect("a delete").into_inner();
        assert_eq!((response.deleted, response.prev_kvs.len()), (2, 2));
        let compact = pb::CompactionRequest { revision: 3, physical: true };
        kv.compact(compact).await.expect("a compaction");
        let old = pb::RangeRequest { revision: 2, ..get("a") };
        let compacted = "etcdserver: mvcc: required revision has been compacted";
        assert_eq!(refusal(kv.range(old).await), refused_with(Code::OutOfRange, compacted));
        member.stop().await;
    });
}

#[test]
fn deeply_nested_transactions_are_refused() {
    block_on(async {
        let member = Member::start("deep", 1).await;
        let mut kv = member.kv().await;
        let nest = |inner: pb::TxnRequest| pb::TxnRequest {
            success: vec![pb::RequestOp { request: Some(Op::RequestTxn(inner)) }],
            ..Default::default()
        };
        let nested = |levels: usize| (1..levels).fold(pb::TxnRequest::default(), |inner, _| nest(inner));
        kv.txn(nested(40)).await.expect("forty levels");
        for levels in [60, 1000] {
            assert!(kv.txn(nested(levels)).await.is_err(), "{levels}");
        }
        kv.put(put("a", "1")).await.expect("a put");
        member.stop().await;
    });
}

#[test]
fn many_concurrent_clients() {
    block_on(async {
        let member = Member::start("many", 1).await;
        let mut clients = Vec::new();
        for connection in 0..20 {
            let kv = member.kv().await;
            for stream in 0..20 {
                let mut kv = kv.clone();
                clients.push(async move {
                    for n in 0..5 {
                        let key = format!("{connection}-{stream}");
                        kv.put(put(&key, &n.to_string())).await.expect("a put");
                        let response = kv.range(get(&key)).await.expect("a read").into_inner();
                        assert_eq!(response.kvs[0].value, n.to_string());
                    }
                });
            }
        }
        futures_util::future::join_all(clients).await;
        assert_eq!(member.node.inspect().revision(), 2001);
        member.stop().await;
    });
}

#[test]
fn canceling_many_requests_at_once_keeps_the_connection() {
    block_on(async {
        let member = Member::start("canceled", 1).await;
        let kv = member.kv().await;
        for _ in 0..10 {
            let requests = (0..100).map(|n| {
                let mut kv = kv.clone();
                async move { kv.put(put(&format!("k{n}"), "v")).await }
            });
            let all = futures_util::future::join_all(requests);
            timeout::<TestRuntime, _>(Duration::from_micros(300), all).await;
        }
        kv.clone().put(put("a", "1")).await.expect("a put on the same connection");
        member.stop().await;
    });
}

#[test]
fn a_write_that_returns_a_lost_value_says_that_it_was_applied() {
    block_on(async {
        let member = Member::start("lost-previous", 1).await;
        for key in ["a", "b", "c"] {
            member.kv().await.put(put(key, &"v".repeat(1000))).await.expect("a put");
        }
        member.node.defragment_files(Default::default()).await.expect("a checkpoint");
        let member = member.restart().await;
        member.node.view().records().for_each(|record| crate::tests::corrupt_value(&record));
        let mut kv = member.kv().await;
        let operation = |request| pb::RequestOp { request: Some(request) };
        let read = operation(pb::request_op::Request::RequestRange(get("c")));
        let write = operation(pb::request_op::Request::RequestPut(put("d", "v")));
        let txn = |success| pb::TxnRequest { success, ..Default::default() };
        let delete = pb::DeleteRangeRequest { key: "b".into(), prev_kv: true, ..Default::default() };
        let refusals = [
            (refusal(kv.put(pb::PutRequest { prev_kv: true, ..put("a", "v") }).await), true),
            (refusal(kv.delete_range(delete).await), true),
            (refusal(kv.txn(txn(vec![write, read.clone()])).await), true),
            (refusal(kv.txn(txn(vec![read])).await), false),
        ];
        for ((code, text), is_write) in refusals {
            assert_eq!(
                (code, text.contains("the request was applied")),
                (Code::DataLoss, is_write),
                "{text}"
            );
            assert!(text.contains("restore the cluster from a backup"), "{text}");
        }
        assert_eq!(member.node.view().revision(), 7);
        drop(kv);
        member.stop().await;
    });
}

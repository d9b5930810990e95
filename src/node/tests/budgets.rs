//! Work that no client connection of this member pays for, or whose size no request shows.

use super::*;
use crate::runtime::timeout;
use crate::store::codec::read;
use crate::tests::SYNC_TIME;
use crate::types::{Error, RequestOp, TxnRequest};

fn ranges(count: usize) -> TxnRequest {
    let all = RangeRequest::newest(KeyRange { key: "k".into(), range_end: "l".into() });
    TxnRequest { success: vec![RequestOp::Range(all); count], ..TxnRequest::default() }
}

#[test]
fn reads_for_other_members_count_until_they_are_sent() {
    block_on(async {
        let mut cluster = Cluster::new("peer-reads", 1);
        cluster.configs[0].read_budget_bytes = 500_000;
        let node = cluster.start(0).await;
        node.put(put("k", &"v".repeat(100_000)), RequestContext::default()).await.expect("a put");
        let ask = async || node.read_for_peer(&read::encode(None, &ranges(1))).await.expect("an answer");
        let error = |answer: &[u8]| read::decode_result(answer).expect("a result").err();
        let unsent = [ask().await, ask().await];
        assert_eq!((error(&unsent[1]), error(&ask().await)), (None, Some(Error::ReadBudgetExhausted)));
        drop(unsent);
        assert_eq!(error(&ask().await), None);
        node.stop().await;
    });
}

#[test]
fn a_transaction_reads_no_more_records_than_the_budget_holds() {
    block_on(async {
        let mut cluster = Cluster::new("txn-records", 1);
        cluster.configs[0].read_budget_bytes = 5000 * size_of::<crate::types::KeyValue>();
        let (node, context) = (cluster.start(0).await, RequestContext::default());
        for number in 0..100 {
            node.put(put(&format!("k{number}"), ""), context).await.expect("a put");
        }
        for writes in [vec![], vec![RequestOp::Put(put("a", ""))]] {
            let error = async |count| {
                let txn =
                    TxnRequest { success: [ranges(count).success, writes.clone()].concat(), ..ranges(0) };
                node.txn(txn, context).await.err()
            };
            assert_eq!((error(50).await, error(51).await), (None, Some(Error::ReadBudgetExhausted)));
        }
        node.stop().await;
    });
}

#[test]
fn abandoned_writes_count_until_the_disk_has_taken_them() {
    block_on(async {
        let mut cluster = Cluster::new("abandoned", 1);
        cluster.configs[0].request_budget_bytes = 16 << 20;
        let (node, value) = (cluster.start(0).await, "v".repeat(500_000));
        let write = async || node.put(put("k", &value), RequestContext::default()).await.err();
        assert_eq!(write().await, None);
        SYNC_TIME.set(Duration::from_millis(500));
        for number in 0..40 {
            let outcome = timeout::<TestRuntime, _>(Duration::from_millis(2), write()).await;
            assert_eq!(outcome, (number >= 34).then_some(Some(Error::TooManyRequests)), "write {number}");
        }
        SYNC_TIME.set(Duration::ZERO);
        TestRuntime::sleep(Duration::from_secs(3)).await;
        assert_eq!(write().await, None);
        node.stop().await;
    });
}

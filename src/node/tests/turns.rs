//! Long work leaves the member's thread to other requests.

use futures_util::future::join_all;

use super::*;
use crate::runtime::{timeout, yield_to_io};
use crate::tests::{BLOCKING_TIME, SYNC_TIME};
use crate::types::{Compare, CompareResult, CompareTarget, RequestOp, TxnRequest};

const SLOW: Duration = Duration::from_secs(1);

fn puts(keys: std::ops::Range<usize>) -> TxnRequest {
    let success = keys.map(|number| RequestOp::Put(put(&format!("k{number:05}"), ""))).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

#[test]
fn long_transactions_run_on_another_thread() {
    block_on(async {
        let cluster = Cluster::new("long-txns", 1);
        let (node, context) = (cluster.start(0).await, RequestContext::default());
        for _ in 0..20 {
            node.txn(puts(0..50), context).await.expect("puts");
        }
        let range = KeyRange::new("k", "l");
        let compare =
            Compare { range: range.clone(), result: CompareResult::Less, target: CompareTarget::Version(99) };
        let reads = TxnRequest { compare: vec![compare; 100], ..TxnRequest::default() };
        let writes = TxnRequest { compare: reads.compare.clone(), ..puts(0..1) };
        let nested = TxnRequest { success: vec![RequestOp::Txn(writes.clone())], ..TxnRequest::default() };
        let old = RequestOp::Range(RangeRequest { revision: 2, ..RangeRequest::newest(range) });
        let old = TxnRequest { success: vec![old; 20], ..TxnRequest::default() };
        BLOCKING_TIME.set(SLOW);
        for (number, txn) in [reads, writes, nested, old, puts(0..100)].into_iter().enumerate() {
            let mut running = std::pin::pin!(node.txn(txn, context));
            assert!(
                timeout::<TestRuntime, _>(SLOW / 2, &mut running).await.is_none(),
                "transaction {number}"
            );
            let read =
                RangeRequest { serializable: true, ..RangeRequest::newest(KeyRange::single("k00001")) };
            let read = timeout::<TestRuntime, _>(SLOW / 10, node.range(read, context)).await;
            assert_eq!(read.expect("in time").expect("a read").0.count, 1);
            assert!(running.await.expect("a transaction").0.succeeded);
        }
        BLOCKING_TIME.set(Duration::ZERO);
        node.stop().await;
    });
}

#[test]
fn the_entries_of_a_batch_share_one_allowance() {
    block_on(async {
        let cluster = Cluster::new("long-batch", 1);
        let (node, context) = (cluster.start(0).await, RequestContext::default());
        node.txn(puts(0..1), context).await.expect("a put");
        SYNC_TIME.set(Duration::from_millis(20));
        let (other, first) = (node.clone(), node.view().revision());
        let bystander = TestRuntime::spawn("bystander", async move {
            let (mut seen, mut most) = (first, 0);
            while seen < first + 300 {
                // Time advances only while every task waits for it.
                TestRuntime::sleep(Duration::from_millis(1)).await;
                for _ in 0..100 {
                    let revision = other.view().revision();
                    (seen, most) = (revision, most.max(revision - seen));
                    yield_to_io::<TestRuntime>().await;
                }
            }
            most
        });
        join_all((0..300).map(|_| node.txn(puts(0..50), context))).await;
        SYNC_TIME.set(Duration::ZERO);
        assert!(bystander.await.expect("its count") < 150);
        node.stop().await;
    });
}

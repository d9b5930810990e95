//! Waiting for the removal of compacted records, on a member that always has more to remove.

use super::members::NONE;
use super::*;
use crate::runtime::{Either, select};
use crate::types::{CompactionRequest, Error};

/// A member that examines a record every 10 ms, and has 50 versions of a key.
async fn slow_remover(cluster: &mut Cluster) -> Node<TestRuntime> {
    cluster.configs[0].compaction_batch_limit = 1;
    let node = cluster.start(0).await;
    overwrite(&node, "old", 50).await;
    node
}

async fn overwrite(node: &Node<TestRuntime>, key: &str, times: usize) {
    for _ in 0..times {
        node.put(put(key, "v"), NONE).await.expect("a put");
    }
}

async fn compact(node: &Node<TestRuntime>, physical: bool) -> Result<(), Error> {
    node.compact(CompactionRequest { revision: node.view().revision(), physical }, NONE).await.map(drop)
}

/// `wait` must end, with the old versions gone, while a client compacts twice as much as the member can remove.
async fn assert_ends_under_churn(node: &Node<TestRuntime>, wait: impl Future<Output = Result<(), Error>>) {
    let churn = async {
        for _ in 0..20 {
            TestRuntime::sleep(Duration::from_millis(100)).await;
            overwrite(node, "new", 20).await;
            compact(node, false).await.expect("a compaction");
        }
    };
    assert!(matches!(select(wait, churn).await, Either::First(Ok(()))));
    assert_eq!(node.view().physical_records(0).filter(|record| record.key() == b"old").count(), 1);
}

#[test]
fn a_physical_compaction_does_not_wait_for_later_ones() {
    block_on(async {
        let mut cluster = Cluster::new("physical-churn", 1);
        let node = slow_remover(&mut cluster).await;
        assert_ends_under_churn(&node, compact(&node, true)).await;
    });
}

#[test]
fn a_defragmentation_does_not_wait_for_later_compactions() {
    block_on(async {
        let mut cluster = Cluster::new("defragment-churn", 1);
        let node = slow_remover(&mut cluster).await;
        compact(&node, false).await.expect("a compaction");
        assert_ends_under_churn(&node, node.inner.consensus.defragment()).await;
    });
}

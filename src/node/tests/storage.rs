//! Slow storage work holds up only those who need it.

use futures_util::future::join;

use super::*;
use crate::runtime::{MachineMemory, timeout};
use crate::tests::{BLOCKING_TIME, MEMORY};
use crate::types::DeleteRangeRequest;

const SLOW: Duration = Duration::from_secs(3);

async fn three(cluster: &Cluster) -> Vec<Node<TestRuntime>> {
    vec![cluster.start(0).await, cluster.start(1).await, cluster.start(2).await]
}

/// Runs `work` while blocking work is slow. Serializable reads must go on meanwhile, and the leader must stay.
async fn beside<T>(node: &Node<TestRuntime>, work: impl Future<Output = T>) -> T {
    let (usual, began, term) = (BLOCKING_TIME.replace(SLOW), TestRuntime::now(), node.header(0).raft_term);
    let reads = async {
        for _ in 0..30 {
            let request =
                RangeRequest { serializable: true, ..RangeRequest::newest(KeyRange::single("small")) };
            let read = timeout::<TestRuntime, _>(
                Duration::from_millis(1),
                node.range(request, RequestContext::default()),
            );
            assert_eq!(read.await.expect("it does not wait").expect("a read").0.count, 1);
            TestRuntime::sleep(Duration::from_millis(100)).await;
        }
    };
    let (result, ()) = join(work, reads).await;
    BLOCKING_TIME.set(usual);
    assert!(TestRuntime::now() - began >= SLOW, "it ran on another thread");
    assert_eq!(node.header(0).raft_term, term);
    result
}

#[test]
fn a_large_delete_and_a_cold_read_run_beside_reads_and_heartbeats() {
    block_on(async {
        let (cluster, large) = (Cluster::new("beside", 3), "v".repeat(1000));
        let nodes = three(&cluster).await;
        let (node, context) = (&nodes[0], RequestContext::default());
        node.put(put("small", "v"), context).await.expect("a put");
        for number in 0..100 {
            node.put(put(&format!("key{number}"), &large), context).await.expect("a put");
        }
        node.inner.consensus.values().cache().set_capacity(0, None);
        node.inner.consensus.defragment().await.expect("a checkpoint");
        assert_eq!(beside(node, get(node, "key7")).await, Some(large.into_bytes()));
        let all = DeleteRangeRequest {
            range: KeyRange { key: "key".into(), range_end: "kez".into() },
            prev_kv: false,
        };
        assert_eq!(beside(node, node.delete_range(all, context)).await.expect("a delete").0.deleted, 100);
    });
}

#[test]
fn entries_wait_while_too_much_is_unsaved() {
    block_on(async {
        // A checkpoint is due after 32 KiB.
        MEMORY.set(Some(MachineMemory { total_bytes: 1 << 20, available_bytes: 1 << 30 }));
        let (cluster, large) = (Cluster::new("unsaved", 1), "v".repeat(10_000));
        let node = cluster.start(0).await;
        node.inner.consensus.values().cache().set_capacity(0, None);
        BLOCKING_TIME.set(Duration::from_millis(500));
        for number in 0..40 {
            node.put(put(&format!("key{number}"), &large), RequestContext::default()).await.expect("a put");
            let in_memory = node.view().records().filter(|record| record.cached().is_some()).count();
            assert!(in_memory <= 8, "{in_memory} values are in memory");
        }
    });
}

#[test]
fn linearizable_reads_and_keep_alives_overtake_a_large_delete() {
    block_on(async {
        let (cluster, context) = (Cluster::new("preview", 3), RequestContext::default());
        let nodes = three(&cluster).await;
        nodes[0].lease_grant(7, 60, context).await.expect("a lease");
        for number in 0..100 {
            nodes[0].put(put(&format!("key{number}"), "v"), context).await.expect("a put");
        }
        // A new cluster first logs its members and its version, which would end the preview.
        TestRuntime::sleep(SLOW).await;
        let (revision, all) = (nodes[0].view().revision(), KeyRange::new("key", "kez"));
        let delete = DeleteRangeRequest { range: all.clone(), prev_kv: false };
        BLOCKING_TIME.set(SLOW);
        let later_put = async {
            TestRuntime::sleep(SLOW / 20).await;
            nodes[1].put(put("other", "v"), context).await
        };
        let meanwhile = async {
            TestRuntime::sleep(SLOW / 10).await;
            for node in &nodes {
                assert_eq!(node.lease_keep_alive(7, context).await.expect("a keep-alive").0, 60);
                assert_eq!((get(node, "other").await, get(node, "key7").await), (Some("v".into()), None));
                let request =
                    RangeRequest { serializable: true, ..RangeRequest::newest(KeyRange::single("other")) };
                assert_eq!(node.range(request, context).await.expect("a read").1.revision, revision + 2);
                assert_eq!(node.view().revision(), revision, "the delete is still running");
            }
            let request = RangeRequest { serializable: true, ..RangeRequest::newest(all) };
            assert_eq!(nodes[2].range(request, context).await.expect("a read").0.count, 0);
        };
        let (deleted, _) = join(nodes[0].delete_range(delete, context), join(later_put, meanwhile)).await;
        assert_eq!(deleted.expect("a delete").0.deleted, 100);
    });
}

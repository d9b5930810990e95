//! Slow or failing storage holds up only those who need it.

use futures_util::future::join;

use super::*;
use crate::runtime::{MachineMemory, timeout};
use crate::tests::{BLOCKING_TIME, MEMORY, corrupt_value};
use crate::types::{
    Command, Compare, CompareResult, CompareTarget, DeleteRangeRequest, Error, RequestOp, TxnRequest,
};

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
        evict_all(node).await;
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

#[test]
fn writes_of_other_keys_overtake_a_large_delete_and_stay_visible() {
    block_on(async {
        let (cluster, context) = (Cluster::new("preview-writes", 3), RequestContext::default());
        let nodes = three(&cluster).await;
        for number in 0..100 {
            nodes[0].put(put(&format!("key{number}"), "v"), context).await.expect("a put");
        }
        TestRuntime::sleep(SLOW).await;
        let revision = nodes[0].view().revision();
        let delete = DeleteRangeRequest { range: KeyRange::new("key", "kez"), prev_kv: false };
        BLOCKING_TIME.set(SLOW);
        let meanwhile = async {
            // The delete first gets its memory and is then applied, and each takes `SLOW`. Only the second has a preview.
            TestRuntime::sleep(SLOW + SLOW / 10).await;
            BLOCKING_TIME.set(Duration::from_millis(5));
            for (node, version) in nodes.iter().zip(0..) {
                let compare = vec![compare("other", CompareResult::Equal, CompareTarget::Version(version))];
                let success = vec![RequestOp::Put(put("other", "v"))];
                let (swap, header) = node
                    .txn(TxnRequest { compare, success, failure: Vec::new() }, context)
                    .await
                    .expect("a txn");
                assert_eq!((swap.succeeded, header.revision), (true, revision + 2 + version));
                let read =
                    RangeRequest { serializable: true, ..RangeRequest::newest(KeyRange::single("other")) };
                let (found, _) = node.range(read, context).await.expect("a read");
                assert_eq!(found.kvs[0].fields().mod_revision, header.revision);
                assert_eq!(node.view().revision(), revision, "the delete is still running");
            }
            let (_, header) = nodes[0].put(put("key7", "again"), context).await.expect("a put");
            assert_eq!((header.revision, nodes[0].view().revision()), (revision + 5, revision));
            let snapshot = async {
                nodes[0].snapshot(context).await.expect("a snapshot");
                assert!(
                    nodes[0].view().revision() >= header.revision,
                    "a snapshot waits for acknowledged writes"
                );
            };
            let on_deleted_key = nodes[1].put(PutRequest { prev_kv: true, ..put("key8", "again") }, context);
            assert_eq!(join(on_deleted_key, snapshot).await.0.expect("a put").0.prev_kv, None);
        };
        join(nodes[0].delete_range(delete, context), meanwhile).await.0.expect("a delete");
    });
}

#[test]
fn a_lease_that_is_granted_during_a_large_delete_lasts_from_its_response() {
    block_on(async {
        let (cluster, context) = (Cluster::new("preview-grant", 1), RequestContext::default());
        let node = cluster.start(0).await;
        node.lease_grant(7, 60, context).await.expect("a lease");
        for number in 0..100 {
            node.put(put(&format!("key{number}"), "v"), context).await.expect("a put");
        }
        TestRuntime::sleep(SLOW).await;
        let delete = DeleteRangeRequest { range: KeyRange::new("key", "kez"), prev_kv: false };
        BLOCKING_TIME.set(SLOW);
        let meanwhile = async {
            TestRuntime::sleep(SLOW / 10).await;
            node.check_linearizable_reads().await.expect("it is healthy");
            assert!(!node.is_behind_shown(), "a health check shows no revision");
            let (_, header) = node.lease_grant(8, 2, context).await.expect("a lease");
            let read = RangeRequest { serializable: true, ..RangeRequest::newest(KeyRange::single("other")) };
            assert_eq!(node.range(read, context).await.expect("a read").1.revision, header.revision);
            TestRuntime::sleep(Duration::from_millis(1900)).await;
            assert_eq!(node.lease_keep_alive(8, context).await.expect("a keep-alive").0, 2);
        };
        join(node.delete_range(delete, context), meanwhile).await.0.expect("a delete");
    });
}

/// Leaves the large values of `node` only on its disk.
pub(super) async fn evict_all(node: &Node<TestRuntime>) {
    node.inner.consensus.values().cache().set_capacity(0, None);
    node.inner.consensus.defragment().await.expect("a checkpoint");
}

pub(super) fn corrupt(node: &Node<TestRuntime>, key: &str) {
    let request = RangeRequest::newest(KeyRange::single(key.to_owned()));
    corrupt_value(&node.view().range(&request).expect("a range").kvs[0]);
}

fn compare(key: &str, result: CompareResult, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::single(key.to_owned()), result, target }
}

fn keep_value(key: &str) -> PutRequest {
    PutRequest { ignore_value: true, ..put(key, "") }
}

#[test]
fn a_compare_with_a_cold_value_waits_for_no_scan() {
    block_on(async {
        let (mut cluster, large) = (Cluster::new("cold-compare", 1), "v".repeat(1000));
        cluster.configs[0].slow_reads_at_a_time = 1;
        let (node, context) = (cluster.start(0).await, RequestContext::default());
        node.put(put("large", &large), context).await.expect("a put");
        evict_all(&node).await;
        let usual = BLOCKING_TIME.replace(20 * SLOW);
        let compares = async {
            TestRuntime::sleep(usual).await;
            BLOCKING_TIME.set(usual);
            let compare = vec![compare("large", CompareResult::Equal, CompareTarget::Value(large.into()))];
            for success in [Vec::new(), vec![RequestOp::Put(keep_value("large"))]] {
                let txn =
                    node.txn(TxnRequest { compare: compare.clone(), success, failure: Vec::new() }, context);
                assert!(
                    timeout::<TestRuntime, _>(SLOW, txn).await.expect("in time").expect("a txn").0.succeeded
                );
            }
        };
        join(node.read_slowly(context, || ()), compares).await.0.expect("a scan");
    });
}

#[test]
fn a_write_is_refused_if_any_of_its_paths_needs_a_lost_value() {
    block_on(async {
        let (cluster, context) = (Cluster::new("lost-paths", 1), RequestContext::default());
        let node = cluster.start(0).await;
        node.put(put("lost", &"v".repeat(1000)), context).await.expect("a put");
        evict_all(&node).await;
        corrupt(&node, "lost");
        let has_flag = compare("flag", CompareResult::Greater, CompareTarget::Version(0));
        let by_value = compare("lost", CompareResult::Less, CompareTarget::Value("w".into()));
        let paths =
            [(vec![has_flag.clone()], keep_value("lost")), (vec![has_flag, by_value], put("other", "v"))];
        for (compare, write) in paths {
            let txn = TxnRequest { compare, success: vec![RequestOp::Put(write)], failure: Vec::new() };
            // The put is applied first, but after the transaction is checked.
            let (flag, txn) = join(node.put(put("flag", "v"), context), node.txn(txn, context)).await;
            assert_eq!((flag.err(), txn.err()), (None, Some(Error::Corrupt)));
            let flag = DeleteRangeRequest { range: KeyRange::single("flag"), prev_kv: false };
            node.delete_range(flag, context).await.expect("a delete");
        }
    });
}

#[test]
fn members_that_all_wait_for_a_value_are_unfit_and_keep_their_leader() {
    block_on(async {
        let (mut cluster, context) = (Cluster::new("lacks-value", 3), RequestContext::default());
        // Otherwise the log would have the value.
        cluster.configs.iter_mut().for_each(|config| config.catchup_entries = 0);
        let mut nodes = three(&cluster).await;
        nodes[0].put(put("large", &"v".repeat(1000)), context).await.expect("a put");
        let leader = nodes[0].inspect_status().0.leader;
        nodes.sort_by_key(|node| node.member_id() != leader);
        nodes[2].stop().await;
        for node in &nodes[..2] {
            node.read_barrier(context).await.expect("a read index");
            evict_all(node).await;
            corrupt(node, "large");
        }
        let (consensus, applied) =
            (&nodes[0].inner.consensus, nodes[0].propose_as_leader(Command::Put(keep_value("large"))));
        let deposed = consensus.leadership().deposed(consensus.leadership().term());
        let (applied, deposed) =
            join(timeout::<TestRuntime, _>(4 * SLOW, applied), timeout::<TestRuntime, _>(4 * SLOW, deposed))
                .await;
        assert!(applied.is_none(), "no running member has the value");
        assert!(consensus.known_vitals().values().map(|vitals| vitals.is_blocked).eq([true, true]));
        assert!(deposed.is_none(), "the other member would only hand back");
    });
}

#[test]
fn an_entry_gets_a_corrupt_value_from_the_log() {
    block_on(async {
        let (cluster, large) = (Cluster::new("logged-value", 1), "v".repeat(1000));
        let node = cluster.start(0).await;
        node.put(put("large", &large), RequestContext::default()).await.expect("a put");
        evict_all(&node).await;
        corrupt(&node, "large");
        node.propose_as_leader(Command::Put(keep_value("large"))).await.expect("it is applied");
        assert_eq!(get(&node, "large").await, Some(large.into_bytes()));
    });
}

#[test]
fn leases_that_are_granted_during_a_large_delete_are_listed() {
    block_on(async {
        let (cluster, context) = (Cluster::new("listed", 1), RequestContext::default());
        let node = cluster.start(0).await;
        for number in 0..100 {
            node.put(put(&format!("key{number}"), "v"), context).await.expect("a put");
        }
        TestRuntime::sleep(SLOW).await;
        BLOCKING_TIME.set(SLOW);
        let grants = async {
            for id in 1..40 {
                TestRuntime::sleep(SLOW / 20).await;
                node.lease_grant(id, 600, context).await.expect("a lease");
                assert!(
                    node.granted_leases(context, |ids, _| ids).await.expect("a list").contains(&id),
                    "lease {id}"
                );
            }
        };
        let delete = DeleteRangeRequest { range: KeyRange::new("key", "kez"), prev_kv: false };
        join(node.delete_range(delete, context), grants).await.0.expect("a delete");
    });
}

//! A member whose memory runs out. The machine has 16 MiB, so its reserve is 3.2 MiB.

use futures_util::future::join_all;

use super::*;
use crate::runtime::{MachineMemory, select, timeout};
use crate::tests::MEMORY;
use crate::types::{
    AlarmKind, Command, CompactionRequest, DeleteRangeRequest, Error, LeaseId, RequestOp, TxnRequest,
};

const MIB: u64 = 1 << 20;
const TOTAL_BYTES: u64 = 16 * MIB;
/// The tombstone of such a key takes 125 kB.
const KEY_BYTES: usize = 100_000;
const KEYS: usize = 40;

type TestNode = Node<TestRuntime>;

fn set_available(available_bytes: u64) {
    MEMORY.set(Some(MachineMemory { total_bytes: TOTAL_BYTES, available_bytes }));
}

fn key(n: usize) -> String {
    format!("k{n:02}{}", "x".repeat(KEY_BYTES))
}

/// Deletes the keys with numbers in `range`.
fn delete(range: std::ops::Range<usize>) -> DeleteRangeRequest {
    let range = KeyRange::new(format!("k{:02}", range.start), format!("k{:02}", range.end));
    DeleteRangeRequest { range, prev_kv: true }
}

async fn filled(cluster: &Cluster, lease: LeaseId) -> TestNode {
    let node = cluster.start(0).await;
    if lease != 0 {
        node.lease_grant(lease, 30, RequestContext::default()).await.expect("a grant");
    }
    for n in 0..KEYS {
        node.put(PutRequest { lease, ..put(&key(n), "v") }, RequestContext::default()).await.expect("a put");
    }
    node
}

async fn pause() {
    TestRuntime::sleep(Duration::from_millis(1200)).await;
}

/// Logs a delete of all keys without a look at the memory, as a member of an older release does.
async fn force_delete(node: &TestNode) {
    let (_pending, bytes, _) =
        node.register(Command::DeleteRange(delete(0..KEYS)), RequestContext::default()).expect("pending");
    timeout::<TestRuntime, _>(Duration::from_secs(2), node.inner.consensus.propose_here(bytes)).await;
}

#[test]
fn large_deletes_are_refused_and_small_ones_lead_out() {
    block_on(async {
        let (cluster, context) = (Cluster::new("memory-delete", 1), RequestContext::default());
        let node = filled(&cluster, 7).await;
        set_available(0);
        pause().await;
        let txn = TxnRequest { failure: vec![RequestOp::DeleteRange(delete(0..KEYS))], ..Default::default() };
        assert_eq!(node.put(put("a", "v"), context).await.err(), Some(Error::NoSpace));
        assert_eq!(node.delete_range(delete(0..KEYS), context).await.err(), Some(Error::NoSpace));
        assert_eq!(node.txn(txn, context).await.err(), Some(Error::NoSpace));
        assert_eq!(node.lease_revoke(7, context).await.err(), Some(Error::NoSpace));
        assert_eq!(node.view().live_key_count(), KEYS);
        for first in (0..KEYS).step_by(5) {
            let (_, header) = node.delete_range(delete(first..first + 5), context).await.expect("a step");
            if first == 0 {
                let refused = node.delete_range(delete(5..10), context).await;
                assert_eq!(refused.err(), Some(Error::NoSpace), "the first step is not compacted");
            }
            let compaction = CompactionRequest { revision: header.revision, physical: true };
            node.compact(compaction, context).await.expect("a compaction");
        }
        pause().await;
        node.put(put("a", "v"), context).await.expect("the alarm has ended");
        node.stop().await;
    });
}

#[test]
fn leased_keys_keep_the_memory_for_their_expiry() {
    block_on(async {
        let cluster = Cluster::new("memory-expiry", 1);
        let node = filled(&cluster, 7).await;
        set_available(6 * MIB);
        pause().await;
        assert!(node.view().is_out_of_space(), "5 MB are kept for tombstones");
        TestRuntime::sleep(Duration::from_secs(32)).await;
        assert_eq!(node.view().live_key_count(), 0);
        assert!(!node.view().is_out_of_space());
        node.stop().await;
    });
}

#[test]
fn a_committed_entry_waits_for_memory_also_at_a_start() {
    block_on(async {
        let cluster = Cluster::new("memory-wait", 1);
        let node = filled(&cluster, 0).await;
        set_available(2 * MIB);
        // With the second reading the puts are saved, and the delete is left to the log.
        pause().await;
        pause().await;
        force_delete(&node).await;
        assert!(node.inner.consensus.lacks_memory() && node.view().live_key_count() == KEYS);
        set_available(8 * MIB);
        pause().await;
        assert!(!node.inner.consensus.lacks_memory() && node.view().live_key_count() == 0);
        node.stop().await;
        drop(node);
        pause().await;
        set_available(2 * MIB);
        let mut start = std::pin::pin!(cluster.start(0));
        assert!(timeout::<TestRuntime, _>(Duration::from_secs(10), &mut start).await.is_none());
        set_available(8 * MIB);
        let node = start.await;
        assert_eq!((node.view().key_count(), node.view().live_key_count()), (KEYS, 0));
        node.stop().await;
    });
}

#[test]
fn a_member_that_waits_for_memory_stops() {
    block_on(async {
        let cluster = Cluster::new("memory-stop", 1);
        let node = filled(&cluster, 0).await;
        set_available(2 * MIB);
        pause().await;
        force_delete(&node).await;
        let published = Arc::downgrade(&node.inner.published);
        node.stop().await;
        drop(node);
        pause().await;
        assert!(published.upgrade().is_none(), "no task keeps the state");
    });
}

#[test]
fn fast_puts_stop_at_the_reserve() {
    block_on(async {
        let (cluster, context) = (Cluster::new("memory-puts", 1), RequestContext::default());
        set_available(TOTAL_BYTES);
        let (node, key) = (cluster.start(0).await, "k".repeat(200_000));
        let machine = async {
            loop {
                set_available(TOTAL_BYTES.saturating_sub(node.view().size_bytes()));
                TestRuntime::sleep(Duration::from_millis(1)).await;
            }
        };
        let writer = async |_| {
            for _ in 0..100 {
                if let Err(error) = node.put(put(&key, "v"), context).await {
                    return assert_eq!(error, Error::NoSpace);
                }
            }
        };
        select(machine, join_all((0..6).map(writer))).await;
        let left = TOTAL_BYTES.saturating_sub(node.view().size_bytes());
        assert!((MIB..TOTAL_BYTES / 5).contains(&left), "{left} bytes are left");
        assert_eq!(node.alarms(AlarmKind::NO_SPACE, context).await.expect("the alarms").0.len(), 1);
        node.stop().await;
    });
}

#[test]
fn a_compaction_frees_the_records_from_before_an_election() {
    block_on(async {
        let (cluster, context) = (Cluster::new("memory-freed", 1), RequestContext::default());
        filled(&cluster, 0).await.stop().await;
        pause().await;
        let node = cluster.start(0).await;
        pause().await;
        let (deleted, header) = node.delete_range(delete(0..1), context).await.expect("a delete");
        let compaction = CompactionRequest { revision: header.revision, physical: true };
        node.compact(compaction, context).await.expect("a compaction");
        assert!(deleted.prev_kvs[0].is_unshared());
        node.stop().await;
    });
}

#[test]
fn a_member_without_memory_follows_writes_whose_values_it_can_save() {
    block_on(async {
        let (cluster, large) = (Cluster::new("memory-saved", 1), "v".repeat(200_000));
        let node = filled(&cluster, 0).await;
        // Between two looks of the keeper, which would raise the alarm.
        pause().await;
        set_available(0);
        node.inner.space.memory.read::<TestRuntime>().await;
        for _ in 0..12 {
            let write = node.propose_as_leader(Command::Put(put("large", &large)));
            let applied = timeout::<TestRuntime, _>(Duration::from_secs(2), write).await.expect("in time");
            applied.expect("it leads").response.expect("a put");
        }
        node.stop().await;
    });
}

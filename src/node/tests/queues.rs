//! Long queues of locks and elections.

use bytes::Bytes;

use super::members::NONE;
use super::*;
use crate::runtime::memory::draw;
use crate::types::{CompactionRequest, DeleteRangeRequest, SortOrder, SortTarget};

async fn delete(node: &Node<TestRuntime>, range: KeyRange) {
    node.delete_range(DeleteRangeRequest { range, prev_kv: false }, NONE).await.expect("a delete");
}

#[test]
fn a_long_queue_is_handed_on_in_order_without_scans() {
    const WAITERS: i64 = 300;
    block_on(async {
        let cluster = Cluster::new("long-queue", 1);
        let node = cluster.start(0).await;
        let mut waiters = Vec::new();
        // Younger keys have lower names.
        for lease in (1000..1000 + WAITERS).rev() {
            node.lease_grant(lease, 600, NONE).await.expect("a lease");
            let waiter = node.clone();
            waiters.push(TestRuntime::spawn(
                "waiter",
                async move { waiter.lock("l".into(), lease, NONE).await },
            ));
            TestRuntime::sleep(Duration::from_millis(10)).await;
        }
        for waiter in waiters {
            let held = waiter.await.expect("no panic").expect("the lock");
            let oldest = node.find_leader(b"l", NONE).await.expect("a holder").record;
            assert_eq!(oldest.key(), held.key);
            delete(&node, KeyRange::single(held.key)).await;
        }
        let steps = node.inner.queue_orders.steps().await;
        assert!((WAITERS..5 * WAITERS).contains(&(steps as i64)), "{steps} steps");
        TestRuntime::sleep(Duration::from_secs(62)).await;
        assert_eq!(node.gauges().get("node.indexed_queue_keys"), Some(0));
        node.stop().await;
    });
}

#[test]
fn the_leader_of_a_long_queue_is_that_of_a_sorted_range() {
    block_on(async {
        let cluster = Cluster::new("indexed-leader", 1);
        let (node, mut random) = (cluster.start(0).await, 1);
        for step in 0..900 {
            let number = draw(&mut random) % 200;
            let key = format!("a/{}{number}", if number.is_multiple_of(2) { "b/" } else { "" });
            match draw(&mut random) % 100 {
                _ if step < 400 => drop(node.put(put(&key, "first"), NONE).await.expect("a put")),
                ..40 => drop(node.put(put(&key, &step.to_string()), NONE).await.expect("a put")),
                40..80 => delete(&node, KeyRange::single(key)).await,
                80..98 => delete(&node, KeyRange::new(key.clone(), key + "3")).await,
                _ => {
                    node.put(put("a/last", "v"), NONE).await.expect("a put");
                    delete(&node, KeyRange::single(key)).await;
                    let request = CompactionRequest { revision: node.view().revision(), physical: true };
                    node.compact(request, NONE).await.expect("a compaction");
                }
            }
            for name in ["a", "a/b"].into_iter().filter(|_| step % 3 == 0) {
                let sorted = RangeRequest {
                    sort_order: SortOrder::Ascend,
                    sort_target: SortTarget::Create,
                    ..RangeRequest::newest(KeyRange::new(format!("{name}/"), format!("{name}0")))
                };
                let expected = node.range(sorted, NONE).await.expect("a range").0.kvs.first().cloned();
                let found = node.find_leader(name.as_bytes(), NONE).await.ok().map(|leader| leader.record);
                assert_eq!(found, expected, "in {name} at step {step}");
                // So that the oldest key changes often.
                if let Some(oldest) = found.filter(|_| step > 400 && step % 9 == 0) {
                    delete(&node, KeyRange::single(Bytes::copy_from_slice(oldest.key()))).await;
                }
            }
        }
        assert!(node.inner.queue_orders.steps().await > 500);
        node.stop().await;
    });
}

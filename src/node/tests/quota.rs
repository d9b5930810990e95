//! The quota is judged by the cluster's store, not by the states that a member passes while it catches up.

use futures_util::future::join_all;

use super::members::{NONE, wait_until};
use super::*;
use crate::runtime::select;
use crate::tests::SYNC_TIME;
use crate::types::CompactionRequest;

const QUOTA_BYTES: u64 = 4_000_000;

/// A member starts after the store has exceeded the quota, has been compacted, and has grown to `percent` of it.
async fn assert_catching_up_raises_no_alarm(percent: u64) {
    let mut cluster = Cluster::new(&format!("quota-catch-up-{percent}"), 3);
    cluster.configs.iter_mut().for_each(|config| config.quota_bytes = QUOTA_BYTES as i64);
    let (node, other) = (cluster.start(0).await, cluster.start(1).await);
    cluster.found_without_third([&node, &other]).await;
    node.put(put("k", "v"), NONE).await.expect("a put");
    // Each write fits on its own. They need several appends, so the late member gets them before the alarm.
    let value = "x".repeat(500_000);
    join_all((0..32).map(|_| node.put(put("k", &value), NONE))).await;
    assert!(node.view().size_bytes() > 3 * QUOTA_BYTES);
    wait_until("the alarm", || node.view().is_out_of_space()).await;
    let compaction = CompactionRequest { revision: node.view().revision(), physical: false };
    node.compact(compaction, NONE).await.expect("a compaction");
    TestRuntime::sleep(Duration::from_secs(3)).await;
    while node.view().size_bytes() < QUOTA_BYTES / 100 * percent {
        node.put(put("k", &value[..40_000]), NONE).await.expect("a put after the compaction");
    }

    // With a slow disk, the member has time to look at the sizes that it passes.
    SYNC_TIME.set(Duration::from_millis(50));
    let late = cluster.start(2).await;
    let writes = async {
        loop {
            node.put(put("small", ""), NONE).await.expect("a put while the member catches up");
        }
    };
    select(writes, late.put(put("late", ""), NONE)).await;
    TestRuntime::sleep(Duration::from_secs(3)).await;
    assert_eq!(node.known_alarms(), []);
    assert_eq!(late.view().revision(), node.view().revision());
}

#[test]
fn a_member_that_catches_up_raises_no_alarm_for_a_past_excess() {
    block_on(assert_catching_up_raises_no_alarm(50));
}

#[test]
fn a_past_excess_raises_no_alarm_when_the_store_is_nearly_full_again() {
    block_on(assert_catching_up_raises_no_alarm(97));
}

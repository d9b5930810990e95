//! A disk without a free byte is freed by deletes and a compaction alone (docs/operate/space.md).

use etched_testkit::Request;
use sim_check::Checked;
use sim_world::DiskFaults;

use super::alarms::{clear, compact};
use super::examiner::*;
use super::tables::{VALUE_BYTES, all_keys, defragment, write_values};

/// Some values stay, so their tables must be copied before they can go.
pub async fn by_deletes(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_values(it, 0..60).await?;
    let (leader, node) = (it.use_follower()?, it.member());
    it.settle().await?;
    defragment(it).await?;
    let disk = it.run.world.disk(node);
    let capacity = disk.used_bytes();
    it.set_healthy(node, false);
    disk.set_faults(DiskFaults { capacity_bytes: Some(capacity), ..DiskFaults::default() });
    it.use_member(leader);
    // Entries that store nothing use up the log's segment.
    for _ in 0..50 {
        it.call(
            "a delete",
            Request::DeleteRange(delete(&"x".repeat(it.shape.segment_bytes as usize / 40))),
            "",
        )
        .await?;
    }
    for number in (0..60).filter(|number| number % 3 != 0) {
        it.call("a delete", Request::DeleteRange(delete(&format!("key{number}"))), "").await?;
    }
    compact(it, "").await?;
    pause(20_000).await;
    it.expect_in("the bytes that are freed", capacity - disk.used_bytes(), 30 * VALUE_BYTES as u64..)?;
    disk.end_faults();
    pause(2000).await;
    it.settle().await?;
    it.set_healthy(node, true);
    it.use_member(node);
    it.call("a range", Request::Range(all_keys()), "").await
}

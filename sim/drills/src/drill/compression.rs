//! Values that compress: their size on the disk and on the network, and the damage to their packs.

use etched::types::limits::SCRUB_INTERVAL_MS;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_check::Checked;
use tonic::Code;

use super::alarms::{clear, compact};
use super::examiner::*;
use super::tables::{all_keys, defragment, empty_cache, table_bytes};
use crate::readable::frames;

const VALUE_BYTES: usize = 6000;

/// A put whose value compresses well, and differs from those with other keys.
pub fn text(key: &str, bytes: usize) -> pb::PutRequest {
    let value: Vec<u8> = format!("the value of {key}, ").bytes().cycle().take(bytes).collect();
    pb::PutRequest { value: value.into(), ..put(key, 0) }
}

async fn write_texts(it: &mut Examiner, numbers: impl Iterator<Item = usize>) -> Checked {
    for number in numbers {
        it.call("a put", Request::Put(text(&format!("key{number}"), VALUE_BYTES)), "").await?;
    }
    Ok(())
}

/// Flips a bit in each pack with the value of `key`.
fn rot_pack(it: &Examiner, key: &str) -> Checked {
    let (disk, value) = (it.run.world.disk(it.member()), text(key, VALUE_BYTES).value);
    let mut packs = 0;
    for path in disk.tables() {
        let image = disk.synced_image(&path).unwrap_or_default();
        for (at, _) in frames(&image).filter(|(_, content)| memchr::memmem::find(content, &value).is_some()) {
            disk.rot(&path, at as u64 + 12, 1);
            packs += 1;
        }
    }
    it.expect_in("the packs with a value", packs, 1..)
}

/// A member that has missed them receives and stores a fraction of their size, also after a compaction has hit their packs.
pub async fn catch_up(it: &mut Examiner) -> Checked {
    clear(it).await?;
    let (leader, node) = (it.use_follower()?, it.member());
    it.set_healthy(node, false);
    it.cluster.hold(node);
    it.run.world.kill(node);
    it.use_member(leader);
    write_texts(it, 0..200).await?;
    defragment(it).await?;
    write_texts(it, (0..20).step_by(4)).await?;
    compact(it, "").await?;
    // If an earlier exercise has ended with a snapshot, the leader keeps the log for its receiver for 30 s.
    pause(30_000).await;
    write_texts(it, 200..210).await?;
    defragment(it).await?;
    it.use_member(node);
    it.cluster.release(node);
    it.cluster.start_at(node, 0);
    it.settle().await?;
    it.set_healthy(node, true);
    it.expect_metric("etcd_network_peer_received_bytes_total", 1.0..50.0 * VALUE_BYTES as f64).await?;
    it.expect_in("the bytes of the tables", table_bytes(it), 1..20 * VALUE_BYTES)?;
    it.expect_metric("etched_storage_uncompressed_bytes", 200.0 * VALUE_BYTES as f64..).await?;
    it.call("a range", Request::Range(all_keys()), "").await
}

/// Corrupt packs are repaired from peers. Without a good copy their values are lost, and no others.
pub async fn corrupt_packs(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_texts(it, 0..30).await?;
    for is_read in [true, false] {
        empty_cache(it).await?;
        rot_pack(it, "key7")?;
        if is_read {
            it.call("a range", Request::Range(all_keys()), "").await?;
        }
        pause(SCRUB_INTERVAL_MS + 2000).await;
        it.expect_metric("etched_storage_repaired_tables_total", 1.0..).await?;
    }
    clear(it).await?;
    write_texts(it, 0..1).await?;
    for node in it.run.members.clone() {
        it.use_member(node);
        empty_cache(it).await?;
    }
    for node in it.run.members.clone() {
        it.use_member(node);
        rot_pack(it, "key0")?;
    }
    write_texts(it, 1..2).await?;
    for _ in 0..2 {
        let reply = it.grpc(RANGE, &[], message(&range("key0"))).await?;
        it.expect_status("a lost value", &reply, Code::DataLoss, "key \"key0\"")?;
        it.call("a range of another key", Request::Range(range("key1")), "").await?;
        // Gives the table garbage, so that a defragmentation has to copy the lost value.
        write_texts(it, 1..2).await?;
        compact(it, "").await?;
        defragment(it).await?;
    }
    write_texts(it, 0..1).await?;
    compact(it, "").await?;
    pause(6000).await;
    it.call("a range", Request::Range(all_keys()), "").await
}

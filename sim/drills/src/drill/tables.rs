//! The tables of the checkpoint: corrupt values, garbage and interrupted transfers.

use etched::types::limits::SCRUB_INTERVAL_MS;
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, noise};
use sim_check::{Checked, Link};
use sim_world::{BadWrite, NodeId};
use tonic::Code;

use super::alarms::{clear, compact};
use super::examiner::*;
use super::membership::restart;
use super::outages::set_links;

pub const VALUE_BYTES: usize = 20_000;
const REPAIRED_TABLES: &str = "etched_storage_repaired_tables_total";

/// A put whose value depends only on `byte` and does not compress, so that it can be found in a file.
pub fn filled(key: &str, byte: u8, bytes: usize) -> pb::PutRequest {
    pb::PutRequest { value: noise(byte.into(), bytes).into(), ..put(key, 0) }
}

pub fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest { range_end: "\0".into(), ..range("\0") }
}

/// Lets the examined member save a checkpoint and purge its log.
pub async fn defragment(it: &mut Examiner) -> Checked {
    it.unary::<()>("/etcdserverpb.Maintenance/Defragment", message(&())).await
}

/// Leaves the examined member without any large value in memory.
pub async fn empty_cache(it: &mut Examiner) -> Checked {
    it.settle().await?;
    defragment(it).await?;
    restart(it).await
}

/// The newest table of `node` that has the value of [`filled`], and its offset.
fn find_value(it: &Examiner, node: NodeId, byte: u8) -> Examined<(String, u64)> {
    let (disk, value) = (it.run.world.disk(node), noise(byte.into(), VALUE_BYTES));
    // A power cut brings back older tables that were removed.
    let found = disk.tables().into_iter().rev().find_map(|path| {
        let at = disk
            .synced_image(&path)?
            .windows(VALUE_BYTES)
            .position(|bytes| bytes[0] == value[0] && bytes == value)?;
        Some((path, at as u64))
    });
    found.ok_or_else(|| it.failure(format!("no table of {node} has an intact value of {byte:#x}")))
}

/// Flips a bit in the middle of that value.
pub fn rot_value(it: &Examiner, node: NodeId, byte: u8) -> Checked {
    let (path, offset) = find_value(it, node, byte)?;
    it.run.world.disk(node).rot(&path, offset + VALUE_BYTES as u64 / 2, 1);
    Ok(())
}

/// A member serves right values from a bad disk and rewrites its tables, whether a client or the scrub reads them first.
pub async fn repairs(it: &mut Examiner) -> Checked {
    clear(it).await?;
    let (node, world) = (it.member(), it.run.world.clone());
    let disk = world.disk(node);
    for (byte, is_read) in (0xa0..0xa8).zip([true, false].into_iter().cycle()) {
        let mut repaired = it.scrape().await?.sum(REPAIRED_TABLES);
        match byte / 2 % 4 {
            0 => disk.spoil_write(BadWrite::Lost),
            1 => disk.spoil_write(BadWrite::Misdirected(it.random.word())),
            _ => {}
        }
        it.call("a put", Request::Put(filled(&format!("key{byte}"), byte, VALUE_BYTES)), "").await?;
        defragment(it).await?;
        if byte / 2 % 4 >= 2 {
            empty_cache(it).await?;
            repaired = 0.0;
            let (path, offset) = find_value(it, node, byte)?;
            let at = offset + it.random.below(VALUE_BYTES as u64);
            if byte / 2 % 4 == 2 {
                disk.make_unreadable(&path, at..at + 1)
            } else {
                _ = disk.rot(&path, at, 1)
            }
        }
        let (incarnation, before) = (world.incarnation(node), disk.tables());
        if is_read {
            it.call("a range", Request::Range(all_keys()), "").await?;
        }
        pause(SCRUB_INTERVAL_MS + 500).await;
        it.expect("the member's process", world.incarnation(node), incarnation)?;
        (0xa0..=byte).try_for_each(|byte| find_value(it, node, byte).map(drop))?;
        // The scrub may have repaired a bad write even before the defragmentation has ended.
        if byte / 2 % 4 >= 2 {
            it.expect("whether a table was replaced", disk.tables() != before, true)?;
        }
        if byte / 2 % 4 != 1 {
            it.expect_metric(REPAIRED_TABLES, repaired + 1.0..).await?;
        }
    }
    restart(it).await?;
    it.call("a range", Request::Range(all_keys()), "").await?;
    it.expect_metric("etched_storage_repaired_values_total", ..=0.0).await
}

/// Without a good copy, requests for the value fail with advice, all others work, and the advice helps.
pub async fn lost_value(it: &mut Examiner) -> Checked {
    clear(it).await?;
    it.call("a put", Request::Put(filled("lost", 0xb0, VALUE_BYTES)), "").await?;
    it.call("a put", Request::Put(filled("kept", 0xb1, VALUE_BYTES)), "").await?;
    for node in it.run.members.clone() {
        it.use_member(node);
        empty_cache(it).await?;
    }
    for node in &it.run.members {
        rot_value(it, *node, 0xb0)?;
    }
    for (request, words) in
        [(range("lost"), "key \"lost\""), (all_keys(), "restore the cluster from a backup")]
    {
        it.expect_status(
            "a lost value",
            &it.grpc(RANGE, &[], message(&request)).await?,
            Code::DataLoss,
            words,
        )?;
    }
    let kept = pb::PutRequest { ignore_value: true, ..put("lost", 0) };
    let reply = it.grpc("/etcdserverpb.KV/Put", &[], message(&kept)).await?;
    it.expect_status("a put that keeps a lost value", &reply, Code::DataLoss, "corrupt cluster")?;
    it.expect_metric("etched_storage_lost_values", 1.0..=1.0).await?;
    it.call("a range of another key", Request::Range(range("kept")), "").await?;
    it.call("a range of keys", Request::Range(pb::RangeRequest { keys_only: true, ..all_keys() }), "")
        .await?;
    it.call("a put", Request::Put(filled("lost", 0xb2, VALUE_BYTES)), "").await?;
    compact(it, "").await?;
    it.call("a range", Request::Range(all_keys()), "").await?;
    pause(6000).await;
    it.expect_metric("etched_storage_lost_values", ..=0.0).await
}

pub async fn write_values(it: &mut Examiner, numbers: impl Iterator<Item = u8>) -> Checked {
    for number in numbers {
        it.call("a put", Request::Put(filled(&format!("key{number}"), number, VALUE_BYTES)), "").await?;
    }
    Ok(())
}

pub fn table_bytes(it: &Examiner) -> usize {
    let disk = it.run.world.disk(it.member());
    disk.tables().iter().filter_map(|path| disk.synced_image(path)).map(|image| image.len()).sum()
}

fn log_bytes(it: &Examiner) -> usize {
    let disk = it.run.world.disk(it.member());
    let segments = disk.files().into_iter().filter(|path| path.ends_with(".log"));
    segments.filter_map(|path| disk.synced_image(&path)).map(|image| image.len()).sum()
}

/// The space of old versions returns by itself, and the rest with a defragmentation.
pub async fn garbage(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_values(it, (0..60).chain((0..60).step_by(2)).chain((0..60).step_by(3))).await?;
    compact(it, "").await?;
    pause(32_000).await;
    let live = 60 * VALUE_BYTES;
    it.expect_in("the bytes of the tables", table_bytes(it), live..live + live / 5)?;
    defragment(it).await?;
    let dense = live..live + live / 100;
    // A replaced table that the scrub was reading stays until the next sweep, which comes within 5 s.
    if !dense.contains(&table_bytes(it)) {
        pause(5500).await;
    }
    it.expect_in("their bytes after a defragmentation", table_bytes(it), dense)
}

/// Examines a member that has 50 values, and has received most of a snapshot with 200 more.
async fn begin_snapshot(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_values(it, 0..50).await?;
    let (leader, node) = (it.use_follower()?, it.member());
    let world = it.run.world.clone();
    it.settle().await?;
    defragment(it).await?;
    it.set_healthy(node, false);
    it.cluster.hold(node);
    world.kill(node);
    it.use_member(leader);
    write_values(it, 50..250).await?;
    defragment(it).await?;
    // If an earlier exercise has ended with a snapshot, the leader keeps the log for its receiver for 30 s.
    if log_bytes(it) > 200 * VALUE_BYTES {
        pause(30_000).await;
        defragment(it).await?;
    }
    it.use_member(node);
    world.boot(node);
    let most = async {
        // The names of received tables become durable only with the install, which is too late.
        let disk = world.disk(node);
        while disk.tables().iter().map(|path| disk.file_bytes(path)).sum::<u64>() < 190 * VALUE_BYTES as u64 {
            world.sleep(std::time::Duration::from_micros(500)).await;
        }
        std::io::Result::Ok(())
    };
    it.wait("most of the snapshot", most).await
}

/// The part of a snapshot that nobody continues does not take space for ever.
pub async fn abandoned_snapshot(it: &mut Examiner) -> Checked {
    begin_snapshot(it).await?;
    set_links(it, Link::Cut);
    pause(40_000).await;
    it.expect_in("the bytes of the tables", table_bytes(it), ..60 * VALUE_BYTES)?;
    set_links(it, Link::Good);
    it.cluster.release(it.member());
    it.settle().await?;
    it.set_healthy(it.member(), true);
    it.call("a range", Request::Range(all_keys()), "").await
}

/// A member that is killed while it receives a snapshot, or after a pause of it, gets only the rest, and never what it had before.
pub async fn resumed_snapshot(it: &mut Examiner) -> Checked {
    begin_snapshot(it).await?;
    let node = it.member();
    set_links(it, Link::Cut);
    // The kill may interrupt a write. Otherwise the member must keep the records, which it does for 20 s.
    if it.random.below(3) > 0 {
        pause(15_000).await;
    }
    it.run.world.kill(node);
    set_links(it, Link::Good);
    it.cluster.release(node);
    it.cluster.start_at(node, 0);
    it.settle().await?;
    it.set_healthy(node, true);
    it.expect_metric("etcd_network_peer_received_bytes_total", 1.0..140.0 * VALUE_BYTES as f64).await?;
    it.call("a range", Request::Range(all_keys()), "").await
}

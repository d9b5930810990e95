//! A member whose disk is full, has lost or damaged files, or has an unreadable sector.

use etched::types::limits::SCRUB_INTERVAL_MS;
use etched_testkit::Request;
use sim_check::disk_log::segments;
use sim_check::{Checked, last_batch};
use sim_workloads::faults::housekeeping::site::Site;
use sim_world::{Cause, Files, Volume};

use super::alarms::{LOOK_MS, expect_full};
use super::examiner::*;
use super::membership::restart;
use super::repairs::fill_disk;

const DEFRAGMENT: &str = "/etcdserverpb.Maintenance/Defragment";
const CHECKPOINT: &str = "manifest";
const IDENTITY: &str = "member/identity";
/// Time after which a member repeats a save that found no space.
const SAVE_RETRY_MS: u64 = 5000;

/// A member with a full disk stops and starts, and catches up once it has space (docs/operate/space.md, "Full disk").
pub async fn restart_when_full(it: &mut Examiner) -> Checked {
    // Smaller values would fit into reused segments.
    fill_disk(it, it.shape.segment_bytes as usize / 8).await?;
    let (node, world) = (it.member(), it.run.world.clone());
    it.cluster.start_at(node, world.now_ns() + 1_000_000_000);
    it.run.checks().on_stop(node.0);
    it.cluster.stop(node);
    pause(900).await;
    let end = world.deaths().pop().filter(|_| !world.is_alive(node)).map(|death| death.cause);
    it.expect("the end of a member that stops", end, Some(Cause::Exited))?;
    pause(1000).await;
    it.expect("whether it has opened its data again", it.cluster.node(node).is_some(), true)?;
    world.disk(node).end_faults();
    it.settle().await?;
    it.set_healthy(node, true);
    Ok(())
}

/// The log goes on while the checkpoint has no space. The next save has the changes of the failed one.
pub async fn full_data_disk(it: &mut Examiner) -> Checked {
    let (leader, node) = (it.use_follower()?, it.member());
    let (disk, id) = (it.run.world.disk(node), it.id_of(node));
    let [ended, granted] = [901, 902];
    it.use_member(leader);
    it.set_healthy(node, false);
    it.call("a grant", grant(ended, 60), "").await?;
    write_until_checkpoint(it).await?;
    disk.fill_volume(Volume::Data);
    it.call("a revocation", revoke(ended), "").await?;
    it.call("a grant", grant(granted, 60), "").await?;
    write_until_checkpoint(it).await?;
    pause(LOOK_MS).await;
    expect_full(it, "with a full data disk", &[id]).await?;
    disk.end_faults();
    pause(SAVE_RETRY_MS).await;
    write_until_checkpoint(it).await?;
    it.use_member(node);
    restart(it).await?;
    let leases = [ended, granted].map(|lease| it.view().map(|view| view.leases().get(lease).is_some()).ok());
    it.expect("which leases exist after a restart", leases, [Some(false), Some(true)])?;
    it.call("a revocation", revoke(granted), "").await?;
    pause(LOOK_MS).await;
    expect_full(it, "with space on both disks", &[]).await
}

/// A separate disk for the log raises the alarm too.
pub async fn full_log_disk(it: &mut Examiner) -> Checked {
    let (leader, node) = (it.use_follower()?, it.member());
    let (disk, id) = (it.run.world.disk(node), it.id_of(node));
    it.use_member(leader);
    it.set_healthy(node, false);
    disk.fill_volume(Volume::Log);
    pause(LOOK_MS).await;
    expect_full(it, "with a full log disk", &[id]).await?;
    disk.end_faults();
    pause(2 * LOOK_MS).await;
    it.settle().await?;
    it.set_healthy(node, true);
    expect_full(it, "with space on both disks", &[]).await
}

/// Appends enough entries to the log for every member to save a checkpoint.
async fn write_until_checkpoint(it: &mut Examiner) -> Checked {
    for _ in 0..=it.number("snapshot-count", 0) {
        it.call("a delete", Request::DeleteRange(delete("missing")), "").await?;
    }
    pause(300).await;
    Ok(())
}

/// The scrub or the next save, whichever comes first, replaces a manifest that the disk cannot read.
pub async fn unreadable_checkpoint(it: &mut Examiner) -> Checked {
    let (node, world) = (it.member(), it.run.world.clone());
    let (disk, incarnation) = (world.disk(node), world.incarnation(node));
    for is_saved in [false, true] {
        it.unary::<()>(DEFRAGMENT, message(&())).await?;
        let path = disk.files().into_iter().find(|path| path.ends_with(CHECKPOINT)).unwrap_or_default();
        disk.make_unreadable(&path, 0..u64::MAX);
        it.expect("whether there is a checkpoint to damage", disk.is_unreadable(&path), true)?;
        match is_saved {
            true => write_until_checkpoint(it).await?,
            false => pause(SCRUB_INTERVAL_MS + 500).await,
        }
        it.expect("whether it is still unreadable", disk.is_unreadable(&path), false)?;
        let process = (world.is_alive(node), world.incarnation(node));
        it.expect("the member's process", process, (true, incarnation))?;
    }
    Ok(())
}

/// Damaged copies of a directory with two segments or more and a purged log: the damage, the files, and a part of the
/// member's message.
fn damaged_copies(intact: &Files) -> Vec<(&'static str, Files, &'static str)> {
    let [.., older, newest] = segments(intact)[..] else { return Vec::new() };
    let without = |suffix: &str| {
        let mut files = intact.clone();
        files.retain(|path, _| !path.ends_with(suffix));
        files
    };
    let edited = |path: &str, edit: &dyn Fn(&mut Vec<u8>)| {
        let mut files = intact.clone();
        files.get_mut(path).into_iter().for_each(edit);
        files
    };
    // Damage that costs no entry is repaired instead (`rebuilds`). This half has one that the checkpoint lacks.
    let middle = last_batch(older, &intact[older]).map_or(0, |batch| batch.end / 1024 * 512);
    vec![
        (
            "a lost end of an older segment",
            edited(older, &|image| image[middle..].fill(0)),
            "corrupt at offset",
        ),
        ("a short segment", edited(older, &|image| image.truncate(middle)), "and now has"),
        ("a copied segment", edited(older, &|image| image.clone_from(&intact[newest])), "is not usable"),
        ("a missing segment", without(older), "are missing"),
        ("no newest segment", without(newest), "the newest segment is missing"),
        ("no log", without(".log"), "is missing"),
        ("no identity", without(IDENTITY), "no file identity"),
        ("a changed identity", edited(IDENTITY, &|bytes| bytes[20] ^= 1), "is not usable"),
    ]
}

/// Writes to the examined member until it begins another segment. A catch-up may have left a large one.
async fn fill_segment(it: &mut Examiner) -> Checked {
    let disk = it.run.world.disk(it.member());
    let newest = || disk.files().into_iter().filter(|path| path.ends_with(".log")).max();
    let mut first = None;
    while first.is_none() || first == newest() {
        it.call("a put", Request::Put(put("x", it.shape.segment_bytes as usize / 3)), "").await?;
        pause(SLACK_MS).await;
        first = first.or_else(newest);
    }
    Ok(())
}

/// A member refuses to start with damaged files, and leaves them as they are (docs/operate/recover.md).
pub async fn damaged_files(it: &mut Examiner) -> Checked {
    it.use_follower()?;
    let node = it.member();
    fill_segment(it).await?;
    it.unary::<()>(DEFRAGMENT, message(&())).await?;
    fill_segment(it).await?;
    it.settle().await?;
    it.set_healthy(node, false);
    it.cluster.hold(node);
    it.run.world.power_cut(node);
    let (disk, random) = (it.run.world.disk(node), it.run.world.stream("damaged files", 0));
    let site =
        Site { run: it.run.clone(), cluster: it.cluster.clone(), node, random, top: node.mount_point() };
    let intact = disk.durable_files();
    let copies = damaged_copies(&intact);
    it.expect_in("the number of damaged copies", copies.len(), 1..)?;
    for (damage, files, words) in copies {
        disk.set_files(&files);
        site.refuse(damage, words).await?;
    }
    disk.set_files(&intact);
    site.start().await?;
    it.cluster.release(node);
    it.settle().await?;
    it.set_healthy(node, true);
    Ok(())
}

//! A member whose checkpoint is corrupt when it starts rebuilds it from another member, and keeps its ID.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use sim_check::{Checked, Link};
use sim_workloads::clients::transport::plain;
use sim_workloads::faults::housekeeping::site::Site;
use sim_world::{DiskFaults, NodeId};

use super::alarms::{clear, compact};
use super::examiner::*;
use super::outages::set_links;
use super::placement::set_distance;
use super::tables::{VALUE_BYTES, all_keys, defragment, filled, rot_value, write_values};

fn stop(it: &mut Examiner, node: NodeId) -> Site {
    it.set_healthy(node, false);
    it.cluster.hold(node);
    it.run.world.power_cut(node);
    let random = it.run.world.stream("rebuild", it.random.word());
    Site { run: it.run.clone(), cluster: it.cluster.clone(), node, random, top: node.mount_point() }
}

async fn expect_start(it: &mut Examiner, sites: &[Site]) -> Checked {
    for site in sites {
        site.start().await?;
        it.cluster.release(site.node);
    }
    it.settle().await?;
    for site in sites {
        it.set_healthy(site.node, true);
        it.use_member(site.node);
        it.call("a range", Request::Range(all_keys()), "").await?;
    }
    Ok(())
}

/// A rebuilt member serves before the leader knows how far it is, so the leader may still send it a snapshot. A write
/// of that member's own client would then have an unknown outcome, because it arrives within the snapshot.
async fn expect_replication(it: &mut Examiner) -> Checked {
    let examined = it.member();
    let leader = it.use_follower()?;
    it.use_member(leader);
    it.call("a delete", Request::DeleteRange(delete("missing")), "").await?;
    it.settle().await?;
    it.use_member(examined);
    Ok(())
}

async fn expect_recovery(it: &mut Examiner, sites: &[Site]) -> Checked {
    expect_start(it, sites).await?;
    expect_replication(it).await
}

/// Whichever file is corrupt, and however often a full disk or a power cut interrupts the rebuild.
pub async fn corrupt_files(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_values(it, 0..12).await?;
    for (name, is_removed) in
        [("manifest", false), (".table", false), (".table", true), ("checkpoint/", true)]
    {
        let (leader, node) = (it.use_follower()?, it.member());
        it.settle().await?;
        defragment(it).await?;
        let (site, disk) = (stop(it, node), it.run.world.disk(node));
        let mut files = disk.durable_files();
        files.retain(|path, _| !(is_removed && path.contains(name)));
        let ends =
            files.iter_mut().filter(|(path, _)| path.contains(name)).filter_map(|(_, it)| it.last_mut());
        ends.for_each(|byte| *byte ^= 1);
        disk.set_files(&files);
        it.use_member(leader);
        write_values(it, 0..3).await?;
        compact(it, "").await?;
        let capacity_bytes = Some(disk.used_bytes() + VALUE_BYTES as u64);
        site.start_disturbed(|disk| disk.set_faults(DiskFaults { capacity_bytes, ..DiskFaults::default() }))
            .await?;
        for _ in 0..4 {
            let operations = it.random.below(150);
            site.start_disturbed(|disk| disk.cut_after(operations)).await?;
        }
        expect_start(it, &[site]).await?;
    }
    expect_replication(it).await
}

/// Alone it refuses to start and changes nothing. One other member is enough, although that has no quorum.
pub async fn without_quorum(it: &mut Examiner) -> Checked {
    write_values(it, 0..8).await?;
    defragment(it).await?;
    pause(1500).await;
    let corrupt = it.member();
    let mut sites: Vec<Site> = it.run.members.clone().into_iter().map(|node| stop(it, node)).collect();
    sites.sort_by_key(|site| site.node != corrupt);
    for name in ["manifest", "manifest.copy"] {
        it.run.world.disk(corrupt).rot(&format!("member/checkpoint/{name}"), 20, 1);
    }
    sites[0].refuse("a corrupt checkpoint and no other member", "is not usable").await?;
    sites.swap(0, 1);
    expect_recovery(it, &sites).await
}

/// An entry needs a corrupt value of which the others have no copy any more.
pub async fn compacted_value(it: &mut Examiner) -> Checked {
    clear(it).await?;
    it.call("a put", Request::Put(filled("moved", 0xc0, VALUE_BYTES)), "").await?;
    // The member's own log must not have the value either.
    write_values(it, 0..8).await?;
    // No checkpoint may purge the entries that follow.
    for node in it.run.members.clone() {
        it.use_member(node);
        it.settle().await?;
        defragment(it).await?;
    }
    let (leader, node) = (it.use_follower()?, it.member());
    let site = stop(it, node);
    rot_value(it, node, 0xc0)?;
    it.use_member(leader);
    it.call("a put", Request::Put(pb::PutRequest { ignore_value: true, ..put("moved", 0) }), "").await?;
    compact(it, "").await?;
    it.run.world.boot(node);
    pause(3000).await;
    it.expect("whether the member runs without the value", it.run.world.is_alive(node), false)?;
    expect_recovery(it, &[site]).await
}

/// The log is damaged only before the end of the checkpoint. The member keeps its vote and its later entries.
pub async fn saved_entry(it: &mut Examiner) -> Checked {
    it.use_follower()?;
    let saved = filled("saved", 0xc1, 600);
    it.call("a put", Request::Put(saved.clone()), "").await?;
    it.settle().await?;
    defragment(it).await?;
    write_values(it, 0..2).await?;
    it.settle().await?;
    let (site, disk) = (stop(it, it.member()), it.run.world.disk(it.member()));
    for (path, image) in disk.durable_files().iter().filter(|(path, _)| path.ends_with(".log")) {
        let found = image.windows(100).position(|bytes| saved.value.chunks(100).any(|part| part == bytes));
        found.inspect(|at| _ = disk.rot(path, *at as u64, 1));
    }
    for _ in 0..3 {
        let operations = it.random.below(100);
        site.start_disturbed(|disk| disk.cut_after(operations)).await?;
    }
    expect_recovery(it, &[site]).await
}

/// A deposed leader's log goes beyond the checkpoint that it gets, with entries that were never committed. Its donors are far away.
pub async fn deposed_leader(it: &mut Examiner) -> Checked {
    write_values(it, 0..8).await?;
    let (node, follower) = (it.use_follower()?, it.member());
    it.use_member(node);
    defragment(it).await?;
    let http = it.connect().await?;
    set_links(it, Link::Cut);
    let _unanswered = [(); 30].map(|()| start(&http, plain::grpc(DELETE, &[], message(&delete("missing")))));
    pause(100).await;
    let (site, disk) = (stop(it, node), it.run.world.disk(node));
    let mut files = disk.durable_files();
    files.retain(|path, _| !path.contains("checkpoint/"));
    disk.set_files(&files);
    pause(5000).await;
    set_links(it, Link::Good);
    set_distance(it, node, 300);
    it.use_member(follower);
    write_values(it, 0..2).await?;
    if it.random.coin() {
        let operations = it.random.below(150);
        site.start_disturbed(|disk| disk.cut_after(operations)).await?;
    } else {
        cut_power_after_rebuild(it, node).await;
    }
    expect_recovery(it, &[site]).await?;
    set_distance(it, node, 0);
    Ok(())
}

/// The member has not heard from a distant leader by then, so its next start finds a term without a known leader.
async fn cut_power_after_rebuild(it: &mut Examiner, node: NodeId) {
    let before = it.run.checks().ledger().last_installed;
    it.run.world.boot(node);
    while it.run.checks().ledger().last_installed == before {
        pause(5).await;
    }
    pause(100).await;
    it.run.world.power_cut(node);
}

/// Each member needs a value from another one to replay its log.
pub async fn mutual_repair(it: &mut Examiner) -> Checked {
    clear(it).await?;
    write_values(it, 0xe0..0xec).await?;
    let members = it.run.members.clone();
    for node in &members {
        it.use_member(*node);
        it.settle().await?;
        defragment(it).await?;
    }
    for byte in 0xe0..0xe5 {
        let kept = pb::PutRequest { ignore_value: true, ..put(&format!("key{byte}"), 0) };
        it.call("a put", Request::Put(kept), "").await?;
        it.settle().await?;
    }
    let sites: Vec<Site> = members.iter().map(|node| stop(it, *node)).collect();
    for (node, byte) in members.into_iter().zip(0xe0..) {
        rot_value(it, node, byte)?;
        it.run.world.boot(node);
    }
    it.settle().await?;
    for site in sites {
        it.cluster.release(site.node);
        it.set_healthy(site.node, true);
        it.use_member(site.node);
        it.call("a range", Request::Range(all_keys()), "").await?;
    }
    Ok(())
}

//! What members do without an operator when their backup loses objects or its share, or their disk is full.

use etched::runtime::MachineMemory;
use etched_proto::etcdserverpb::request_op::Request as Op;
use etched_proto::etcdserverpb::{PutRequest, RangeRequest};
use etched_testkit::Request;
use sim_check::Checked;
use sim_workloads::clients::monitor::Probe;
use sim_world::{DiskFaults, Files};

use super::examiner::*;
use super::tables::filled;

const VERIFIED_AGE: &str = "etched_backup_verified_age_seconds";

/// A lifecycle rule removes all bases, or all of the log. The leader saves what a restore needs again. It replays
/// the backup only while it has memory to spare.
pub async fn backup(it: &mut Examiner) -> Checked {
    let Some(backup) = it.cluster.backup().cloned() else { return Ok(()) };
    let leader = it.use_follower()?;
    it.use_member(leader);
    let period_ms = (30 * backup.plan.interval_ms).min(30_000).cast_unsigned();
    for _ in 0..2 {
        it.call("a put", Request::Put(put("x", 1)), "").await?;
        pause(backup.plan.interval_ms.cast_unsigned() + 1000).await;
    }
    let saved = backup.catalog().end();
    it.expect("whether there is a backup", saved.is_some(), true)?;
    it.run.world.set_memory(leader, Some(MachineMemory { total_bytes: 1 << 30, available_bytes: 1 << 28 }));
    backup.remove_objects(if it.random.coin() { "/base" } else { "/log" });
    pause(period_ms + 3000).await;
    it.expect_in("the last entry that can be restored", backup.catalog().end(), saved..)?;
    let age = it.scrape().await?.sum(VERIFIED_AGE);
    it.expect_in("the verified age without spare memory", age, (period_ms + 2000) as f64 / 1000.0..)?;
    it.run.world.set_memory(leader, None);
    pause(period_ms + 1000).await;
    let age = it.scrape().await?.sum(VERIFIED_AGE);
    it.expect_in(VERIFIED_AGE, age, 0.0..(period_ms + 3000) as f64 / 1000.0)
}

/// While its share is not mounted, the backup directory is empty. What a member wrote there would be lost with its machine.
pub async fn unmounted_share(it: &mut Examiner) -> Checked {
    let Some(backup) = it.cluster.backup().cloned() else { return Ok(()) };
    let Some(share) = backup.file_server().map(|node| it.run.world.disk(node)) else { return Ok(()) };
    let upload_ms = backup.plan.interval_ms.cast_unsigned() + 2500;
    it.call("a put", Request::Put(put("x", 1)), "").await?;
    pause(upload_ms).await;
    let saved = share.synced_files();
    backup.remove_objects("");
    // An upload that is under way has already looked at the directory.
    for _ in 0..2 {
        share.set_files(&Files::new());
        pause(100).await;
    }
    it.call("a put", Request::Put(put("x", 1)), "").await?;
    let written = it.run.checks().ledger().index_at(u64::MAX);
    pause(upload_ms).await;
    it.expect("the files in the mount point", share.files(), Vec::new())?;
    share.set_files(&saved);
    pause(upload_ms).await;
    it.expect_in("the last entry that can be restored", backup.catalog().end(), written..)
}

/// Fills the disk of a follower until that falls behind, and examines it from now on.
pub async fn fill_disk(it: &mut Examiner, value_bytes: usize) -> Checked {
    fill_disk_to(it, value_bytes, u64::MAX).await
}

/// The member still applies entries whenever the leader resends them, so a read that waited for them would succeed too.
async fn expect_reads_at_leader(it: &mut Examiner) -> Checked {
    let node = it.member();
    let other = it.run.members.iter().copied().find(|other| *other != node).expect("a follower has a leader");
    for _ in 0..5 {
        it.use_member(other);
        it.call("a put", Request::Put(put("x", 1)), "").await?;
        let written = it.view()?.revision();
        it.use_member(node);
        it.call("a range", Request::Range(range("x")), "").await?;
        if it.view()?.revision() < written {
            return Ok(());
        }
    }
    Err(it.failure("each read has waited for the member with the full disk".to_owned()))
}

async fn fill_disk_to(it: &mut Examiner, value_bytes: usize, max_capacity_bytes: u64) -> Checked {
    let (leader, node) = (it.use_follower()?, it.member());
    let disk = it.run.world.disk(node);
    it.set_healthy(node, false);
    disk.set_faults(DiskFaults {
        capacity_bytes: Some(disk.used_bytes().min(max_capacity_bytes)),
        ..DiskFaults::default()
    });
    it.use_member(leader);
    let applied = |it: &Examiner, node| it.run.moment(node).process.applied;
    for _ in 0..400 {
        it.call("a put", Request::Put(filled("x", 0, value_bytes)), "").await?;
        if applied(it, node) + 10 < applied(it, leader) {
            break;
        }
        pause(20).await;
    }
    it.expect_in("the applied index of a member with a full disk", applied(it, node), ..applied(it, leader))?;
    it.use_member(node);
    Ok(())
}

/// A follower with a full disk falls behind, and its linearizable reads stay current.
pub async fn full_disk(it: &mut Examiner) -> Checked {
    let lease = 61;
    it.call("a grant", grant(lease, 600), "").await?;
    it.call("a put", Request::Put(PutRequest { lease, ..put("y", 1) }), "").await?;
    // Something else takes the space that the member frees.
    fill_disk_to(it, it.shape.segment_bytes as usize / 40, 0).await?;
    let node = it.member();
    expect_reads_at_leader(it).await?;
    let both = RangeRequest { range_end: "z".into(), ..range("x") };
    for request in [
        RangeRequest { keys_only: true, ..both.clone() },
        RangeRequest { count_only: true, ..both.clone() },
        RangeRequest { revision: -2, ..both.clone() },
        RangeRequest { limit: 1, ..both },
    ] {
        it.call("a range with options", Request::Range(request), "").await?;
    }
    it.call("a range", Request::Range(range("x")), "").await?;
    it.call("a transaction that reads", Request::Txn(txn(vec![Op::RequestRange(range("x"))], vec![])), "")
        .await?;
    it.call("a serializable range", Request::Range(RangeRequest { serializable: true, ..range("x") }), "")
        .await?;
    it.probe(Probe::Status).await?;
    it.run.world.disk(node).end_faults();
    pause(3000).await;
    it.set_healthy(node, true);
    it.call("a revocation", revoke(lease), "").await
}

//! The backup belongs to the cluster (docs/operate/backup.md, "Change or end the backup").

use etched_testkit::Request;
use sim_check::Checked;
use sim_workloads::cluster::backup::{Backup, KEY_FILE, OTHER_KEY_FILE};

use super::examiner::*;
use super::membership::{move_leader, restart};

const KEY: &str = "backup-key-file";
/// Time in which a leader learns the members' flags, and acts on them.
const ROUND_MS: u64 = 2500;

/// Writes, and expects that in the backup.
async fn expect_upload(it: &mut Examiner, backup: &Backup) -> Checked {
    it.call("a put", Request::Put(put("x", 1)), "").await?;
    let written = it.run.checks().ledger().index_at(u64::MAX);
    pause(backup.plan.interval_ms.cast_unsigned() + 1000).await;
    it.expect_in("the last entry that can be restored", backup.catalog().end(), written..)
}

/// A member that lacks the destination or the key hands leadership on. The end of the run judges what it has uploaded.
pub async fn odd_leader(it: &mut Examiner) -> Checked {
    let Some(backup) = it.cluster.backup().cloned() else { return Ok(()) };
    it.use_follower()?;
    let odd = it.member();
    let usual: Vec<(String, String)> = backup.flags().collect();
    match it.random.below(if backup.plan.is_encrypted { 3 } else { 1 }) {
        0 => usual.iter().for_each(|(flag, _)| it.cluster.unset_flag(odd, flag)),
        1 => it.cluster.unset_flag(odd, KEY),
        _ => it.cluster.set_flag(odd, KEY, OTHER_KEY_FILE),
    }
    restart(it).await?;
    move_leader(it, odd).await?;
    it.run.checks().on_move_leader(it.run.world.now_ns(), odd.0);
    pause(ROUND_MS).await;
    it.expect("whether the member with the odd flags leads", it.cluster.leader() == Some(odd), false)?;
    expect_upload(it, &backup).await?;
    it.expect_metric("etched_cluster_settings_differing", 1.0..).await?;
    usual.iter().for_each(|(flag, value)| it.cluster.set_flag(odd, flag, value));
    restart(it).await
}

/// Changes the key, and changes it back. Each change begins a base.
pub async fn rotation(it: &mut Examiner) -> Checked {
    let Some(backup) = it.cluster.backup().filter(|it| it.plan.is_encrypted).cloned() else { return Ok(()) };
    backup.note_rotation();
    for keys in [[OTHER_KEY_FILE, KEY_FILE], [KEY_FILE, OTHER_KEY_FILE]] {
        let mut newest = None;
        for node in it.run.members.clone() {
            newest = backup.catalog().bases.last().copied();
            it.cluster.set_flag(node, KEY, &keys.join(","));
            it.use_member(node);
            restart(it).await?;
        }
        pause(ROUND_MS).await;
        expect_upload(it, &backup).await?;
        it.expect("whether there is a new base", backup.catalog().bases.last().copied() > newest, true)?;
    }
    Ok(())
}

/// A leader that stops uploads what it has acknowledged.
pub async fn clean_stop(it: &mut Examiner) -> Checked {
    let Some(backup) = it.cluster.backup().cloned() else { return Ok(()) };
    let leader = it.use_follower()?;
    it.use_member(leader);
    expect_upload(it, &backup).await?;
    it.call("a put", Request::Put(put("x", 1)), "").await?;
    let written = it.run.checks().ledger().index_at(u64::MAX);
    for node in it.run.members.clone() {
        it.set_healthy(node, false);
        it.cluster.hold(node);
        it.cluster.stop(node);
    }
    pause(8000).await;
    it.expect_in("the last entry that can be restored", backup.catalog().end(), written..)?;
    for node in it.run.members.clone() {
        it.cluster.release(node);
        it.cluster.start_at(node, 0);
    }
    it.settle().await?;
    it.run.members.iter().for_each(|node| it.set_healthy(*node, true));
    Ok(())
}

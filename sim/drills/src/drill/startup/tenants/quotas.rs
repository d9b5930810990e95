//! Quotas of prefixes decide each write as the model does, and survive everything that the keys survive.

use etched::runtime::channel::oneshot;
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use prost::Message;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_member::program::run_util;
use sim_world::Files;

use super::model::{VERSION_BYTES, list};
use super::site::{SETTLE_MS, Site, report};
use super::workload::{self, any_prefix, any_write, bulk, compact, delete_all, disturb};
use crate::drill::examiner::{Examiner, message, pause, put};

pub async fn random_writes(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    site.report(it, "limit set b --leases=7").await?;
    for round in 0..5 {
        match round {
            // It misses enough to need a snapshot.
            1 => {
                let member = site.any_member(it);
                site.stop(it, member).await?;
                pause(SETTLE_MS).await;
            }
            4 => restore(it, &mut site).await?,
            _ => disturb(it, &mut site).await?,
        }
        for _ in 0..3 {
            change_quota(it, &mut site).await?;
            workload::write(it, &mut site, 10).await?;
            fill(it, &mut site).await?;
            if it.random.below(3) == 0 {
                compact(it, &mut site).await?;
            }
        }
        site.heal(it).await?;
        expect_usage(it, &site).await?;
    }
    Ok(())
}

/// A large delete runs on another thread, while the writes behind it are answered from a preview.
pub async fn large_deletes(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, false).await?;
    for _ in 0..8 {
        let prefix = any_prefix(&mut it.random);
        for (prefix, resource) in std::mem::take(&mut site.store.quotas).into_keys() {
            set_quota(it, &mut site, prefix, resource, None).await?;
        }
        let count = it.random.between(65, 90);
        site.write(it, &[bulk(prefix, count, 0)]).await?;
        for _ in 0..3 {
            change_quota(it, &mut site).await?;
        }
        // Its deletions alone may or may not fill this quota.
        let limit = site.store.used(prefix, "bytes") + it.random.below(2 * count * VERSION_BYTES);
        set_quota(it, &mut site, prefix, "bytes", Some(limit)).await?;
        let mut requests =
            vec![Request::DeleteRange(delete_all(prefix)), Request::Put(put(&format!("{prefix}k0"), 1))];
        requests.extend((0..3).map(|_| any_write(&mut it.random, &site.store)));
        site.write(it, &requests).await?;
        compact(it, &mut site).await?;
    }
    expect_usage(it, &site).await
}

/// Removes a quota, or sets it near its usage.
async fn change_quota(it: &mut Examiner, site: &mut Site) -> Checked {
    let prefix = any_prefix(&mut it.random);
    let (resource, most) = if it.random.coin() { ("bytes", 40_000) } else { ("keys", 6) };
    let (used, distance) = (site.store.used(prefix, resource), it.random.log_uniform(1, most) - 1);
    let limit = match it.random.below(6) {
        0 => None,
        1 => Some(used.saturating_sub(distance).max(1)),
        _ => Some((used + distance).max(1)),
    };
    set_quota(it, site, prefix, resource, limit).await
}

async fn set_quota(
    it: &Examiner,
    site: &mut Site,
    prefix: &'static str,
    resource: &'static str,
    limit: Option<u64>,
) -> Checked {
    match limit {
        Some(limit) => site.store.quotas.insert((prefix, resource), limit),
        None => site.store.quotas.remove(&(prefix, resource)),
    };
    let limit = limit.map_or("none".to_owned(), |limit| limit.to_string());
    site.report(it, &format!("quota set {prefix} --{resource}={limit}")).await.map(drop)
}

/// Puts one byte more than a quota has room for, and then exactly that much.
async fn fill(it: &mut Examiner, site: &mut Site) -> Checked {
    let prefix = any_prefix(&mut it.random);
    let (key, limit) = (format!("{prefix}k0"), site.store.quotas.get(&(prefix, "bytes")).copied());
    let needed = site.store.used(prefix, "bytes") + VERSION_BYTES + key.len() as u64;
    let Some(room) = limit.and_then(|limit| limit.checked_sub(needed)) else { return Ok(()) };
    site.write(it, &[Request::Put(put(&key, room as usize + 1))]).await?;
    site.write(it, &[Request::Put(put(&key, room as usize))]).await
}

async fn expect_usage(it: &Examiner, site: &Site) -> Checked {
    site.expect_keys(it).await?;
    // `du` counts compacted versions until they are removed.
    pause(SETTLE_MS).await;
    let row = |(&(prefix, resource), limit): (&(&str, &str), &u64)| json!({"prefix": prefix, "resource": resource, "used": site.store.used(prefix, resource), "limit": limit});
    let expected = Vec::from_iter(site.store.quotas.iter().map(row));
    for (number, prefix) in workload::PREFIXES.into_iter().enumerate() {
        let flags = site.flags("root", &[number % 3]);
        it.expect(
            "the quotas",
            &allowances(&report(it, &format!("quota list {flags}")).await?, "prefix"),
            &expected,
        )?;
        let du = report(it, &format!("du --prefix={prefix} {flags}")).await?;
        let [live, history, keys] =
            ["live_bytes", "history_bytes", "keys"].map(|name| du["total"][name].as_u64().unwrap_or(0));
        let used = ["bytes", "keys"].map(|resource| site.store.used(prefix, resource));
        it.expect(&format!("the bytes and keys of {prefix}"), [live + history, keys], used)?;
        let overlaps = |row: &&Value| {
            row["prefix"].as_str().is_some_and(|it| it.starts_with(prefix) || prefix.starts_with(it))
        };
        let overlapping = Vec::from_iter(expected.iter().filter(overlaps).cloned());
        it.expect(
            &format!("the quotas beside the usage of {prefix}"),
            allowances(&du, "prefix"),
            overlapping,
        )?;
    }
    if site.has_auth {
        let limit = json!({"user": "b", "resource": "leases", "used": 0, "limit": 7});
        it.expect("the limits", allowances(&site.report(it, "limit list").await?, "user"), vec![limit])?;
    }
    let alarms: pb::AlarmResponse = site.client(0, "root").ask(it, "Maintenance/Alarm", &()).await?;
    it.expect("the alarms", alarms.alarms, Vec::new())
}

/// The allowances of a report that have the field `owner`, in order.
pub fn allowances(report: &Value, owner: &str) -> Vec<Value> {
    let mut rows = report["allowances"].as_array().cloned().unwrap_or_default();
    rows.retain(|row| row[owner].is_string());
    rows.sort_by_key(|row| [owner, "resource"].map(|field| row[field].as_str().map(str::to_owned)));
    rows
}

/// Replaces the cluster with one that is restored from a snapshot, or from the backup.
async fn restore(it: &mut Examiner, site: &mut Site) -> Checked {
    let snapshot = site.client(0, "root").fetch("Maintenance/Snapshot", &[], message(&()));
    let pieces = it.wait("a snapshot", snapshot).await?.into_iter().flat_map(pb::SnapshotResponse::decode);
    let files = Files::from([("saved.db".to_owned(), pieces.flat_map(|piece| piece.blob).collect())]);
    pause(SETTLE_MS).await;
    site.programs.iter().for_each(|program| program.kill());
    let (from_backup, keeps_revision) = (it.random.coin(), it.random.coin());
    for program in &site.programs {
        let (host, (done, result)) = (program.host.clone(), oneshot::channel());
        let mut line = match from_backup {
            true => format!("backup restore {}", site.backup_url),
            false => format!("snapshot restore {}/saved.db", host.node.mount_point()),
        };
        for flag in ["name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"] {
            line += &format!(" --{flag}={}", program.flags[flag]);
        }
        line += if keeps_revision { " --bump-revision=0" } else { "" };
        it.run.world.disk(host.node).set_files(&files);
        it.run.world.start(host.node, async move {
            let _ = done.send(run_util(&host, &Vec::from_iter(line.split(' ')), &mut Vec::new()).await);
        });
        it.expect("the end of a restore", it.wait("a restore", result).await?, (0, None))?;
    }
    site.programs.iter_mut().for_each(|program| _ = program.start());
    site.connect(it, &[0, 1, 2]).await?;
    if !keeps_revision {
        let found: pb::RangeResponse = site.client(0, "root").ask(it, "KV/Range", &list("/none/")).await?;
        let raised_by = found.header.unwrap_or_default().revision - site.store.revision();
        site.store.model.bump_revision(raised_by);
    }
    expect_usage(it, site).await
}

//! `cluster:metrics`: the values that are known at any time, or in an idle cluster. The drills judge those that need a known load.

use std::ops::RangeInclusive;

use super::page::Page;
use super::truth::Truth;
use crate::violation::{Checked, violation};

/// A series and the values that it may have.
type Bound = (String, RangeInclusive<f64>);

fn exactly(series: &str, value: impl Into<f64>) -> Bound {
    let value = value.into();
    (series.to_owned(), value..=value)
}

fn at_least(series: &str, value: impl Into<f64>) -> Bound {
    (series.to_owned(), value.into()..=f64::MAX)
}

/// Judges a page of the member.
pub fn check(truth: &Truth, page: &Page) -> Checked {
    let (node, condition) = (truth.sent.node, &truth.condition);
    check_bounds(node, page, [of_state(truth), of_process(truth), of_leader(truth)].concat())?;
    let sums = [
        ("etcd_debugging_server_alarms", condition.alarms.len() as f64),
        ("grpc_server_handled_total", page.sum("grpc_server_started_total")),
    ];
    if let Some((name, most)) = sums.into_iter().find(|(name, most)| page.sum(name) > *most) {
        violation!(
            "cluster:metrics",
            "n{node} reports {} of {name}; there are at most {most}",
            page.sum(name)
        );
    }
    Ok(())
}

fn check_bounds(node: u32, page: &Page, bounds: Vec<Bound>) -> Checked {
    for (series, allowed) in bounds {
        let value = page.get(&series);
        if !value.is_some_and(|value| allowed.contains(&value)) {
            violation!("cluster:metrics", "n{node} reports {series} as {value:?}; the truth is {allowed:?}");
        }
    }
    Ok(())
}

/// What is known of a member once all faults and clients have ended.
#[derive(Clone, Copy, Debug)]
pub struct Idle {
    pub keys: i64,
    /// Its table files.
    pub tables: usize,
    /// Whether all members are open. A leader keeps offering its snapshot to one that is not.
    pub is_complete: bool,
}

/// Work in progress, and complaints that end with their cause.
const ZERO_WHEN_IDLE: [&str; 14] = [
    "etcd_server_proposals_pending",
    "etcd_server_snapshot_apply_in_progress_total",
    "etcd_network_snapshot_receive_inflights_total",
    "etcd_disk_defrag_inflight",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_pending_events_total",
    "etched_waits_for_disk",
    "etched_waits_for_memory",
    "etched_disk_wal_pending_sync_seconds",
    "etched_storage_checkpoint_failing",
    "etched_storage_held_bytes",
    "etched_storage_held_memory_bytes",
];

/// Judges what else is known of an idle member. Each call that it has begun was served, refused or canceled.
pub fn check_idle(truth: &Truth, idle: &Idle, page: &Page) -> Checked {
    let (node, process) = (truth.sent.node, truth.sent.process);
    let mut sums = ZERO_WHEN_IDLE.map(|name| (name, 0.0)).to_vec();
    sums.push(("grpc_server_handled_total", page.sum("grpc_server_started_total")));
    sums.extend(idle.is_complete.then_some(("etcd_network_snapshot_send_inflights_total", 0.0)));
    if let Some((name, right)) = sums.into_iter().find(|(name, right)| page.sum(name) != *right) {
        violation!("cluster:metrics", "the idle n{node} reports {} of {name}, not {right}", page.sum(name));
    }
    let bounds = vec![
        exactly("etcd_debugging_mvcc_keys_total", idle.keys as f64),
        exactly("etched_storage_tables", idle.tables as f64),
        exactly("etcd_server_proposals_committed_total", process.applied as f64),
    ];
    check_bounds(node, page, bounds)
}

fn of_state(truth: &Truth) -> Vec<Bound> {
    let condition = &truth.condition;
    let mut bounds = vec![
        exactly("etched_data_differs", condition.is_excluded),
        exactly("etcd_server_is_learner", condition.is_learner),
        exactly("etcd_server_quota_backend_bytes", condition.quota_bytes as f64),
        exactly("etcd_mvcc_db_total_size_in_bytes", condition.size_bytes as f64),
        exactly("etcd_mvcc_db_total_size_in_use_in_bytes", condition.size_bytes as f64),
        exactly("etcd_debugging_mvcc_current_revision", condition.revision as f64),
        exactly("etcd_debugging_mvcc_compact_revision", condition.compact_revision as f64),
        exactly("etcd_debugging_auth_revision", condition.auth_revision as f64),
    ];
    for (name, member) in truth.alarms() {
        let labels = format!("alarm_type=\"{name}\",server_id=\"{member:x}\"");
        bounds.push(exactly(&format!("etcd_debugging_server_alarms{{{labels}}}"), 1));
    }
    for (flag, expiry) in &condition.certificates {
        let series = format!("etched_certificate_expiry_timestamp_seconds{{flag=\"{flag}\",kind=\"leaf\"}}");
        bounds.push(exactly(&series, *expiry as f64));
    }
    bounds
}

fn of_process(truth: &Truth) -> Vec<Bound> {
    let (before, after) = (truth.sent.process, truth.received.process);
    let between = |series: &str, least: u64, most: u64| (series.to_owned(), least as f64..=most as f64);
    vec![
        exactly(&format!("etcd_server_id{{server_id=\"{:x}\"}}", after.id), 1),
        exactly("etcd_server_version{server_version=\"3.7.5\"}", 1),
        exactly("etcd_server_leader_changes_seen_total", after.leader_changes as f64),
        between("etcd_debugging_lease_granted_total", before.granted_leases, after.granted_leases),
        between("etcd_debugging_lease_renewed_total", before.renewed_leases, after.renewed_leases),
        between("etcd_debugging_server_lease_expired_total", before.expired_leases, after.expired_leases),
        between("etcd_server_proposals_applied_total", before.published, after.applied),
        at_least("etcd_disk_backend_commit_duration_seconds_count", before.checkpoints > 0),
    ]
}

fn of_leader(truth: &Truth) -> Vec<Bound> {
    let Some(has_leader) = truth.has_leader else { return Vec::new() };
    let process = truth.sent.process;
    let leads = has_leader && process.leader == Some(process.id);
    let mut bounds =
        vec![exactly("etcd_server_has_leader", has_leader), exactly("etcd_server_is_leader", leads)];
    if truth.sent.stays_steady(&truth.received) {
        for member in &truth.condition.members {
            let labels = format!("Local=\"{:x}\",Remote=\"{member:x}\"", process.id);
            bounds.push(exactly(&format!("etcd_network_known_peers{{{labels}}}"), 1));
        }
    }
    bounds
}

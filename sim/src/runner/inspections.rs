//! Checks of running members that need no event, and are too costly for each poll.

use sim_check::{Checked, violation};
use sim_workloads::cluster::{Cluster, check_voters};
use sim_workloads::run_context::RunContext;
use sim_world::NodeId;

const INTERVAL_NS: u64 = 200_000_000;

#[derive(Default)]
pub struct Inspections {
    next_ns: u64,
}

impl Inspections {
    /// Runs the checks if they are due.
    pub fn poll(&mut self, run: &RunContext, cluster: &Cluster) {
        if run.world.now_ns() >= self.next_ns {
            self.next_ns = run.world.now_ns() + INTERVAL_NS;
            run.judge(cluster.members.iter().try_for_each(|node| check_segments(run, cluster, *node)));
            run.judge(check_voters(cluster).and_then(|()| check_readiness(run, cluster)));
        }
    }
}

/// `raft:recovery-keeps-acknowledged`: an open member has all segments that its next start needs, and
/// that start can tell if the newest ones were deleted.
fn check_segments(run: &RunContext, cluster: &Cluster, node: NodeId) -> Checked {
    let segments = run.checks().disk_log(node.0).map(|log| (log.first_segment(), log.unmarked_segment()));
    let (first, unmarked) = segments.unwrap_or_default();
    if let Some(segment) = unmarked {
        violation!(
            "raft:recovery-keeps-acknowledged",
            "{node} has entries in segment {segment}, but its file newest-segment names an older one"
        );
    }
    let is_serving = cluster.is_ready(node) && !cluster.is_misconfigured(node);
    let Some(first) = first.filter(|_| is_serving) else { return Ok(()) };
    let name = format!("/{first:016x}.log");
    if !run.world.disk(node).files_with_content().iter().any(|path| path.ends_with(&name)) {
        violation!(
            "raft:recovery-keeps-acknowledged",
            "{node} has given up segment {first} before purging all of it"
        );
    }
    Ok(())
}

/// `cluster:health`: a member tells its service manager that it is ready only once it serves clients.
fn check_readiness(run: &RunContext, cluster: &Cluster) -> Checked {
    let now = run.circumstances();
    for node in cluster.members.iter().filter(|node| !cluster.is_misconfigured(**node)) {
        let serves = now.id_of(node.0).is_some_and(|id| now.has_served_since(id, now.now_ns));
        if cluster.is_ready(*node) && !serves {
            violation!(
                "cluster:health",
                "{node} has notified its service manager of READY, but serves no clients"
            );
        }
    }
    Ok(())
}

/// `cluster:health`: all members of a recovered cluster have said that they are ready.
pub fn check_all_ready(cluster: &Cluster) -> Checked {
    let is_silent = |node: &_| cluster.node(*node).is_some() && !cluster.is_ready(*node);
    match cluster.usable().into_iter().find(is_silent) {
        Some(node) => {
            violation!("cluster:health", "{node} serves, but has not notified its service manager of READY")
        }
        None => Ok(()),
    }
}

/// Panics if an index or a sum in a member's state differs from a recount.
pub fn check_states(run: &RunContext, cluster: &Cluster) {
    let is_intact = |node: &&NodeId| !run.world.atlas().damaged().contains(node);
    for (node, open) in
        cluster.members.iter().filter(is_intact).filter_map(|it| Some((*it, cluster.node(*it)?)))
    {
        run.world.look(node, || open.inspect().check_invariants());
    }
}

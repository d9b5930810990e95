//! The phase after the faults. Within the scenario's limit the clients finish their work and the members agree on one
//! state. From then on nothing is written, and the streams that are still open must have received everything.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use etched::runtime::Runtime;
use sim_check::state_difference::difference;
use sim_check::{EndState, SETTLE_NS, Violation};
use sim_workloads::clients::Clients;
use sim_workloads::cluster::Cluster;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;
use sim_world::{NodeId, SimRuntime};

use super::probe::{PROGRESS_LIMIT, probe_bytes, probe_kv, probe_watches};

/// Waits until the cluster has recovered. Returns the states of all members that must be equal.
pub async fn recover(
    run: &RunContext,
    cluster: &Cluster,
    scenario: &Scenario,
    plan: &Plan,
    clients: &Clients,
) -> Result<Vec<EndState>, Violation> {
    let (healed_ns, limit_ms) = (run.world.now_ns(), recovery_limit_ms(run, scenario));
    let deadline_ns = healed_ns + limit_ms * 1_000_000;
    let probes = start_prober(
        run,
        cluster,
        clients.administrator,
        probe_bytes(plan),
        progress_limit(scenario, limit_ms),
    );
    loop {
        if run.is_broken() {
            return Ok(Vec::new());
        }
        let refused = cluster.members.iter().filter(|member| !cluster.usable().contains(member));
        refused.for_each(|member| run.checks().on_member_refused(member.0));
        run.check(|checks| checks.on_time(run.world.now_ns()));
        let end_states = cluster.end_states();
        let probes = probes.load(Ordering::Relaxed);
        let unsettled = unsettled(run, cluster, clients, &end_states, probes > 0);
        // Until then the checks excuse silence.
        let calm_ns = if run.judges_silence { run.checks().calm_since() } else { Some(0) };
        let is_calm = calm_ns.is_some_and(|calm_ns| run.world.now_ns() >= calm_ns.max(healed_ns + SETTLE_NS));
        if unsettled.is_none() && is_calm {
            run.settle();
        }
        let excused = calm_ns.is_none().then_some("the checks did not learn of the end of all faults");
        let missing = unsettled.or(excused).or_else(|| unread(run, clients, probes > 1));
        let Some(missing) = missing else {
            return match first_difference(cluster, &end_states) {
                Some(what) => Err(Violation::new("cluster:convergence", what)),
                None => Ok(cluster.with_hashes(end_states)),
            };
        };
        if run.world.now_ns() >= deadline_ns {
            let what =
                first_difference(cluster, &end_states).map_or_else(String::new, |what| format!("; {what}"));
            let leaders = cluster.describe_leaders();
            let message = format!("{missing} within {limit_ms} ms after the faults: {leaders}{what}");
            return Err(Violation::new("cluster:liveness", message));
        }
        run.world.sleep(Duration::from_millis(50)).await;
    }
}

/// What differs between two members that have applied the same log.
fn first_difference(cluster: &Cluster, end_states: &[EndState]) -> Option<String> {
    let view = |end: &EndState| Some(cluster.node(NodeId(end.node))?.inspect());
    end_states.windows(2).filter(|pair| pair[0].applied == pair[1].applied).find_map(|pair| {
        let what = difference(&view(&pair[1])?, &view(&pair[0])?)?;
        Some(format!("n{} ends with another state than n{}: {what}", pair[1].node, pair[0].node))
    })
}

/// The first condition that does not hold yet. Once all of them hold, nothing is written any more.
fn unsettled(
    run: &RunContext,
    cluster: &Cluster,
    clients: &Clients,
    end_states: &[EndState],
    is_probed: bool,
) -> Option<&'static str> {
    let state = |member: &EndState| (member.applied, member.revision, member.digest);
    let are_equal = end_states.len() == cluster.usable().len()
        && end_states.windows(2).all(|pair| state(&pair[0]) == state(&pair[1]));
    let have_equal_size = end_states.windows(2).all(|pair| pair[0].bytes == pair[1].bytes);
    let conditions = [
        (is_probed, "a write and a read were not served"),
        (are_equal, "the members did not reach the same state"),
        (cluster.has_applied_logs(), "the members did not apply their logs"),
        (cluster.has_answered_forwards(), "a request that a member forwarded to the leader got no reply"),
        (have_equal_size, "the members did not remove the same compacted records"),
        (cluster.is_published(), "the member list did not get the URLs of all members"),
        (clients.writers.iter().all(|node| !run.world.is_alive(*node)), "the clients did not end"),
        (run.checks().leases().live() == 0, "the leases did not end"),
        (cluster.leader().is_some(), "no member led"),
    ];
    conditions.into_iter().find_map(|(holds, missing)| (!holds).then_some(missing))
}

/// The first condition of the reading clients that does not hold yet.
fn unread(run: &RunContext, clients: &Clients, is_probed: bool) -> Option<&'static str> {
    if !is_probed {
        return Some("a watch was not served");
    }
    clients.readers.iter().any(|node| run.world.is_alive(*node)).then_some("the reading clients did not end")
}

/// The scenario's limit, which assumes election timeouts of a second and no delays. The leader pauses for sixty of them between two
/// replacements, and waits for ten before each.
fn recovery_limit_ms(run: &RunContext, scenario: &Scenario) -> u64 {
    let longer_ms = (run.timing.election_ns / 1_000_000).saturating_sub(1000);
    let slower_ms = (run.timing.settle_ns() - SETTLE_NS + run.timing.delay_ns()) / 1_000_000;
    scenario.liveness_ms + 2 * slower_ms + if scenario.replaces_lost_members { 70 * longer_ms } else { 0 }
}

/// Time in which each member must serve a watch. A member that has lost its data may have to wait until the leader
/// replaces another one.
fn progress_limit(scenario: &Scenario, limit_ms: u64) -> Duration {
    match scenario.replaces_lost_members {
        true => Duration::from_millis(limit_ms),
        false => PROGRESS_LIMIT,
    }
}

/// Starts the client that probes the cluster. Returns the number of its steps that are done: first a write and a
/// read, then watches.
fn start_prober(
    run: &RunContext,
    cluster: &Cluster,
    administrator: Option<NodeId>,
    value_bytes: usize,
    progress_limit: Duration,
) -> Arc<AtomicU32> {
    let node = run.world.add_node("prober");
    let steps: Arc<AtomicU32> = Arc::default();
    let (run, cluster, done) = (run.clone(), cluster.clone(), steps.clone());
    run.world.clone().start(node, async move {
        // The prober has no user. Faults may have kept the administrator from enabling authentication so far.
        while administrator.is_some_and(|it| run.world.is_alive(it))
            || run.checks().permissions().is_enabled()
        {
            SimRuntime::sleep(Duration::from_millis(50)).await;
        }
        probe_kv(&run, node, value_bytes).await;
        done.store(1, Ordering::Relaxed);
        probe_watches(&run, &cluster, node, progress_limit).await;
        done.store(2, Ordering::Relaxed);
    });
    steps
}

//! The resources that the members use: reported by the members themselves, and seen from the world.

use std::time::Duration;

use etched::types::Gauges;
use sim_check::{Checked, Violation, check_growth, check_idle, check_limits, unjudged};
use sim_world::{NodeId, OpenConnection};

use crate::cluster::Cluster;
use crate::run_context::RunContext;
use crate::scenario::plan::Plan;

/// Time in which the members must release what clients and faults have left. Longer than the interval of
/// checkpoints in an idle member, than the time after which a server gives up a silent client, and than the
/// removal of some thousand compacted records one by one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(180);
/// Time between two checks whether the members are idle. No heartbeat interval divides it.
const IDLE_POLL: Duration = Duration::from_millis(107);
/// One run of this many has a long idle period even if the short one shows no growth. It would triple the cost of a run
/// that a search has shortened, so fewer of those have one.
const IDLE_RUNS: u64 = 8;
const SHORTENED_IDLE_RUNS: u64 = 40;
/// Time after which an idle member has saved its last checkpoint, if its disk is fast.
const SETTLE_TIME: Duration = Duration::from_secs(35);
/// Length of the idle period after that.
const IDLE_PERIOD: Duration = Duration::from_secs(60);
/// Elections in the idle period. Leadership may still go to a faster member, and then to one that restarted later.
const IDLE_ELECTIONS: u64 = 2;
/// The pauses after the samples at both ends of the idle period. They span the second between two probes of a peer,
/// because the probe of a machine that is down stays unanswered for a good part of it. They differ, so that no
/// heartbeat interval has all samples in the same phase.
const SAMPLE_PAUSES_MS: [u64; 8] = [61, 173, 107, 229, 83, 197, 131, 113];

/// Connections between two members: one in each direction for every purpose of a link.
const PEER_CONNECTIONS: usize = 8;
/// Tasks of an idle member with TLS, signed tokens and a backup, besides one for each link and for each connection.
const TASKS: usize = 53;
/// Timers of an idle member, besides those of requests to other members.
const TIMERS: usize = 26;
/// Further tasks, and timers, of a leader for each other member.
const LEADER_TASKS: usize = 2;
/// Descriptors of tables in an idle member of any size: those that it caches, and one of the scrub.
const OPEN_TABLES: usize = 8 + 1;
/// The most that a table needs for a record, besides its key and value.
const ENTRY_BYTES: usize = 64;

/// The gauges of a running member.
fn gauges(run: &RunContext, cluster: &Cluster, node: NodeId) -> Option<Gauges> {
    let mut gauges = run.world.look(node, || cluster.node(node).map(|member| member.gauges()))?;
    let others = run.members.len() - 1;
    let connections = run.world.net().connections(node);
    let (peers, clients): (Vec<_>, Vec<_>) =
        connections.into_iter().partition(|connection| run.members.contains(&connection.peer));
    gauges.add("world.client_connections", clients.len());
    gauges.add("world.peer_connections", peers.len()).idle_limit(PEER_CONNECTIONS * others);
    gauges.add("world.replaced_connections", replaced(&peers));
    let of_links = gauges.get("raft.links").unwrap_or(0) + peers.len();
    let tasks = run.world.tasks(node).saturating_sub(of_links);
    // A leader keeps offering a snapshot to a member that stays down.
    let offers = run.members.iter().filter(|member| !run.world.is_alive(**member)).count();
    gauges.add("world.tasks", tasks).idle_limit(TASKS + LEADER_TASKS * others + offers);
    let timers = run.world.timers(node).saturating_sub(gauges.get("raft.unanswered_messages").unwrap_or(0));
    // Each link has a timer for its next ping. Those to former leaders and for snapshots stay open too.
    let further_links = gauges.get("raft.links").unwrap_or(0).saturating_sub(LEADER_TASKS * others);
    gauges.add("world.timers", timers).idle_limit(TIMERS + LEADER_TASKS * others + further_links);
    Some(gauges)
}

/// The number of connections that other members have lost in a crash, if they have connected again since.
fn replaced(connections: &[OpenConnection]) -> usize {
    let accepted = || connections.iter().filter(|connection| connection.is_accepted);
    let is_connected = |peer| accepted().any(|other| other.peer == peer && !other.is_outdated);
    accepted().filter(|connection| connection.is_outdated && is_connected(connection.peer)).count()
}

/// The same, with the size of what a member stores.
fn gauges_with_storage(run: &RunContext, cluster: &Cluster, node: NodeId) -> Result<Gauges, Violation> {
    let mut gauges = gauges(run, cluster, node).ok_or_else(|| closed(node))?;
    let view = cluster.node(node).ok_or_else(|| closed(node))?.inspect();
    let removable = view.physical_records(0).count() - view.records().count();
    gauges.add("state.compacted_records", removable);
    // Depends on the size of the values. Only its growth is checked.
    gauges.add("disk.bytes", run.world.disk(node).used_bytes() as usize).idle_limit(usize::MAX);
    add_tables(&mut gauges, run, cluster, node);
    Ok(gauges)
}

/// What the kernel charges for the tables, against the data that the member stores. The manual allows an eighth of the
/// data for garbage, or an eighth of a table.
fn add_tables(gauges: &mut Gauges, run: &RunContext, cluster: &Cluster, node: NodeId) {
    let (Some(member), disk) = (cluster.node(node), run.world.disk(node)) else { return };
    let data_bytes: usize = member.inspect().records().map(|record| ENTRY_BYTES + record.data_bytes()).sum();
    let garbage_bytes = data_bytes.max(member.config().segment_bytes as usize) / 8;
    let (sizes, descriptors): (Vec<u64>, Vec<usize>) = disk.table_usage().into_iter().unzip();
    gauges.add("disk.empty_tables", sizes.iter().filter(|size| **size == 0).count());
    gauges.add("disk.deleted_bytes", disk.deleted_bytes() as usize);
    gauges.add("disk.table_bytes", sizes.iter().sum::<u64>() as usize).idle_limit(data_bytes + garbage_bytes);
    gauges.add("disk.excess_descriptors", descriptors.iter().sum::<usize>().saturating_sub(OPEN_TABLES));
}

/// Checks the limits that hold at any time.
pub fn check_running(run: &RunContext, cluster: &Cluster) {
    for node in &cluster.members {
        if let Some(gauges) = gauges(run, cluster, *node) {
            run.judge(check_limits(node.0, &gauges));
        }
    }
}

/// Waits until the members have released the resources that clients and faults have left. An idle period
/// follows, in which no resource may grow. Disk space must return even while the `frozen` client is
/// connected.
pub async fn check_recovered(
    run: &RunContext,
    cluster: &Cluster,
    plan: &Plan,
    frozen: Option<NodeId>,
) -> Checked {
    if let Some(frozen) = frozen {
        wait_until(run, || check_all_tables(run, cluster)).await?;
        run.world.kill(frozen);
    }
    wait_until(run, || check_all_idle(run, cluster)).await?;
    let runs = if plan.end_ms.is_some() { SHORTENED_IDLE_RUNS } else { IDLE_RUNS };
    if run.world.stream("idle period", run.world.now_ns()).below(runs) == 0
        || seems_to_grow(run, cluster).await
    {
        check_idle_period(run, cluster).await?;
    }
    Ok(())
}

/// A short idle period, which shows what leaks with each heartbeat or probe. The members may not have settled yet, so only
/// the long one decides.
async fn seems_to_grow(run: &RunContext, cluster: &Cluster) -> bool {
    let sample =
        async || samples(run, cluster, |node| gauges(run, cluster, node).ok_or_else(|| closed(node))).await;
    let (Ok(earlier), Ok(later)) = (sample().await, sample().await) else { return true };
    check_all_growth(cluster, &earlier, &later).is_err()
}

fn check_all_growth(cluster: &Cluster, earlier: &[Vec<Gauges>], later: &[Vec<Gauges>]) -> Checked {
    let mut members = cluster.usable().into_iter().zip(earlier.iter().zip(later));
    members.try_for_each(|(node, (earlier, later))| check_growth(node.0, earlier, later))
}

fn closed(node: NodeId) -> Violation {
    Violation::new("cluster:no-leak", format!("{node} is not open"))
}

/// Heartbeats go on in idle members, so one of many checks has to succeed.
pub(crate) async fn wait_until(run: &RunContext, check: impl Fn() -> Checked) -> Checked {
    let deadline_ns = run.world.now_ns() + IDLE_TIMEOUT.as_nanos() as u64;
    while let Err(violation) = check() {
        if run.is_broken() {
            return Ok(());
        }
        if run.world.now_ns() >= deadline_ns {
            return Err(violation);
        }
        // Garbage goes with the next checkpoint, which can be half a minute away, and the other checks walk all records.
        run.world.sleep(IDLE_POLL * if violation.checker == "cluster:no-leak" { 1 } else { 9 }).await;
    }
    Ok(())
}

fn check_all_tables(run: &RunContext, cluster: &Cluster) -> Checked {
    cluster.usable().into_iter().try_for_each(|node| {
        let mut gauges = Gauges::default();
        add_tables(&mut gauges, run, cluster, node);
        check_idle(node.0, &gauges)
    })
}

fn check_all_idle(run: &RunContext, cluster: &Cluster) -> Checked {
    cluster.usable().into_iter().try_for_each(|node| {
        let gauges = gauges_with_storage(run, cluster, node)?;
        check_idle(node.0, &gauges).map_err(|mut violation| {
            if violation.message.contains("world.tasks") {
                violation.message +=
                    &format!("; with those of links, they are {:?}", run.world.tasks_by_name(node));
            }
            violation
        })
    })
}

async fn check_idle_period(run: &RunContext, cluster: &Cluster) -> Checked {
    // A power cut may still wait for its disk operation.
    cluster.members.iter().for_each(|node| run.world.disk(*node).cut_after(u64::MAX / 2));
    run.world.sleep(SETTLE_TIME + Duration::from_nanos(run.timing.delay_ns())).await;
    let term = || cluster.leader().map(|leader| run.moment(leader).process.term);
    let first_term = term();
    let sample = async || samples(run, cluster, |node| gauges_with_storage(run, cluster, node)).await;
    let earlier = sample().await?;
    run.world.sleep(IDLE_PERIOD).await;
    wait_until(run, || check_all_idle(run, cluster)).await?;
    let later = sample().await?;
    if let Some((first, last)) = first_term.zip(term())
        && last > first + IDLE_ELECTIONS
    {
        let message = format!("the term of an idle cluster has risen from {first} to {last}");
        return Err(Violation::new("cluster:placement", message));
    }
    if term() != first_term {
        unjudged::note("cluster:no-leak", "gave up because the leader changed in the idle period");
        return Ok(());
    }
    check_all_growth(cluster, &earlier, &later)
}

/// Some samples of every member.
async fn samples(
    run: &RunContext,
    cluster: &Cluster,
    read: impl Fn(NodeId) -> Result<Gauges, Violation>,
) -> Result<Vec<Vec<Gauges>>, Violation> {
    let nodes = cluster.usable();
    let mut samples = vec![Vec::new(); nodes.len()];
    for pause_ms in SAMPLE_PAUSES_MS {
        for (samples, node) in samples.iter_mut().zip(&nodes) {
            samples.push(read(*node)?);
        }
        run.world.sleep(Duration::from_millis(pause_ms)).await;
    }
    Ok(samples)
}

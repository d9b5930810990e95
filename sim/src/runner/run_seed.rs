//! One run, in this process: start of the cluster and its clients, faults, recovery, verdict.

use std::path::PathBuf;
use std::time::Duration;

use etched::mutants::{self, Mutant};
use etched::runtime::{Observation, Runtime};
use etched::types::DAMAGED_RECORD;
use sim_check::{CheckConfig, Checks, EndState, MisconfiguredMember, Violation};
use sim_drills::disaster::{Remains, check_final_backup};
use sim_workloads::causes::Causes;
use sim_workloads::clients::{Clients, start_clients};
use sim_workloads::cluster::{Cluster, ClusterOptions, KEPT, backup, discovery, is_refusal, spelling};
use sim_workloads::counters::{Counter, Counters};
use sim_workloads::faults::{Impairments, Nemesis, UsualLinks, heal, limit_links, prepare_ambushes};
use sim_workloads::history_file::ExportedHistory;
use sim_workloads::names::name_members;
use sim_workloads::resources;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::drill::Drill;
use sim_workloads::scenario::environment::draw_plan;
use sim_workloads::scenario::exemptions::Exemption;
use sim_workloads::scenario::plan::{Plan, Reseed};
use sim_workloads::scenario::timing::timing;
use sim_workloads::scenario::variation::Variation;
use sim_workloads::scenario::{Scenario, routes};
use sim_workloads::timeline::{Event, Timeline};
use sim_world::rng::{Latency, RandomStream};
use sim_world::{
    Activity, Cause, Death, DiskFaults, NodeId, OUT_OF_MEMORY, Seen, SimRuntime, World, WorldConfig, lock,
    set_replay_command, watchdog,
};

use super::availability::{self, AvailabilityReport};
use super::careless;
use super::eras::{self, Era};
use super::executed::Executed;
use super::failure::replay_command;
use super::features::Features;
use super::inspections::{Inspections, check_all_ready};
use super::probe::probe_stop;
use super::recovery::recover;
use super::script::Script;
use super::verdict::{REFUSED_FLAG, Verdict};
use super::{turns, unjudged};

/// Time of good contact after which members must refuse a vote against their leader.
const PRE_VOTE_SETTLE_NS: u64 = 3_000_000_000;
/// The checks that need no event run every 20 ms, but no more often than this, which only a run of hours reaches.
const MAX_POLLS: u64 = 200_000;

/// Options of one run.
#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    pub mutant: Option<Mutant>,
    /// Changes addresses and hash keys, which must not change the run.
    pub disturbance: Option<u64>,
    /// Receives the trace as text.
    pub trace_file: Option<PathBuf>,
    /// Replaces the plan that the seed draws.
    pub plan: Option<Plan>,
    /// Records the run for `cargo sim explain`.
    pub timeline: Timeline,
    /// Receives the clients' requests and watches.
    pub history: Option<ExportedHistory>,
    /// Whether the verdict says what the run reached, for `cargo sim fuzz`.
    pub with_features: bool,
}

/// Runs one seed of a scenario.
pub fn run(name: &str, scenario: &Scenario, seed: u64, options: RunOptions) -> Verdict {
    let mut verdict = run_eras(name, scenario, seed, &options);
    unjudged::add_to(&mut verdict, scenario);
    if options.with_features {
        verdict.executed = Executed::in_this_process();
    }
    verdict
}

fn run_eras(name: &str, scenario: &Scenario, seed: u64, options: &RunOptions) -> Verdict {
    mutants::activate(options.mutant);
    // Clients write small values, which would otherwise never leave memory.
    let inline_bytes = RandomStream::new(seed, "plan.inline", 0, 0, 0).pick(&[1, 1, 8, 64, 512]).copied();
    etched::types::set_inline_bytes(inline_bytes.unwrap_or(1));
    if options.plan.is_none() {
        set_replay_command(replay_command(name, seed, options.mutant));
    }
    let plan = &options.plan.clone().unwrap_or_else(|| draw_plan(scenario, seed));
    mutants::lower_knobs(draw_knobs(scenario, plan, seed));
    if !scenario.mistakes.is_empty() {
        let world = new_world(scenario, seed, options, plan, Era::Whole);
        let verdict = careless::run(&world, plan, &options.timeline, options.with_features);
        return with_hits(Verdict { scenario: name.to_owned(), seed, ..verdict }, options);
    }
    let Some(runbook) = RandomStream::new(seed, "plan.runbook", 0, 0, 0).pick(&scenario.runbooks) else {
        return run_era(name, scenario, seed, options, plan, Era::Whole).0;
    };
    let (mut verdict, remains) = run_era(name, scenario, seed, options, plan, Era::BeforeDisaster);
    let Some(remains) = remains else { return verdict };
    let (world, cluster) = build(scenario, seed, options, plan, Era::Runbook);
    world.set_buggify(false);
    let followed = world.run(remains.follow(*runbook, &cluster));
    cluster.clear();
    verdict.digest = format!("{:032x}", remains.run.world.trace_hash() ^ world.trace_hash());
    verdict.trace_events += world.trace_events();
    verdict.moved_bytes += world.moved_bytes();
    let Ok(Some(handover)) = &followed else {
        verdict.set_violation(followed.err());
        return with_counts(verdict, &remains.run, options);
    };
    // `explain` shows the last era.
    options.timeline.take();
    let (last, _) = run_era(name, scenario, seed, options, plan, Era::AfterDisaster(handover));
    eras::combine(&with_counts(verdict, &remains.run, options), last)
}

/// The time limits under lasting conditions assume the usual batches, and so do most drills. A heavy load needs no help.
fn draw_knobs(scenario: &Scenario, plan: &Plan, seed: u64) -> u64 {
    let mut random = RandomStream::new(seed, "plan.knobs", 0, 0, 0);
    let is_fast = plan.environment == Default::default()
        && plan.routes.is_empty()
        && scenario.sync_ms.is_none_or(|ms| ms < 50);
    let is_light =
        [Variation::LongValues, Variation::BulkWriter].iter().all(|it| !plan.variations.contains(it));
    let is_allowed = scenario.buggify && is_fast && is_light || scenario.drill == Some(Drill::Api);
    if is_allowed && random.below(4) > 0 { random.word() } else { 0 }
}

fn new_world(scenario: &Scenario, seed: u64, options: &RunOptions, plan: &Plan, era: Era<'_>) -> World {
    let config = WorldConfig {
        latency: plan.network.latency(),
        short_reads_ppm: plan.short_reads_ppm,
        buggify: scenario.buggify,
        disk: if scenario.sync_from_ms == 0 { usual_disk(scenario) } else { DiskFaults::default() },
        clock_offset_max_ns: u64::from(scenario.max_uptime_ms) * 1_000_000,
        disturbance: options.disturbance,
        trace_file: options.trace_file.clone(),
        continues_trace: era.number() > 0,
        facts: if matches!(era, Era::Runbook) { Default::default() } else { options.timeline.facts() },
    };
    World::new(era.seed(seed), config)
}

/// A world with the machines of the members.
fn build(
    scenario: &Scenario,
    seed: u64,
    options: &RunOptions,
    plan: &Plan,
    era: Era<'_>,
) -> (World, Cluster) {
    let world = new_world(scenario, seed, options, plan, era);
    etched::types::allocations::set_measured(plan.cluster.memory_bytes.is_some());
    world.force_buggify(&[&scenario.buggify_sites[..], &plan.buggify_sites].concat());
    let sizes = ClusterOptions {
        shape: plan.cluster.clone(),
        snapshot_count: scenario.snapshot_count,
        catchup_entries: scenario.catchup_entries,
        replaces_lost_members: scenario.replaces_lost_members,
        moves_members: plan.variations.contains(&Variation::MovedMembers),
        backup: era.backup(scenario, seed, plan),
        is_encrypted: scenario.encrypted || plan.variations.contains(&Variation::Encrypted),
        has_log_folder: plan.variations.contains(&Variation::LogFolder) && scenario.runbooks.is_empty(),
        has_log_files: plan.variations.contains(&Variation::LogFiles),
    };
    let cluster = Cluster::new(&world, sizes);
    (world, cluster)
}

/// Runs a cluster with its clients and faults. Also returns what a disaster has left of it.
fn run_era(
    name: &str,
    scenario: &Scenario,
    seed: u64,
    options: &RunOptions,
    plan: &Plan,
    era: Era<'_>,
) -> (Verdict, Option<Remains>) {
    let plan = era.plan(scenario, seed, plan);
    let (world, cluster) = build(scenario, seed, options, &plan, era);
    let checks = Checks::new(&check_config(&cluster, scenario, &plan));
    let until_ns = plan.end_ms.unwrap_or(scenario.duration_ms) * 1_000_000;
    let mut context = RunContext::new(&world, &cluster.members, checks, until_ns, options.timeline.clone());
    (context.history, context.clients_hop) =
        (options.history.clone(), plan.variations.contains(&Variation::Hopping));
    context.idle_ms = plan.environment.idle_ms;
    if draw_knobs(scenario, &plan, seed) != 0 {
        context.checks().allow_short_ticks();
    }

    let features = options.with_features.then(|| Features::collect(&world, &cluster.members));
    let (nemesis, script) = (&nemesis(&context, &cluster, scenario, &plan), &Script::of(name));
    let causes = &Causes::watch(nemesis, scenario, era.handover().is_some());
    connect_checks(&context, &cluster, causes.clone());
    let ended = world.run(async move { simulate(nemesis, causes, scenario, &plan, script, era).await });
    cluster.clear();
    let revision = context.checks().revision();
    let member_ids = context.checks().member_ids();
    let verdict = Verdict {
        scenario: name.to_string(),
        seed,
        digest: format!("{:032x}", world.trace_hash()),
        trace_events: world.trace_events(),
        moved_bytes: world.moved_bytes(),
        simulated_ms: world.now_ns() / 1_000_000,
        revision,
        scripted: script.injected(),
        requests: script.requests(),
        struck: lock(&nemesis.struck).clone(),
        features: features.map(|features| features.reached(&world)).unwrap_or_default(),
        histogram: context.histogram(),
        ..Verdict::default()
    };
    let mut verdict = with_counts(verdict, &context, options);
    verdict.availability = AvailabilityReport::new(scenario, context.checks().judged_time());
    let ended = match ended {
        Ok(End::Lost(remains)) => return (verdict, Some(*remains)),
        Ok(End::Recovered(end_states)) => Ok(Some(end_states)),
        Ok(End::WithoutRecovery) => Ok(None),
        Err(violation) => Err(violation),
    };
    verdict.set_violation(first_violation(&context, ended));
    verdict.message = name_members(&verdict.message, member_ids);
    (verdict, None)
}

fn nemesis(run: &RunContext, cluster: &Cluster, scenario: &Scenario, plan: &Plan) -> Nemesis {
    Nemesis {
        run: run.clone(),
        cluster: cluster.clone(),
        usual_links: UsualLinks {
            latency: plan.network.latency(),
            bytes_per_second: plan.bytes_per_second(scenario),
        },
        freeze: plan.environment.freeze,
        impairments: Impairments::new(run),
        wrong_data: Default::default(),
        lookout: Default::default(),
        last_resets: Default::default(),
        struck: Default::default(),
    }
}

fn with_counts(verdict: Verdict, context: &RunContext, options: &RunOptions) -> Verdict {
    with_hits(Verdict { counters: all_counters(context), ..verdict }, options)
}

/// Adds how often the run has reached its mutant and each coverage probe.
fn with_hits(verdict: Verdict, options: &RunOptions) -> Verdict {
    Verdict {
        reached: options.mutant.map_or(0, Mutant::reached),
        marks: mutants::marks::hits().into_iter().map(|(mark, count)| (mark.to_string(), count)).collect(),
        ..verdict
    }
}

fn check_config(cluster: &Cluster, scenario: &Scenario, plan: &Plan) -> CheckConfig {
    let timing = timing(scenario, plan);
    CheckConfig {
        voters: cluster.members.iter().map(|node| node.0).collect(),
        pre_vote_settle_ns: Some(PRE_VOTE_SETTLE_NS.max(3 * timing.election_ns) + timing.delay_ns()),
        // It only doubles the check of the history, and takes exponential time in the writes with unknown outcomes.
        cross_check: !plan.skips_recovery && !plan.variations.contains(&Variation::Impatient),
        kept_revisions: plan.cluster.retention.kept_revisions(),
        max_request_bytes: Some(plan.cluster.max_request_bytes),
        quota_bytes: scenario.quota_bytes.and_then(|quota| u64::try_from(quota).ok()),
        silence: !scenario.is_exempt(Exemption::ResponseTimes),
        buggify: scenario.buggify,
        availability: availability::demand(scenario),
        timing,
        large_values: plan.has_large_values(),
        report_delay_ns: 0,
    }
}

/// Delays of disks without a fault.
fn usual_disk(scenario: &Scenario) -> DiskFaults {
    let usual = DiskFaults::default();
    let sync = scenario.sync_ms.map_or(usual.sync, |ms| Latency::uniform_us(ms * 900, ms * 1100));
    DiskFaults { sync, ..usual }
}

/// Connects the callbacks of the world with the checks.
fn connect_checks(context: &RunContext, cluster: &Cluster, causes: Causes) {
    let (run, members) = (context.clone(), cluster.clone());
    let mut misconfigured = MisconfiguredMember::default();
    context.world.set_observer(Box::new(move |seen| {
        let Seen { node, observation, .. } = seen;
        // The operator's commands and the registry for discovery report, too.
        if !members.members.contains(node) {
            return;
        }
        run.record(|| Event::Observation { node: *node, observation: observation.clone() });
        if members.is_misconfigured(seen.node) {
            return run.judge(misconfigured.on_own_observation(&seen.observation));
        }
        run.judge(misconfigured.on_other_observation(&seen.observation));
        observe(&run, &members, seen);
    }));
    let (run, members) = (context.clone(), cluster.clone());
    context.world.set_death_hook(Box::new(move |death| {
        run.record(|| Event::Death { node: death.node, cause: death.cause.clone() });
        members.forget_intact_log(death.node, None);
        run.checks().on_member_exit(run.world.now_ns(), death.node.0);
        run.judge(check_death(&run.world, death, members.is_held(death.node)));
        run.judge(causes.check_exit(death));
    }));
    let (run, members) = (context.clone(), cluster.clone());
    context.world.set_sync_hook(Box::new(move |event| {
        if members.members.contains(&event.node) && !members.is_misconfigured(event.node) {
            run.checks().on_disk_sync(event.node.0, event.path, event.image);
            run.judge(members.check_synced(event.node, event.path, event.image));
        }
    }));
    let members = cluster.clone();
    context.world.add_activity_hook(Box::new(move |node, activity| match activity {
        Activity::Removed(path) => members.forget_intact_log(node, Some(path)),
        Activity::Renamed(path) if path.contains(KEPT) => members.forget_intact_log(node, Some(path)),
        _ => {}
    }));
}

/// Reports an observation to the checks.
fn observe(run: &RunContext, cluster: &Cluster, seen: &Seen) {
    match seen.observation {
        Observation::Proposed { trace: None, .. }
        | Observation::RoleChanged { .. }
        | Observation::KeepAliveAnswered { .. }
        | Observation::LeaseTicked { .. } => {
            let local_ns = run.world.clock(seen.node).now_ns();
            run.checks().on_local_clock(seen.node.0, local_ns);
        }
        Observation::Recovered { incarnation, .. } => {
            run.checks().on_version(seen.node.0, cluster.has_started_older(seen.node));
            run.judge(check_recovered_files(&run.world, cluster, seen.node));
            cluster.delete_kept_files(seen.node);
            // A member that has lost its data and is refused removes what that start has created.
            let has_lost_data = run.world.atlas().damaged().contains(&seen.node);
            let last = run.checks().disk_log(seen.node.0).and_then(|log| log.last());
            if incarnation == 1 && has_lost_data && last.is_none_or(|last| last.index == 0) {
                let files = run.world.disk(seen.node).durable_files();
                run.checks().on_disk_replaced(seen.node.0, files.into_iter().collect());
            }
        }
        _ => {}
    }
    run.check(|checks| checks.on_observation(seen.time_ns, seen.node.0, &seen.observation));
}

/// How the run of a cluster has ended.
enum End {
    Recovered(Vec<EndState>),
    WithoutRecovery,
    Lost(Box<Remains>),
}

/// The whole run. The error is a violation that no check of an event found.
async fn simulate(
    nemesis: &Nemesis,
    causes: &Causes,
    scenario: &Scenario,
    plan: &Plan,
    script: &Script,
    era: Era<'_>,
) -> Result<End, Violation> {
    let Nemesis { run, cluster, usual_links, .. } = nemesis;
    let world = &run.world;
    let operator = era.handover().map(|handover| handover.install(run, cluster));
    start_members(run, cluster, scenario)?;
    let poll = Duration::from_millis((scenario.duration_ms / MAX_POLLS).max(20));
    let _keep_alive = SimRuntime::spawn("keep alive", cluster.clone().keep_alive(poll));
    set_conditions(nemesis, plan);
    script.start(nemesis, &plan.steps);
    prepare_ambushes(nemesis, &plan.faults);
    let _nemesis = SimRuntime::spawn("nemesis", nemesis.clone().run(plan.faults.clone()));
    for Reseed { at_ms, salt } in plan.reseeds.iter().copied() {
        world.call_at(at_ms * 1_000_000, move |world| world.reseed(salt));
    }
    let mut clients = match scenario.drill.filter(|drill| drill.fits(&plan.cluster)) {
        Some(drill) => sim_drills::drill::start(run, cluster, plan, drill),
        None => start_clients(run, cluster, scenario, plan),
    };
    clients.writers.extend(operator);
    // A stop rightly waits for a failing backup, and `stops_members` times stops without faults.
    let causes_outages = scenario.drill.is_none() && !scenario.stops_members;
    let monitor = backup::monitor(run.clone(), cluster.clone(), causes_outages);
    let _backup = SimRuntime::spawn("backup monitor", monitor);
    let mut slow_from_ns =
        (scenario.sync_from_ms > 0).then(|| world.now_ns() + scenario.sync_from_ms * 1_000_000);
    let mut inspections = Inspections::default();
    while !run.is_over() {
        world.sleep(poll).await;
        if slow_from_ns.take_if(|from_ns| world.now_ns() >= *from_ns).is_some() {
            cluster.members.iter().for_each(|node| world.disk(*node).set_usual(usual_disk(scenario)));
        }
        run.check(|checks| checks.on_time(world.now_ns()));
        resources::check_running(run, cluster);
        check_leader_reports(run, cluster);
        report_outages(run, cluster);
        inspections.poll(run, cluster);
    }
    run.violation().map_or(Ok(()), Err)?;
    if matches!(era, Era::BeforeDisaster) {
        return Ok(End::Lost(Box::new(Remains::of(run, cluster))));
    }
    if plan.skips_recovery {
        return Ok(End::WithoutRecovery);
    }
    // Links that stay slow are reported as faults after this.
    run.checks().on_heal(world.now_ns());
    heal(run, cluster, *usual_links);
    check_recovery(nemesis, causes, scenario, plan, &clients, era).await
}

/// Waits for the cluster to recover, and runs the final checks.
async fn check_recovery(
    Nemesis { run, cluster, .. }: &Nemesis,
    causes: &Causes,
    scenario: &Scenario,
    plan: &Plan,
    clients: &Clients,
    era: Era<'_>,
) -> Result<End, Violation> {
    let end_states = recover(run, cluster, scenario, plan, clients).await?;
    Inspections::default().poll(run, cluster);
    causes.check_end().await?;
    resources::check_recovered(run, cluster, clients.frozen).await?;
    era.handover().map_or(Ok(()), |handover| handover.check_end(run, cluster))?;
    check_final_backup(run, cluster, causes.has_diverged()).await?;
    check_all_ready(cluster)?;
    cluster
        .check_logs(!scenario.stops_members || run.world.times_fired("full disk inside a checkpoint") > 0)?;
    resources::trace_metrics(run, cluster);
    probe_stop(run, cluster).await?;
    Ok(End::Recovered(end_states))
}

fn set_conditions(Nemesis { run, usual_links, .. }: &Nemesis, plan: &Plan) {
    limit_links(run, *usual_links);
    routes::schedule(&run.world, &run.members, &plan.routes);
    plan.environment.schedule(&run.world, &run.members, run.until_ns);
}

/// Tells the checks whether each open member reports a leader.
fn check_leader_reports(run: &RunContext, cluster: &Cluster) {
    for node in &cluster.members {
        let Some(open) = cluster.node(*node) else { continue };
        let has_leader = run.world.look(*node, || open.has_leader());
        let timeout_ns = open.inspect_election_timeout().as_nanos() as u64;
        run.check(|checks| checks.on_leader_report(run.world.now_ns(), node.0, has_leader, timeout_ns));
    }
}

/// Tells the checks which members are paused, so that they know who lacks a quorum.
fn report_outages(run: &RunContext, cluster: &Cluster) {
    for node in &cluster.members {
        let local_ns = run.world.clock(*node).now_ns();
        run.checks().on_quorum_sample(node.0, local_ns, |other| run.world.is_paused(NodeId(other)));
    }
}

/// Schedules the first start of every member, unless they would refuse the scenario's flags.
fn start_members(run: &RunContext, cluster: &Cluster, scenario: &Scenario) -> Result<(), Violation> {
    let world = &run.world;
    if scenario.discovery {
        discovery::set_up(cluster);
    }
    let first = cluster.members[0];
    if let Some(refusal) = spelling::refusal_of(&cluster.host(first), &cluster.flags(first), &scenario.flags)
    {
        return Err(Violation::new(REFUSED_FLAG, format!("has a mistake: {refusal}")));
    }
    run.judge(spelling::check(&cluster.host(first), &cluster.flags(first), &mut world.stream("mistakes", 0)));
    let mut random = world.stream("boot", 0);
    if scenario.misconfigured_member && random.coin() {
        let node = NodeId(1 + random.below(cluster.members.len() as u64) as u32);
        cluster.misconfigure(node);
        run.checks().on_node_health(0, node.0, false);
        let (run, cluster) = (run.clone(), cluster.clone());
        world.call_at((3000 + random.below(3000)) * 1_000_000, move |world| {
            cluster.repair_config(node);
            run.checks().on_node_health(world.now_ns(), node.0, true);
        });
    }
    for node in &cluster.members {
        cluster.start_at(*node, random.below(scenario.stagger_ms + 1) * 1_000_000);
        if scenario.bootstrap_deaths {
            world.disk(*node).cut_after(random.below(100));
        }
    }
    Ok(())
}

/// A recovered member must not depend on bytes or file names that a power cut may still take. Spare segments
/// and unfinished files may be lost. An unfinished or converted checkpoint would only take space.
fn check_recovered_files(world: &World, cluster: &Cluster, node: NodeId) -> Result<(), Violation> {
    if let Some(path) = world
        .disk(node)
        .files()
        .iter()
        .find(|path| path.ends_with("/manifest.tmp") || path.ends_with(".redb"))
    {
        return Err(Violation::new("raft:crash-recovery", format!("{node} recovered, but has left {path}")));
    }
    // An operator may have left the original of a log that it has copied to another `--wal-dir`.
    let log_folder = cluster.flag(node, "wal-dir");
    let is_left = |file: &str| {
        let folder = file.split('/').next().filter(|folder| folder.starts_with("log"));
        folder.zip(log_folder.as_ref()).is_some_and(|(folder, used)| !used.split('/').any(|it| it == folder))
    };
    let is_needed = |file: &String| {
        file.ends_with("/identity") || file.ends_with(".log") && !is_left(file) || file.ends_with("/manifest")
    };
    // A replaced member's files are kept as they are, with any damage that a fault has done.
    let mut kept_damaged = world.disk(node).with_hidden_rot();
    kept_damaged.retain(|file| file.contains("/replaced-by-"));
    let mut at_risk = world.disk(node).at_risk();
    at_risk.retain(|file| is_needed(file) && !kept_damaged.contains(file));
    if at_risk.is_empty() {
        return Ok(());
    }
    let files = at_risk.join(", ");
    Err(Violation::new(
        "raft:crash-recovery",
        format!("{node} recovered, but a power cut may still take {files}"),
    ))
}

/// A member must not panic, and must not refuse data that no fault has damaged. An operator who holds a member judges
/// its refusals.
fn check_death(world: &World, death: &Death, is_held: bool) -> Result<(), Violation> {
    let is_damaged = world.atlas().damaged().contains(&death.node);
    match &death.cause {
        // The member has found a bit that a fault has changed.
        Cause::Panicked(text) if is_damaged && text.starts_with(DAMAGED_RECORD) => Ok(()),
        Cause::Panicked(text) => {
            let name = world.name(death.node);
            Err(Violation::new("cluster:no-panic", format!("{name} panicked: {text}")))
        }
        // The member has caught a panic, to name the entry or the job, and has stopped.
        Cause::Crashed(reason) if reason.contains(" panicked") && !is_damaged => {
            Err(Violation::new("cluster:no-panic", format!("{} has stopped: {reason}", death.node)))
        }
        Cause::Crashed(reason) if reason.starts_with(OUT_OF_MEMORY) => {
            Err(Violation::new("cluster:memory-limit", format!("{} was {reason}", death.node)))
        }
        Cause::Crashed(reason) if is_refusal(&death.cause) && !is_damaged && !is_held => {
            Err(Violation::new("raft:crash-recovery", format!("{}: {reason}", death.node)))
        }
        _ => Ok(()),
    }
}

/// The first violation: of an event, of the recovery, or of the final checks.
fn first_violation(run: &RunContext, ended: Result<Option<Vec<EndState>>, Violation>) -> Option<Violation> {
    if let Some(violation) = turns::violation(&run.world).or_else(|| run.violation()) {
        return Some(violation);
    }
    watchdog::suspend();
    let checks = std::mem::replace(&mut *run.checks(), Checks::new(&CheckConfig::default()));
    match ended {
        Ok(end_states) => checks.finish(&end_states?).into_iter().next(),
        Err(violation) => Some(violation),
    }
}

/// The counters of the clients and those of the checks.
fn all_counters(run: &RunContext) -> Counters {
    let mut counters = run.counters();
    let mut checks = run.checks();
    let auth = checks.permissions().counts();
    let [elections_won, leaders_observed] = checks.elections().counts();
    let leases = checks.leases().counts();
    counters.add_all(&Counters::from_iter([
        (Counter::LeasesGranted, leases.granted),
        (Counter::LeasesRenewed, leases.kept_alive),
        (Counter::LeasesRevoked, leases.revoked),
        (Counter::LeasesExpired, leases.expired),
        (Counter::LocksTaken, checks.locks().acquired()),
        (Counter::ElectionsWon, elections_won),
        (Counter::LeadersObserved, leaders_observed),
        (Counter::AuthChanges, auth.changes),
        (Counter::RequestsRefused, auth.denied_requests),
        (Counter::WatchesRefused, auth.refused_watches),
        (Counter::AuthorizedWrites, auth.permitted_writes),
    ]));
    counters
}

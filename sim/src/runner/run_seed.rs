//! One run, in this process: start of the cluster and its clients, faults, recovery, verdict.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use etched::mutants::{self, Mutant};
use etched::runtime::Runtime;
use sim_check::{CheckConfig, Checks, EndState, Violation};
use sim_drills::disaster::{Remains, check_final_backup};
use sim_workloads::causes::Causes;
use sim_workloads::clients::{Clients, Errands, start_clients};
use sim_workloads::cluster::{Cluster, ClusterOptions, backup, discovery, spelling};
use sim_workloads::counters::{Counter, Counters};
use sim_workloads::faults::{Impairments, Nemesis, UsualLinks, heal, limit_links, prepare_ambushes};
use sim_workloads::history_file::ExportedHistory;
use sim_workloads::names::name_members;
use sim_workloads::run_context::RunContext;
use sim_workloads::scenario::drill::Drill;
use sim_workloads::scenario::environment::draw_plan;
use sim_workloads::scenario::exemptions::Exemption;
use sim_workloads::scenario::plan::Plan;
use sim_workloads::scenario::timing::timing;
use sim_workloads::scenario::variation::Variation;
use sim_workloads::scenario::{Scenario, routes};
use sim_workloads::timeline::Timeline;
use sim_workloads::{reports, resources};
use sim_world::rng::{Latency, RandomStream};
use sim_world::{
    DiskFaults, NodeId, SimRuntime, World, WorldConfig, coverage, lock, set_replay_command, watchdog,
};

use super::availability::{self, AvailabilityReport};
use super::careless;
use super::eras::{self, Era};
use super::executed::Executed;
use super::failure::replay_command;
use super::features::Features;
use super::futures::Futures;
use super::inspections::{Inspections, check_all_ready, check_states};
use super::probe::probe_stop;
use super::recovery::recover;
use super::script::Script;
use super::verdict::{REFUSED_FLAG, Verdict};
use super::wiring::connect_checks;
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
    /// The process forks for each of them.
    pub(crate) futures: Option<Arc<Futures>>,
    /// Whether other threads may run the product's code, whose steps would then count as this run's.
    pub shares_process: bool,
}

/// Runs one seed of a scenario.
pub fn run(name: &str, scenario: &Scenario, seed: u64, options: RunOptions) -> Verdict {
    let mut verdict = run_eras(name, scenario, seed, &options);
    unjudged::add_to(&mut verdict, scenario);
    if options.with_features {
        (verdict.executed, verdict.work) = (Executed::in_this_process(), coverage::work());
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
    let errands = &Errands::new(&context, &cluster, plan.workload.compact > 0);
    let (nemesis, script) = (&nemesis(&context, &cluster, scenario, &plan, errands), &Script::of(name));
    let causes = &Causes::watch(nemesis, scenario, &plan, era.handover().is_some());
    connect_checks(&context, &cluster, causes.clone());
    let (plan, features, futures) = (&plan, features.as_ref(), options.futures.clone());
    let simulation = Simulation { nemesis, errands, causes, scenario, plan, script, era, features, futures };
    let ended = world.run(simulation.run());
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
        moments: features.map(Features::moments).unwrap_or_default(),
        histogram: context.histogram(),
        ..Verdict::default()
    };
    let mut verdict = with_counts(verdict, &context, options);
    verdict.availability = AvailabilityReport::new(scenario, context.checks().judged_time());
    let ended = match ended {
        Ok(End::Lost(remains)) => return (verdict, Some(*remains)),
        Ok(End::Recovered(end_states)) => Ok(end_states),
        Err(violation) => Err(violation),
    };
    let overlong_turn = turns::violation(&world).filter(|_| !options.shares_process);
    verdict.set_violation(overlong_turn.or_else(|| first_violation(&context, ended)));
    verdict.message = name_members(&verdict.message, member_ids);
    (verdict, None)
}

fn nemesis(
    run: &RunContext,
    cluster: &Cluster,
    scenario: &Scenario,
    plan: &Plan,
    errands: &Errands,
) -> Nemesis {
    let errands = errands.clone();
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
        start_errand: Arc::new(move |member, operation, patience| errands.start(member, operation, patience)),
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
        cross_check: true,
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

/// How the run of a cluster has ended.
enum End {
    Recovered(Vec<EndState>),
    Lost(Box<Remains>),
}

/// The parts of one cluster's run.
struct Simulation<'a> {
    nemesis: &'a Nemesis,
    errands: &'a Errands,
    causes: &'a Causes,
    scenario: &'a Scenario,
    plan: &'a Plan,
    script: &'a Script,
    era: Era<'a>,
    features: Option<&'a Features>,
    futures: Option<Arc<Futures>>,
}

impl Simulation<'_> {
    /// The whole run. The error is a violation that no check of an event found.
    async fn run(self) -> Result<End, Violation> {
        let Simulation { nemesis, scenario, plan, era, .. } = self;
        let Nemesis { run, cluster, usual_links, .. } = nemesis;
        let operator = era.handover().map(|handover| handover.install(run, cluster));
        start_members(run, cluster, scenario)?;
        let poll = Duration::from_millis((scenario.duration_ms / MAX_POLLS).max(20));
        let _keep_alive = SimRuntime::spawn("keep alive", cluster.clone().keep_alive(poll));
        set_conditions(nemesis, plan);
        self.script.start(nemesis, &plan.steps);
        prepare_ambushes(nemesis, &plan.faults, &plan.reseeds);
        let (futures, world) = (self.futures.clone(), run.world.clone());
        let branch = move || futures.as_ref().map(|futures| futures.fork(&world));
        let faults = nemesis.clone().run(plan.faults.clone(), plan.reseeds.clone(), branch);
        let _nemesis = SimRuntime::spawn("nemesis", faults);
        let mut clients = match scenario.drill.filter(|drill| drill.fits(&plan.cluster)) {
            Some(drill) => sim_drills::drill::start(run, cluster, plan, drill),
            None => start_clients(run, cluster, scenario, plan),
        };
        clients.writers.extend(operator);
        // A stop rightly waits for a failing backup, and `stops_members` times stops without faults.
        let causes_outages = scenario.drill.is_none() && !scenario.stops_members;
        let monitor = backup::monitor(run.clone(), cluster.clone(), causes_outages);
        let _backup = SimRuntime::spawn("backup monitor", monitor);
        self.check_during_faults(poll).await?;
        if !self.causes.has_diverged() {
            check_states(run, cluster);
        }
        if matches!(era, Era::BeforeDisaster) {
            return Ok(End::Lost(Box::new(Remains::of(run, cluster))));
        }
        self.futures.iter().for_each(|futures| futures.end_if_uneventful(&run.world));
        // Links that stay slow are reported as faults after this.
        run.checks().on_heal(run.world.now_ns());
        heal(run, cluster, *usual_links);
        clients.writers.extend(self.errands.machines());
        self.check_recovery(&clients).await
    }

    /// Runs the checks that need no event, until the clients and the faults stop.
    async fn check_during_faults(&self, poll: Duration) -> Result<(), Violation> {
        let (Nemesis { run, cluster, .. }, scenario) = (self.nemesis, self.scenario);
        let world = &run.world;
        let mut slow_from_ns =
            (scenario.sync_from_ms > 0).then(|| world.now_ns() + scenario.sync_from_ms * 1_000_000);
        let mut inspections = Inspections::default();
        // The faults of drills and scripts cannot be changed.
        let features = self.features.filter(|_| scenario.drill.is_none() && self.plan.steps.is_empty());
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
            features.iter().for_each(|features| features.look(world));
        }
        run.violation().map_or(Ok(()), Err)
    }

    /// Waits for the cluster to recover, and runs the final checks.
    async fn check_recovery(&self, clients: &Clients) -> Result<End, Violation> {
        let (Nemesis { run, cluster, .. }, causes) = (self.nemesis, self.causes);
        let end_states = recover(run, cluster, self.scenario, self.plan, clients).await?;
        Inspections::default().poll(run, cluster);
        causes.check_end().await?;
        resources::check_recovered(run, cluster, self.plan, clients.frozen).await?;
        self.era.handover().map_or(Ok(()), |handover| handover.check_end(run, cluster))?;
        check_final_backup(run, cluster, causes.has_diverged()).await?;
        check_all_ready(cluster)?;
        reports::check_metrics(run, cluster).await?;
        cluster.check_logs(|line| causes.explains(line))?;
        probe_stop(run, cluster).await?;
        Ok(End::Recovered(end_states))
    }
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

/// The first violation: of an event, of the recovery, or of the final checks.
fn first_violation(run: &RunContext, ended: Result<Vec<EndState>, Violation>) -> Option<Violation> {
    if let Some(violation) = run.violation() {
        return Some(violation);
    }
    watchdog::suspend();
    let checks = std::mem::replace(&mut *run.checks(), Checks::new(&CheckConfig::default()));
    match ended {
        Ok(end_states) => checks.finish(&end_states).into_iter().next(),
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

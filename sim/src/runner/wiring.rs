//! Passes what the members do in a world on to the checks, and judges their starts and deaths.

use etched::runtime::Observation;
use etched::types::DAMAGED_RECORD;
use sim_check::{MisconfiguredMember, Violation};
use sim_workloads::causes::Causes;
use sim_workloads::cluster::{Cluster, KEPT, is_refusal};
use sim_workloads::run_context::RunContext;
use sim_workloads::timeline::Event;
use sim_world::{Activity, Cause, Death, NodeId, OUT_OF_MEMORY, Seen, World};

/// Connects the callbacks of the world with the checks.
pub fn connect_checks(context: &RunContext, cluster: &Cluster, causes: Causes) {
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
    let (run, members) = (context.clone(), cluster.clone());
    context.world.add_activity_hook(Box::new(move |node, activity| match activity {
        Activity::Removed(path) => members.forget_intact_log(node, Some(path)),
        Activity::Renamed(path) if path.contains(KEPT) => members.forget_intact_log(node, Some(path)),
        Activity::Renamed(path) if members.members.contains(&node) => {
            run.judge(super::renames::check(&run.world, node, path));
        }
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

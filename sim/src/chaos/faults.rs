//! The faults of a plan, as far as they can happen to processes of this machine.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::{Value, json};
use sim_workloads::faults::{Fault, FaultKind, Lasts, TimedFault};
use sim_workloads::history_file::Entry;

use super::context::ChaosRun;

/// Longest wait for a member that was stopped gracefully, or for its start.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

/// The kinds of faults that can happen to real processes.
pub const KINDS: [FaultKind; 18] = {
    use FaultKind::*;
    [
        Partition,
        Isolate,
        OneWay,
        SlowLink,
        NarrowLink,
        Reset,
        ResetAll,
        Lag,
        Kill,
        KillLeader,
        KillFollowers,
        PowerCut,
        PowerCutAll,
        Pause,
        PauseAll,
        Stop,
        RollingRestart,
        Wipe,
    ]
};

fn parameters_of(fault: &Fault) -> Value {
    json!(fault)[fault.kind().to_string()].take()
}

/// Whether a fault can happen to real processes, and has an effect among so many members.
pub fn is_possible(fault: &Fault, members: u32) -> bool {
    use FaultKind::*;
    let kind = fault.kind();
    let parameters = parameters_of(fault);
    let is_loop =
        |(from, to): (&str, &str)| !parameters[from].is_null() && parameters[from] == parameters[to];
    let needs_peers = matches!(kind, Partition | Isolate | ResetAll | Lag | KillFollowers);
    if [("from", "to"), ("a", "b")].into_iter().any(is_loop) || needs_peers && members == 1 {
        return false;
    }
    KINDS.contains(&kind)
}

/// Injects all faults of a plan, which are in order of time.
pub async fn inject_all(run: ChaosRun, faults: Vec<TimedFault>) {
    let began = OsRuntime::now();
    for TimedFault { at_ms, for_ms, fault } in faults {
        OsRuntime::sleep_until(began + Duration::from_millis(at_ms)).await;
        let run = run.clone();
        OsRuntime::spawn_detached("fault", async move {
            let leader = if needs_leader(&fault) { run.leader().await } else { None };
            // Unlike a step, a random fault may have no effect.
            let _ = begin(&run, &fault, for_ms, leader);
        });
    }
}

/// Member 0 stands for the leader at the time of the fault.
fn needs_leader(fault: &Fault) -> bool {
    matches!(fault.kind(), FaultKind::KillLeader | FaultKind::KillFollowers)
        || parameters_of(fault)["member"] == 0
}

/// Begins a fault before it returns. The error says why the fault would have no effect.
pub fn begin(run: &ChaosRun, fault: &Fault, for_ms: u64, leader: Option<u32>) -> Result<(), &'static str> {
    let (kind, parameters) = (fault.kind(), parameters_of(fault));
    let member = match needs_leader(fault) {
        true => leader.ok_or("no member leads; add on = \"leader\" to wait for one")?,
        false => parameters["member"].as_u64().unwrap_or(0) as u32,
    };
    if run.is_over() {
        return Err("the faults have ended");
    } else if !is_possible(fault, *run.processes.numbers().end()) {
        return Err("the fault needs more members");
    } else if kind == FaultKind::Wipe && !run.may_lose(member) {
        return Err("chaos wipes only one member, of three or more");
    }
    let for_ms = if kind.lasts() == Lasts::Instant { 0 } else { for_ms };
    run.record(Entry::Fault { fault: json!(fault), for_ms });
    let run = run.clone();
    let mut task = Box::pin(async move {
        if let Err(error) = inject(&run, kind, member, &parameters, Duration::from_millis(for_ms)).await {
            run.fail(error);
        }
    });
    if (&mut task).now_or_never().is_none() {
        OsRuntime::spawn_detached("fault", task);
    }
    Ok(())
}

/// Injects one fault and ends it after its duration.
async fn inject(
    run: &ChaosRun,
    kind: FaultKind,
    member: u32,
    parameters: &Value,
    duration: Duration,
) -> Result<(), String> {
    let number = |name: &str| parameters.get(name).and_then(Value::as_u64).unwrap_or(0);
    let all: Vec<u32> = run.processes.numbers().collect();
    let others: Vec<u32> = run.processes.numbers().filter(|other| *other != member).collect();
    match kind {
        FaultKind::Partition => {
            let (inside, outside) = all.iter().partition(|member| number("group") >> (**member - 1) & 1 == 1);
            separate(run, inside, outside, duration).await;
        }
        FaultKind::Isolate => separate(run, vec![member], others, duration).await,
        FaultKind::OneWay | FaultKind::SlowLink | FaultKind::NarrowLink => {
            let link = (number("from") as u32, number("to") as u32);
            impair(run, kind, link, number("bytes_per_second"), duration).await;
        }
        FaultKind::Lag => {
            let delay = Duration::from_millis(number("delay_ms"));
            others.iter().for_each(|from| run.links.change(*from, member, |link| link.distance += delay));
            OsRuntime::sleep(duration).await;
            for from in others {
                run.links.change(from, member, |link| link.distance = link.distance.saturating_sub(delay));
            }
        }
        FaultKind::Reset => reset(run, number("a") as u32, number("b") as u32),
        FaultKind::ResetAll => others.into_iter().for_each(|other| reset(run, member, other)),
        FaultKind::PowerCutAll => kill(run, all, duration).await,
        FaultKind::Kill | FaultKind::KillLeader | FaultKind::PowerCut => {
            kill(run, vec![member], duration).await
        }
        FaultKind::KillFollowers => kill(run, others, duration).await,
        FaultKind::PauseAll => drop(join_all(all.into_iter().map(|it| pause(run, it, duration))).await),
        FaultKind::Pause => pause(run, member, duration).await,
        FaultKind::Stop => restart(run, vec![member], duration).await?,
        FaultKind::RollingRestart => restart(run, all, duration).await?,
        FaultKind::Wipe => {
            run.kill(member);
            run.processes.wipe(member)?;
            OsRuntime::sleep(duration).await;
            run.processes.release(member);
        }
        _ => unreachable!("{kind} is not in KINDS"),
    }
    Ok(())
}

fn reset(run: &ChaosRun, a: u32, b: u32) {
    [(a, b), (b, a)].into_iter().for_each(|(from, to)| run.links.change(from, to, |link| link.resets += 1));
}

/// Cuts all links between two groups of members.
async fn separate(run: &ChaosRun, a: Vec<u32>, b: Vec<u32>, duration: Duration) {
    let pairs: Vec<(u32, u32)> = a.iter().flat_map(|a| b.iter().flat_map(|b| [(*a, *b), (*b, *a)])).collect();
    pairs.iter().for_each(|(from, to)| run.links.change(*from, *to, |link| link.cuts += 1));
    OsRuntime::sleep(duration).await;
    pairs
        .iter()
        .for_each(|(from, to)| run.links.change(*from, *to, |link| link.cuts = link.cuts.saturating_sub(1)));
}

/// Cuts, slows or limits the link from one member to another.
async fn impair(run: &ChaosRun, kind: FaultKind, (from, to): (u32, u32), rate: u64, duration: Duration) {
    run.links.change(from, to, |link| match kind {
        FaultKind::OneWay => link.cuts += 1,
        FaultKind::SlowLink => link.slow += 1,
        _ => link.bytes_per_second = Some(rate),
    });
    OsRuntime::sleep(duration).await;
    run.links.change(from, to, |link| match kind {
        FaultKind::OneWay => link.cuts = link.cuts.saturating_sub(1),
        FaultKind::SlowLink => link.slow = link.slow.saturating_sub(1),
        _ => link.bytes_per_second = None,
    });
}

/// Kills members, and lets them start again after `duration`.
async fn kill(run: &ChaosRun, members: Vec<u32>, duration: Duration) {
    members.iter().for_each(|member| run.kill(*member));
    OsRuntime::sleep(duration).await;
    members.iter().for_each(|member| run.processes.release(*member));
}

async fn pause(run: &ChaosRun, member: u32, duration: Duration) {
    run.processes.pause(member);
    OsRuntime::sleep(duration).await;
    run.processes.resume(member);
}

/// Stops members gracefully, one after the other. Each starts again after `duration`, and before the next one stops.
async fn restart(run: &ChaosRun, members: Vec<u32>, duration: Duration) -> Result<(), String> {
    for member in members {
        if run.is_over() {
            return Ok(());
        }
        run.processes.stop(member);
        let (start, deadline) = (OsRuntime::now() + duration, OsRuntime::now() + STOP_TIMEOUT);
        while !run.processes.has_ended(member)? && OsRuntime::now() < deadline {
            OsRuntime::sleep(POLL).await;
        }
        OsRuntime::sleep_until(start).await;
        run.processes.release(member);
        while run.connect(member).await.is_none() && OsRuntime::now() < deadline && !run.is_over() {
            OsRuntime::sleep(POLL).await;
        }
    }
    Ok(())
}

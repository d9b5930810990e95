//! The faults of a plan, as far as they can happen to processes of this machine.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use futures_util::future::join_all;
use serde_json::Value;
use sim_workloads::faults::{Fault, FaultKind, Lasts, TimedFault};
use sim_workloads::history_file::Entry;

use super::context::ChaosRun;

/// Longest wait for a member that was stopped gracefully, or for its start.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

/// Whether a fault can happen to real processes, and has an effect among so many members.
pub fn is_possible(fault: &Fault, members: u32) -> bool {
    use FaultKind::*;
    let kind = fault.kind();
    let parameters = &serde_json::json!(fault)[kind.to_string()];
    let is_loop =
        |(from, to): (&str, &str)| !parameters[from].is_null() && parameters[from] == parameters[to];
    let needs_peers = matches!(kind, Partition | Isolate | ResetAll | Lag);
    if [("from", "to"), ("a", "b")].into_iter().any(is_loop) || needs_peers && members == 1 {
        return false;
    }
    matches!(
        kind,
        Partition
            | Isolate
            | OneWay
            | SlowLink
            | NarrowLink
            | Reset
            | ResetAll
            | Lag
            | Kill
            | KillLeader
            | KillFollowers
            | PowerCut
            | PowerCutAll
            | Pause
            | PauseAll
            | Stop
            | RollingRestart
            | Wipe
    )
}

/// Injects all faults of a plan, which are in order of time.
pub async fn inject_all(run: ChaosRun, faults: Vec<TimedFault>) {
    let began = OsRuntime::now();
    for TimedFault { at_ms, for_ms, fault } in faults {
        OsRuntime::sleep_until(began + Duration::from_millis(at_ms)).await;
        if run.is_over() {
            return;
        }
        let kind = fault.kind();
        let fault = serde_json::to_value(&fault).unwrap_or_default();
        run.record(Entry::Fault {
            fault: fault.clone(),
            for_ms: if kind.lasts() == Lasts::Instant { 0 } else { for_ms },
        });
        let parameters =
            fault.as_object().and_then(|fault| fault.values().next().cloned()).unwrap_or_default();
        let run = run.clone();
        let duration = Duration::from_millis(for_ms);
        OsRuntime::spawn_detached("fault", async move {
            if let Err(error) = inject(&run, kind, &parameters, duration).await {
                run.fail(error);
            }
        });
    }
}

/// Injects one fault and ends it after its duration.
async fn inject(
    run: &ChaosRun,
    kind: FaultKind,
    parameters: &Value,
    duration: Duration,
) -> Result<(), String> {
    let number = |name: &str| parameters.get(name).and_then(Value::as_u64).unwrap_or(0);
    let member = match number("member") as u32 {
        // 0 stands for the leader at this time.
        0 if kind != FaultKind::Partition => run.leader().await,
        member => Some(member),
    };
    let all: Vec<u32> = run.processes.numbers().collect();
    match kind {
        FaultKind::Partition => {
            let (inside, outside) = all.iter().partition(|member| number("group") >> (**member - 1) & 1 == 1);
            separate(run, inside, outside, duration).await;
        }
        FaultKind::Isolate => {
            let Some(member) = member else { return Ok(()) };
            let others = all.into_iter().filter(|other| *other != member).collect();
            separate(run, vec![member], others, duration).await;
        }
        FaultKind::OneWay | FaultKind::SlowLink | FaultKind::NarrowLink => {
            let link = (number("from") as u32, number("to") as u32);
            impair(run, kind, link, number("bytes_per_second"), duration).await;
        }
        FaultKind::Lag => {
            let links = member.iter().flat_map(|to| all.iter().map(move |from| (*from, *to)));
            join_all(links.map(|link| impair(run, FaultKind::SlowLink, link, 0, duration))).await;
        }
        FaultKind::Reset => reset(run, number("a") as u32, number("b") as u32),
        FaultKind::ResetAll => {
            member.into_iter().for_each(|member| all.iter().for_each(|other| reset(run, member, *other)))
        }
        FaultKind::PowerCutAll => kill(run, all, duration).await,
        FaultKind::Kill | FaultKind::KillLeader | FaultKind::PowerCut => {
            kill(run, member.into_iter().collect(), duration).await;
        }
        FaultKind::KillFollowers => {
            let followers = all.into_iter().filter(|other| member.is_some_and(|leader| *other != leader));
            kill(run, followers.collect(), duration).await;
        }
        FaultKind::PauseAll => drop(join_all(all.into_iter().map(|it| pause(run, Some(it), duration))).await),
        FaultKind::Pause => pause(run, member, duration).await,
        FaultKind::Stop => restart(run, member.into_iter().collect()).await?,
        FaultKind::RollingRestart => restart(run, all).await?,
        FaultKind::Wipe => {
            let Some(member) = member.filter(|member| run.may_lose(*member)) else { return Ok(()) };
            run.kill(member);
            run.processes.wipe(member)?;
            OsRuntime::sleep(duration).await;
            run.processes.release(member);
        }
        _ => {}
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

async fn pause(run: &ChaosRun, member: Option<u32>, duration: Duration) {
    let Some(member) = member else { return };
    run.processes.pause(member);
    OsRuntime::sleep(duration).await;
    run.processes.resume(member);
}

/// Stops members gracefully, one after the other. Each starts again before the next one stops.
async fn restart(run: &ChaosRun, members: Vec<u32>) -> Result<(), String> {
    for member in members {
        if run.is_over() {
            return Ok(());
        }
        run.processes.stop(member);
        let deadline = OsRuntime::now() + STOP_TIMEOUT;
        while !run.processes.has_ended(member)? && OsRuntime::now() < deadline {
            OsRuntime::sleep(POLL).await;
        }
        run.processes.release(member);
        while run.connect(member).await.is_none() && OsRuntime::now() < deadline && !run.is_over() {
            OsRuntime::sleep(POLL).await;
        }
    }
    Ok(())
}

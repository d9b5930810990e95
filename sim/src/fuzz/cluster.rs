//! A run of a small cluster in the simulator, with all of its checks. The input is the plan.
//!
//! The same input is the same run.

use sim_workloads::faults::{Draw, Fault, FaultKind, TimedFault};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::exemptions::Exemption;
use sim_workloads::scenario::plan::{LeaseFate, Plan, Workload};
use sim_world::isolated;
use sim_world::rng::RandomStream;

use crate::runner::run_seed::{self, RunOptions};

use super::Input;

const MEMBERS: u32 = 3;
const MAX_FAULTS: usize = 24;
const EXEMPTIONS: [Exemption; 2] = [Exemption::Availability, Exemption::ResponseTimes];

/// One input: sizes and weights, then faults in order of time.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let (scenario, seed, plan) = decode(&mut input);
    let options = RunOptions { plan: Some(plan.clone()), shares_process: true, ..RunOptions::default() };
    let verdict = isolated(move || run_seed::run("fuzz", &scenario, seed, options));
    assert!(verdict.is_good(), "{}: {} (seed {seed}, {plan:?})", verdict.checker, verdict.message);
}

fn decode(input: &mut Input<'_>) -> (Scenario, u64, Plan) {
    let seed = u64::from(input.byte());
    let switches = input.byte();
    // Five fates of leases, retries, elections, hasty watchers.
    let coordination = input.byte();
    let bit = |at: u32| u32::from(coordination >> at & 1);
    use LeaseFate::{Expire, KeepAlive, KeepAliveLate, Lock, Revoke};
    let fates = [KeepAlive, Expire, KeepAliveLate, Revoke, Lock].into_iter().zip(0..);
    let leases = fates.filter(|(_, at)| bit(*at) == 1).map(|(fate, _)| (fate, 1)).collect();
    let scenario = Scenario {
        flags: Default::default(),
        discovery: false,
        locks_without_lease: false,
        encrypted: false,
        about: "a run of the fuzzer".to_string(),
        members: Some(MEMBERS),
        clients: 3,
        watchers: u32::from(switches & 1),
        hasty_watchers: bit(7) == 1,
        lease_holders: 2,
        retrying_writers: 1,
        space_fillers: 0,
        quota_bytes: None,
        election_observers: 1,
        backup_clients: 0,
        auth_users: 0,
        auth_stays_disabled: false,
        rate: 20,
        duration_ms: 3000 + u64::from(switches >> 6) * 500,
        liveness_ms: 40_000,
        swarm: false,
        varied: false,
        buggify: switches & 2 != 0,
        snapshot_count: if switches & 4 != 0 { 10 } else { 1000 },
        catchup_entries: if switches & 8 != 0 { 2 } else { 100 },
        sync_ms: None,
        sync_from_ms: 0,
        link_bytes_per_second: None,
        round_trip_ms: None,
        expected_failure: None,
        stagger_ms: if switches & 16 != 0 { 500 } else { 0 },
        replaces_lost_members: false,
        replaces_members: false,
        reconfigures: false,
        downgrades: false,
        exemptions: EXEMPTIONS.map(|it| (it, "an input may have any faults".to_owned())).into(),
        continuous_backup: false,
        runbooks: Vec::new(),
        max_unknown_percent: 100,
        misconfigured_member: false,
        bootstrap_deaths: switches & 32 != 0,
        ..Scenario::default()
    };
    let mut weight = |weight: u32| weight * input.below(4) as u32;
    let workload =
        Workload { put: 30, range: weight(30), delete_range: weight(8), txn: weight(24), compact: weight(3) };
    let (retries, elections) = (bit(5) == 1, bit(6) == 1);
    (scenario, seed, Plan { workload, leases, retries, elections, faults: faults(input), ..Plan::default() })
}

fn faults(input: &mut Input<'_>) -> Vec<TimedFault> {
    let mut faults = Vec::new();
    let mut at_ms = 0;
    while !input.is_empty() && faults.len() < MAX_FAULTS {
        let kind = input.byte();
        at_ms += u64::from(input.byte()) * 8;
        let for_ms = 50 + u64::from(input.byte()) * 12;
        faults.push(TimedFault { at_ms, for_ms, fault: fault(kind, input) });
    }
    faults
}

/// A fault of any kind, whose parameters follow from two bytes.
fn fault(kind: u8, input: &mut Input<'_>) -> Fault {
    let kinds: Vec<FaultKind> =
        FaultKind::ALL.iter().copied().filter(|kind| !kind.needs_rebuild() && !kind.needs_script()).collect();
    let kind = kinds[usize::from(kind) % kinds.len()];
    let mut random = RandomStream::new(input.half().into(), "fuzz.fault", 0, 0, 0);
    kind.draw(&mut Draw { members: MEMBERS, random: &mut random })
}

/// A run without faults, and one with each kind of fault. Every other one has leases, retries and elections.
pub fn seeds() -> Vec<Vec<u8>> {
    let calm = vec![1, 1, 0xff, 1, 1, 1, 1];
    let one = |kind: u8| {
        let coordination = if kind.is_multiple_of(2) { 0 } else { 0xff };
        [&[kind, 7, coordination, 1, 1, 1, 1, kind, 150, 90, 0, 40][..], &[kind, 60, 50, 1, 2]].concat()
    };
    std::iter::once(calm).chain((0..FaultKind::ALL.len() as u8).map(one)).collect()
}

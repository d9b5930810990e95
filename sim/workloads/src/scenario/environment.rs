//! Draws the [lasting conditions](crate::conditions) of a seed.

use sim_world::rng::RandomStream;

use super::Scenario;
use super::plan::{self, Plan};
use super::timing::timing;
use crate::conditions::{Environment, Freeze};

const MS: u64 = 1_000_000;
/// One varied seed of this many has each condition.
const SEEDS: u64 = 8;
/// `--heartbeat-interval` and `--election-timeout`, as operators set them for slow disks and distant sites.
const TIMEOUTS_MS: [(u64, u64); 4] = [(250, 1250), (250, 2500), (100, 3000), (500, 5000)];

/// The plan of `seed` with its environment.
pub fn draw_plan(scenario: &Scenario, seed: u64) -> Plan {
    let (mut plan, salt) = (plan::draw(scenario, seed), scenario.faults.values().sum());
    add(scenario, &mut plan, RandomStream::new(seed, "plan.environment", 0, 0, salt));
    plan
}

/// Gives `plan` an environment, and the time in which the checks can judge it.
fn add(scenario: &Scenario, plan: &mut Plan, mut random: RandomStream) {
    let has_own = !scenario.lasting_conditions
        || scenario.sync_ms.is_some()
        || scenario.link_bytes_per_second.is_some();
    if !scenario.varied || has_own || !scenario.script.is_empty() || !scenario.runbooks.is_empty() {
        return;
    }
    let (members, duration_ms) = (plan.cluster.members, scenario.duration_ms);
    let [disk, cpu, loss, narrow, flags, idle] = [(); 6].map(|()| random.below(SEEDS) == 0);
    if flags || disk && random.coin() {
        let (heartbeat_ms, election_ms) = *random.pick(&TIMEOUTS_MS).expect("there are timeouts");
        let flags = [("heartbeat-interval", heartbeat_ms), ("election-timeout", election_ms)];
        if flags.iter().all(|(name, _)| !scenario.flags.contains_key(*name)) {
            plan.cluster.flags.extend(flags.map(|(name, ms)| (name.to_owned(), ms.to_string())));
        }
    }
    plan.environment = Environment {
        sync_ms: disk.then(|| random.log_uniform(20, 2000) as u32),
        starved_ms: if cpu { random.between(30, 90) as u8 } else { 0 },
        loss_ppm: if loss { random.log_uniform(1000, 30_000) as u32 } else { 0 },
        bytes_per_second: narrow.then(|| 125_000 * random.log_uniform(10, 100)),
        ..Environment::default()
    };
    if disk && plan.has_large_values() {
        // Each segment and table costs an fsync, so the small ones of other seeds would make a disk of a few kB/s. No
        // flag sets their size, and a real member syncs at most once per MiB.
        plan.cluster.segment_bytes = 1 << 20;
    }
    if disk || cpu || loss {
        plan.environment.from_ms = random.between(duration_ms / 10, duration_ms / 2) as u32;
        plan.environment.group = if random.coin() { u16::MAX } else { 1 << random.below(members.into()) };
    }
    if members > 2 && !plan.faults.is_empty() && random.below(SEEDS / 2) == 0 {
        freeze(plan, random.between(duration_ms / 3, duration_ms * 2 / 3), &mut random);
    }
    // Under frequent faults, long limits would never run out.
    let limit_ms = timing(scenario, plan).availability_ns() / MS * 3 / 2;
    let mut end_ms = match plan.environment.freeze {
        Some(freeze) => duration_ms.max(u64::from(freeze.at_ms) + limit_ms),
        None if limit_ms > duration_ms / 2 && plan.environment != Environment::default() => {
            duration_ms + limit_ms
        }
        None => duration_ms,
    };
    if idle && random.coin() {
        let awake_ms = end_ms + random.log_uniform(12_000, 90_000);
        (plan.environment.idle_ms, end_ms) = (Some((end_ms as u32, awake_ms as u32)), awake_ms + 3000);
    }
    plan.end_ms = (end_ms > duration_ms).then_some(end_ms);
}

/// Lets the faults of the last seconds before `at_ms` last until then, and drops later ones.
fn freeze(plan: &mut Plan, at_ms: u64, random: &mut RandomStream) {
    let (members, mut quorum) = (plan.cluster.members, 0_u16);
    while 2 * quorum.count_ones() <= members {
        quorum |= 1 << random.below(members.into());
    }
    plan.faults.retain(|fault| fault.at_ms < at_ms);
    for fault in plan.faults.iter_mut().filter(|fault| fault.at_ms + fault.for_ms + 3000 > at_ms) {
        fault.for_ms = at_ms - fault.at_ms;
    }
    plan.environment.freeze = Some(Freeze { at_ms: at_ms as u32, quorum });
}

//! The timers and delays of a run, from which the checks derive their limits.

use std::num::NonZeroU64;

use etched::types::limits::COMPACTION_SLEEP_MS;
use sim_check::Timing;
use sim_world::DiskFaults;
use sim_world::rng::Latency;

use super::plan::Plan;
use super::variation::Variation;
use super::{Scenario, routes};
use crate::conditions::sync_time;

const MS: u64 = 1_000_000;
/// Bytes that each client may have queued on a link, if its requests are small.
const SMALL_BACKLOG_BYTES: u64 = 2048;
/// Lost segments that a request may wait for, and the timeout of each besides a round trip.
const LOSSES: u64 = 4;
const RETRANSMIT_NS: u64 = 200 * MS;
/// Large values that a response may wait for, its own included, and the bytes that a client receives per round trip.
const LARGE_VALUES: u64 = 8;
const WINDOW_BYTES: u64 = 64 * 1024;

pub fn timing(scenario: &Scenario, plan: &Plan) -> Timing {
    let (environment, max_bytes) = (&plan.environment, plan.cluster.max_request_bytes as u64);
    let is_large = plan.has_large_values() || plan.variations.contains(&Variation::LongTxns);
    // A forwarded write crosses two links.
    let backlog_bytes =
        2 * u64::from(scenario.clients) * if is_large { max_bytes } else { SMALL_BACKLOG_BYTES };
    let election_ms = plan.cluster.flags.get("election-timeout").and_then(|ms| ms.parse::<u32>().ok());
    let sync = scenario
        .sync_ms
        .max(environment.sync_ms.map(u64::from))
        .map_or(DiskFaults::default().sync, sync_time);
    let (near_ns, far_ns) = (slow_ns(plan.network.latency()), routes::longest_delay_ns(&plan.routes));
    let starved_ms = u64::from(environment.starved_ms.min(99));
    let lost_ns = if environment.loss_ppm > 0 { LOSSES * (RETRANSMIT_NS + 2 * far_ns) } else { 0 };
    let windows = if plan.has_large_values() { LARGE_VALUES * max_bytes.div_ceil(WINDOW_BYTES) } else { 0 };
    let batch = plan.cluster.flags.get("compaction-batch-limit").and_then(|it| it.parse::<NonZeroU64>().ok());
    let batch = batch.map_or(plan.cluster.compaction_batch_limit as u64, NonZeroU64::get);
    Timing {
        election_ns: election_ms.map_or(Timing::default().election_ns, |ms| u64::from(ms) * MS),
        sync_ns: slow_ns(sync),
        latency_ns: near_ns + far_ns + starved_ms * MS,
        backlog_ns: plan.bytes_per_second(scenario).map_or(0, |rate| backlog_bytes * 1000 / rate.max(1) * MS)
            + lost_ns,
        transfer_ns: windows * 2 * near_ns * 100 / (100 - starved_ms),
        removal_ns: COMPACTION_SLEEP_MS * MS / batch.max(1) * 100 / (100 - starved_ms),
    }
}

/// A delay that fewer than one draw in a hundred exceeds.
fn slow_ns(latency: Latency) -> u64 {
    match latency {
        Latency::Uniform { max_ns, .. } => max_ns,
        Latency::Exponential { min_ns, mean_ns } => min_ns + 5 * mean_ns,
    }
}

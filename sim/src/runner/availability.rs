//! What a run demands of availability, and the report of what was judged.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sim_check::{Demand, JudgedTime, Timing};
use sim_workloads::scenario::exemptions::Exemption;
use sim_workloads::scenario::plan::Plan;
use sim_workloads::scenario::variation::Variation;
use sim_workloads::scenario::{Scenario, routes};
use sim_world::rng::Latency;

const MS: u64 = 1_000_000;
/// Bytes that each client may have queued on a link, if its requests are small.
const SMALL_BACKLOG_BYTES: u64 = 2048;

pub fn demand(scenario: &Scenario) -> Demand {
    if scenario.is_exempt(Exemption::Availability) {
        Demand::Never
    } else if scenario.is_exempt(Exemption::HalfFailedLeader) {
        Demand::UnlessLeaderHalfFailed
    } else {
        Demand::Always
    }
}

/// The timers and delays of a run whose disks take `sync` without a fault.
pub fn timing(scenario: &Scenario, plan: &Plan, sync: Latency) -> Timing {
    let is_large = plan.has_large_values() || plan.variations.contains(&Variation::LongTxns);
    let each_bytes = if is_large { plan.cluster.max_request_bytes as u64 } else { SMALL_BACKLOG_BYTES };
    // A forwarded write crosses two links.
    let backlog_bytes = 2 * u64::from(scenario.clients) * each_bytes;
    let election_ms = plan.cluster.flags.get("election-timeout").and_then(|ms| ms.parse::<u32>().ok());
    Timing {
        election_ns: election_ms.map_or(Timing::default().election_ns, |ms| u64::from(ms) * MS),
        sync_ns: slow_ns(sync),
        latency_ns: slow_ns(plan.network.latency()) + routes::longest_delay_ns(&plan.routes),
        backlog_ns: scenario.link_bytes_per_second.map_or(0, |rate| backlog_bytes * 1000 / rate.max(1) * MS),
    }
}

/// A delay that fewer than one draw in a hundred exceeds.
fn slow_ns(latency: Latency) -> u64 {
    match latency {
        Latency::Uniform { max_ns, .. } => max_ns,
        Latency::Exponential { min_ns, mean_ns } => min_ns + 5 * mean_ns,
    }
}

/// [`JudgedTime`] of one seed or of a sweep, with the exemptions that were in force.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AvailabilityReport {
    judged_ms: u64,
    exempt_ms: u64,
    without_majority_ms: u64,
    longest_wait_percent: u64,
    exemptions: BTreeMap<Exemption, String>,
}

impl AvailabilityReport {
    pub fn new(scenario: &Scenario, time: JudgedTime) -> Self {
        AvailabilityReport {
            judged_ms: time.judged_ns / MS,
            exempt_ms: time.exempt_ns / MS,
            without_majority_ms: time.without_majority_ns / MS,
            longest_wait_percent: time.closest_percent,
            exemptions: scenario.all_exemptions(),
        }
    }

    pub fn add(&mut self, other: &Self) {
        self.judged_ms += other.judged_ms;
        self.exempt_ms += other.exempt_ms;
        self.without_majority_ms += other.without_majority_ms;
        self.longest_wait_percent = self.longest_wait_percent.max(other.longest_wait_percent);
        self.exemptions.extend(other.exemptions.clone());
    }
}

impl fmt::Display for AvailabilityReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [judged, exempt, without] =
            [self.judged_ms, self.exempt_ms, self.without_majority_ms].map(|ms| ms as f64 / 1e3);
        write!(
            f,
            "  availability: {judged:.1} s judged, {exempt:.1} s exempt, {without:.1} s without a healthy majority; \
             longest wait {} % of its limit",
            self.longest_wait_percent
        )?;
        self.exemptions.iter().try_for_each(|(name, reason)| write!(f, "\n  exemption {name}: {reason}"))
    }
}

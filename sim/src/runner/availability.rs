//! What a run demands of availability, and the report of what was judged.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use sim_check::{Demand, JudgedTime};
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::exemptions::Exemption;

const MS: u64 = 1_000_000;

pub fn demand(scenario: &Scenario) -> Demand {
    if scenario.is_exempt(Exemption::Availability) { Demand::Never } else { Demand::Always }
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
            exemptions: scenario.exemptions.clone(),
        }
    }

    pub fn was_judged(&self) -> bool {
        self.judged_ms > 0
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

//! Faults between a program and the members. `chaos -- COMMAND` injects them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;

use super::Scenario;

/// Mean time between two faults of a kind, unless the scenario has `[client_faults]`.
const USUAL_MEAN_MS: u64 = 6000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClientFault {
    /// The next write takes effect, but its connection breaks instead of carrying the response.
    LostResponse,
    /// All connections that have a watch break.
    BrokenWatch,
    /// Watches receive nothing for a while. Then the store is compacted, and their connections break.
    CompactedWatch,
    /// One process of the program stands still until its leases have expired.
    PauseClient,
}

impl ClientFault {
    /// The position of a kind is part of the meaning of a seed.
    pub const ALL: [ClientFault; 4] = [
        ClientFault::LostResponse,
        ClientFault::BrokenWatch,
        ClientFault::CompactedWatch,
        ClientFault::PauseClient,
    ];
}

/// One fault of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TimedClientFault {
    pub at_ms: u64,
    pub for_ms: u64,
    pub fault: ClientFault,
    /// Chooses the process.
    pub choice: u32,
}

/// The faults of `seed`, in order of time.
pub fn draw(scenario: &Scenario, seed: u64) -> Vec<TimedClientFault> {
    let usual_ms = if scenario.faults.is_empty() { 0 } else { USUAL_MEAN_MS };
    let usual = || BTreeMap::from(ClientFault::ALL.map(|fault| (fault, usual_ms)));
    let mut faults = Vec::new();
    for (fault, mean_ms) in scenario.client_faults.clone().unwrap_or_else(usual) {
        let mut random = RandomStream::new(seed, "plan.client fault", 0, 0, fault as u64);
        let mut at_ms = 500 + random.below(2 * mean_ms);
        while mean_ms > 0 && at_ms < scenario.duration_ms {
            let (for_ms, choice) = (random.between(500, 2500), random.word() as u32);
            faults.push(TimedClientFault { at_ms, for_ms, fault, choice });
            at_ms += 200 + random.below(2 * mean_ms);
        }
    }
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

//! The result of one seed.

use std::collections::{BTreeMap, BTreeSet};

use etched_testkit::histogram::Histogram;
use serde::{Deserialize, Serialize};
use sim_check::Violation;
use sim_workloads::counters::Counters;
use sim_workloads::faults::{FaultCounts, TimedFault};
pub use sim_workloads::script_failure::{UNFINISHED_SCRIPT, UNMET_EXPECTATION};

use super::availability::AvailabilityReport;
use super::executed::Executed;
use super::features::Feature;

/// Exit codes of `cargo sim`.
pub const GOOD: i32 = 0;
/// The command itself is wrong or cannot run.
pub const COMMAND_ERROR: i32 = 2;
/// A member broke an invariant.
pub const INVARIANT: i32 = 10;
/// Clients received responses that no correct store gives.
pub const HISTORY: i32 = 11;
/// The cluster did not recover from its faults in time.
pub const LIVENESS: i32 = 12;
/// Two runs of one seed differed.
pub const DETERMINISM: i32 = 13;
/// No seed failed, but too little happened to prove much.
pub const VACUOUS: i32 = 14;
pub const PANIC: i32 = 101;

/// In place of an invariant: the members refuse a flag of the scenario.
pub const REFUSED_FLAG: &str = "[flags]";

/// A request that a script has sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedRequest {
    pub at_ms: u64,
    /// The request, its member and its outcome.
    pub text: String,
}

/// A fault that a script has injected.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScriptedFault {
    /// The number of its step.
    pub step: u64,
    pub timed: TimedFault,
}

/// The result of one seed, printed as one JSON line.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Verdict {
    pub scenario: String,
    pub seed: u64,
    pub code: i32,
    /// The violated invariant (sim/data/invariants.md), or empty.
    pub checker: String,
    pub message: String,
    /// The trace hash.
    pub digest: String,
    pub trace_events: u64,
    /// The bytes that went through the network and the disks.
    #[serde(default)]
    pub moved_bytes: u64,
    /// The blocks that the process has executed, if the verdict has features.
    #[serde(default)]
    pub work: u64,
    pub simulated_ms: u64,
    /// The store's revision at the end.
    pub revision: i64,
    pub counters: Counters,
    #[serde(default)]
    pub availability: AvailabilityReport,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scripted: Vec<ScriptedFault>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<ScriptedRequest>,
    /// The faults that had an effect.
    #[serde(default)]
    pub struck: FaultCounts,
    /// What the run reached, if that was asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub features: Vec<Feature>,
    #[serde(default, skip_serializing_if = "Executed::is_unknown")]
    pub executed: Executed,
    /// When it has executed them; see [`sim_world::coverage::Moments`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub moments: String,
    /// The checks that gave up or did not apply.
    #[serde(default)]
    pub unjudged: BTreeSet<String>,
    /// How often the active mutant's hook was executed.
    pub reached: u64,
    /// The `sometimes!` marks that were hit, with their counts.
    pub marks: BTreeMap<String, u64>,
    /// Outcomes of the clients' requests.
    #[serde(default)]
    pub histogram: Histogram,
}

/// An estimate of a run's CPU time that is the same on every machine. Its unit is the time of an event of the trace.
pub fn cost(trace_events: u64, moved_bytes: u64, work: u64) -> u64 {
    const START: u64 = 2000;
    const BYTES_PER_EVENT: u64 = 5000;
    const BLOCKS_PER_EVENT: u64 = 5000;
    START + trace_events + moved_bytes / BYTES_PER_EVENT + work / BLOCKS_PER_EVENT
}

impl Verdict {
    pub fn cost(&self) -> u64 {
        cost(self.trace_events, self.moved_bytes, self.work)
    }

    pub fn is_good(&self) -> bool {
        self.code == GOOD
    }

    /// An error if the scenario could not run at all.
    pub fn checked(self) -> Result<Verdict, String> {
        match self.code {
            COMMAND_ERROR => Err(format!("{}: {} {}", self.scenario, self.checker, self.message)),
            _ => Ok(self),
        }
    }

    /// Notes the violation that ended the run, if there was one.
    pub fn set_violation(&mut self, violation: Option<Violation>) {
        if let Some(Violation { checker, message }) = violation {
            (self.code, self.checker, self.message) = (code_of(checker), checker.to_string(), message);
        }
    }
}

fn code_of(invariant: &str) -> i32 {
    const CLIENT_VISIBLE: [&str; 6] = ["kv:", "watch:", "lease:", "lock:", "election:", "v2:"];
    match invariant {
        "cluster:no-panic" => PANIC,
        "cluster:liveness" => LIVENESS,
        UNFINISHED_SCRIPT | sim_drills::drill::UNFINISHED => VACUOUS,
        REFUSED_FLAG => COMMAND_ERROR,
        _ if CLIENT_VISIBLE.iter().any(|area| invariant.starts_with(area)) => HISTORY,
        _ => INVARIANT,
    }
}

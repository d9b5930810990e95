//! How a script fails its run.

use serde::{Deserialize, Serialize};
use sim_check::Violation;

/// The invariant that a run violates if a step of its script never runs.
pub const UNFINISHED_SCRIPT: &str = "cluster:script-completed";
/// The invariant that a run violates if a step has another outcome than it expects.
pub const UNMET_EXPECTATION: &str = "cluster:script-expectation";

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScriptFailure {
    Unfinished(String),
    Unmet(String),
}

impl From<ScriptFailure> for Violation {
    fn from(failure: ScriptFailure) -> Violation {
        match failure {
            ScriptFailure::Unfinished(message) => Violation::new(UNFINISHED_SCRIPT, message),
            ScriptFailure::Unmet(message) => Violation::new(UNMET_EXPECTATION, message),
        }
    }
}

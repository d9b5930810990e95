//! What the checks do not demand in a scenario: its table `[exemptions]`.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Scenario;

/// A demand that a scenario may waive, with a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Exemption {
    /// No write has to succeed until the faults end.
    Availability,
    /// Single responses and events have no time limit.
    ResponseTimes,
}

impl fmt::Display for Exemption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Exemption::Availability => "availability",
            Exemption::ResponseTimes => "response_times",
        })
    }
}

impl Scenario {
    pub fn is_exempt(&self, exemption: Exemption) -> bool {
        self.exemptions.contains_key(&exemption)
    }

    /// Every exemption needs a reason.
    pub(super) fn check_exemptions(&self) -> Result<(), String> {
        match self.exemptions.iter().find(|(_, reason)| reason.trim().is_empty()) {
            Some((name, _)) => {
                Err(format!("`{name}` in [exemptions] has no reason; say why the scenario needs it"))
            }
            None => Ok(()),
        }
    }
}

//! Wire form of the state that came with level 5.

use serde::{Deserialize, Serialize};

use crate::types::Safeguards;

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SafeguardsV1 {}

impl From<&Safeguards> for SafeguardsV1 {
    fn from(safeguards: &Safeguards) -> Self {
        let Safeguards {} = safeguards;
        SafeguardsV1 {}
    }
}

impl From<SafeguardsV1> for Safeguards {
    fn from(mirror: SafeguardsV1) -> Self {
        let SafeguardsV1 {} = mirror;
        Safeguards {}
    }
}

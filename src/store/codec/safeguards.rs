//! Wire form of the state that came with level 5.

use serde::{Deserialize, Serialize};

use super::settings::RecordV1;
use crate::types::Safeguards;

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SafeguardsV1 {
    settings: Option<RecordV1>,
}

impl From<&Safeguards> for SafeguardsV1 {
    fn from(safeguards: &Safeguards) -> Self {
        let Safeguards { settings } = safeguards;
        SafeguardsV1 { settings: settings.as_ref().map(RecordV1::from) }
    }
}

impl From<SafeguardsV1> for Safeguards {
    fn from(mirror: SafeguardsV1) -> Self {
        let SafeguardsV1 { settings } = mirror;
        Safeguards { settings: settings.map(Into::into) }
    }
}

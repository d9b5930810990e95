//! Wire form of the state that came with level 5.

use super::mirror::{Mirror, mirror};
use super::settings::RecordV1;
use crate::types::Safeguards;

mirror! {
    #[derive(Default)]
    pub(super) struct SafeguardsV1 for Safeguards {
        settings: Option<RecordV1>,
    }
}

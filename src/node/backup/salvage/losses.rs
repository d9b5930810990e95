//! What a salvage could not save.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct Losses {
    /// Sentences on the parts of the data that are gone.
    pub parts: Vec<String>,
    /// Keys whose current values are corrupt.
    pub lost: BTreeSet<Vec<u8>>,
    /// Keys that a lost write may have changed or deleted.
    pub uncertain: BTreeSet<Vec<u8>>,
}

impl Losses {
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty() && self.lost.is_empty() && self.uncertain.is_empty()
    }
}

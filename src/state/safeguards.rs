//! Changes of the state that came with level 5.

use std::sync::Arc;

use super::{State, digest};
use crate::types::Safeguards;
use crate::types::limits::SAFEGUARDS_LEVEL;

impl State {
    /// The state that came with level 5.
    pub fn safeguards(&self) -> &Safeguards {
        &self.safeguards
    }

    /// Has no effect below level 5, to which a downgrade may have led since the command was proposed.
    pub(super) fn change_safeguards(&mut self, change: impl FnOnce(&mut Safeguards)) {
        if self.level >= SAFEGUARDS_LEVEL {
            self.accumulators.remove(digest::safeguards(&self.safeguards));
            change(Arc::make_mut(&mut self.safeguards));
            self.accumulators.add(digest::safeguards(&self.safeguards));
        }
    }
}

//! Names that `mvcc` had in earlier releases.

use super::CompactionStep;
use crate::types::KeyValue;

#[doc(hidden)]
#[deprecated(note = "use `CompactionStep`")]
pub type Removal = super::CompactionStep;

#[doc(hidden)]
#[deprecated(note = "use `RangeCursor`")]
pub type Walk = super::RangeCursor;

impl super::Store {
    #[doc(hidden)]
    #[deprecated(note = "every revision should have a change")]
    pub fn skip_revision(&mut self) {
        self.revision += 1;
    }

    #[doc(hidden)]
    #[deprecated(note = "use `physical_records`")]
    pub fn held(&self, from: i64) -> impl Iterator<Item = &KeyValue> {
        self.physical_records(from)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `remove_compacted`")]
    pub fn remove_some(&mut self, budget: usize) -> CompactionStep {
        self.remove_compacted(budget)
    }
}

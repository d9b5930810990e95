//! Names that `state` had in earlier releases.

use crate::mvcc::CompactionStep;
use crate::types::KeyValue;

#[doc(hidden)]
#[deprecated(note = "use `mvcc::CompactionStep`")]
pub type Removal = crate::mvcc::CompactionStep;

impl super::State {
    #[doc(hidden)]
    #[deprecated(note = "use `remove_compacted`")]
    pub fn remove_some(&mut self, budget: usize) -> CompactionStep {
        self.remove_compacted(budget)
    }
}

impl super::View {
    #[doc(hidden)]
    #[deprecated(note = "use `physical_records`")]
    pub fn held(&self, from: i64) -> impl Iterator<Item = KeyValue> {
        self.physical_records(from)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `size_bytes`")]
    pub fn size_in_use_bytes(&self) -> usize {
        self.size_bytes() as usize
    }
}

//! The recent versions of the keys in a range, found without reading the changes of other keys.

use super::store::Store;
use crate::types::{KeyRange, KeyValue};

impl Store {
    /// For each key in `range`, its newest record, and then its older ones back to the main revision `from`, which must
    /// not be compacted. Tombstones are included. Each record is verified.
    pub(crate) fn range_versions<'a>(
        &'a self,
        range: &KeyRange,
        from: i64,
    ) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        assert!(from >= self.compact_revision(), "the versions are not compacted");
        let older = move |record: &&'a KeyValue| {
            record.verify_head();
            let previous = record.previous().filter(|previous| previous.main >= from)?;
            let found = self.record_at(previous);
            assert!(found.is_some() || super::mutant_breaks_history(), "the history has all later records");
            found
        };
        self.index.range(range).flat_map(move |newest| std::iter::successors(Some(newest), older))
    }
}

//! Mutants of the multi-version store.

use crate::types::KeyValue;

use super::{Store, Write};

impl Store {
    /// Flips a bit in the value or the key of a live record, as a fault of the memory would.
    pub fn flip_bit(&mut self, choice: u64) {
        let live: Vec<KeyValue> =
            self.all_live().filter(|record| record.bytes_in_memory() > 0).cloned().collect();
        let choice = usize::try_from(choice).unwrap_or(0);
        let Some(record) = live.get(choice % live.len().max(1)) else { return };
        let (choice, value_bits) = (choice / live.len(), 8 * record.value_len());
        let mut damaged = record.with_flipped_bit(value_bits);
        // The record must keep its place in the index, so no other key may lie between the old and the new one.
        let (low, high) = (record.key().min(damaged.key()), record.key().max(damaged.key()));
        let between = self.index.iter().filter(|other| (low..=high).contains(&other.key())).count();
        if choice % 4 == 0 && between == 1 && low != high {
            self.index.remove(record.key());
        } else {
            damaged = record.with_flipped_bit(choice / 4 % value_bits);
        }
        self.history.remove(record.revision());
        self.history.push(damaged.clone());
        self.index.put(damaged);
    }

    /// `EmptyDeleteTakesRevision`: advances the revision if nothing was deleted and nothing else was written.
    pub fn advance_if_empty(&mut self, deleted: &[KeyValue], write: &Write) {
        if deleted.is_empty() && write.changes.is_empty() {
            self.revision += 1;
        }
    }
}

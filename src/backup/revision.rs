//! Raises the revision of a restored cluster above all that clients may have seen.

use super::content::{Content, marker};
use crate::types::{KeyValue, Revision};

/// The default raise. A cluster with 1,500 writes a second reaches it in a week.
pub const DEFAULT_BUMP: u64 = 1_000_000_000;

impl Content {
    /// Raises the newest revision by `by` and compacts all history before it. So clients that watch, or read at a
    /// revision that was lost, are told to start anew. Tokens that were issued before are void.
    ///
    /// Errors: the revision would be too large.
    pub fn raise_revision(&mut self, by: u64) -> Result<(), String> {
        let raised = i64::try_from(by).ok().and_then(|by| self.revision.checked_add(by));
        let raised = raised.filter(|raised| *raised <= i64::MAX / 4);
        let revision = self.revision;
        self.revision = raised.ok_or_else(|| format!("revision {revision} cannot be bumped by {by}"))?;
        self.compact_revision = self.revision;
        let mut superseded: Vec<Revision> = self.records.iter().filter_map(KeyValue::previous).collect();
        superseded.sort_unstable();
        let is_newest = |record: &KeyValue| superseded.binary_search(&record.revision()).is_err();
        self.records.retain(|record| !record.is_tombstone() && is_newest(record));
        self.records.push(marker(self.revision));
        if self.auth.has_changed() {
            self.auth.void_tokens(self.auth.revision.saturating_add(by));
        }
        Ok(())
    }
}

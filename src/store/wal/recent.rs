//! The newest entries, kept in memory.

use std::collections::VecDeque;

use crate::types::{LogEntry, Payload};

/// The newest entries up to a size limit. An entry that is not written yet stays regardless of it.
pub(super) struct RecentEntries {
    /// Log index of the first entry.
    first: u64,
    /// Invariant: log indexes are consecutive from `first` on.
    entries: VecDeque<LogEntry>,
    /// Invariant: the sum of [`entry_bytes`] over `entries`.
    bytes: usize,
    max_bytes: usize,
}

impl RecentEntries {
    pub(super) fn new(first: u64, max_bytes: usize) -> Self {
        RecentEntries { first, entries: VecDeque::new(), bytes: 0, max_bytes }
    }

    /// Log index after the last entry.
    pub(super) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Size of the entries.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Maximum size of the entries that are written.
    pub(super) fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    pub(super) fn get(&self, index: u64) -> Option<&LogEntry> {
        self.entries.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    pub(super) fn push(&mut self, entry: LogEntry) {
        assert_eq!(entry.position.index, self.end(), "the recent entries have no gaps");
        self.bytes += entry_bytes(&entry);
        self.entries.push_back(entry);
    }

    /// Removes the entries from log index `end` on.
    pub(super) fn truncate(&mut self, end: u64) {
        while self.end() > end {
            let Some(entry) = self.entries.pop_back() else {
                self.first = end;
                return;
            };
            self.bytes -= entry_bytes(&entry);
        }
    }

    /// Removes the entries below log index `first`.
    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first {
            if self.entries.is_empty() {
                self.first = first;
                return;
            }
            self.pop_front();
        }
    }

    /// Removes the oldest entries until the rest fits into the limit or `is_written` is false for the
    /// oldest one.
    pub(super) fn evict(&mut self, is_written: impl Fn(u64) -> bool) {
        while (self.bytes > self.max_bytes || buggify!("few recent entries")) && is_written(self.first) {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        if let Some(entry) = self.entries.pop_front() {
            self.bytes -= entry_bytes(&entry);
            self.first += 1;
        }
    }
}

/// Size of an entry for the limits of a read and of the recent entries.
pub(super) fn entry_bytes(entry: &LogEntry) -> usize {
    const OVERHEAD_BYTES: usize = 64;
    let payload = match &entry.payload {
        Payload::Blank => 0,
        Payload::Command(bytes) | Payload::Membership(bytes) => bytes.len(),
    };
    OVERHEAD_BYTES + payload
}

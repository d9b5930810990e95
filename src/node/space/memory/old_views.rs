//! The memory that slow responses keep alive besides their buffers.
//!
//! A response reads from the view that it began with. That is free at first, and costs more as the state moves on. Views
//! share their parts, so the cost of one is unknown, but how much the state has changed since is a fair estimate.

use crate::node::sharing::budget::Budget;
use crate::runtime::sync::atomic::{AtomicU64, Ordering};

/// Counts changes of the state against the read budget, from which every long response has a permit.
pub(in crate::node) struct OldViews {
    reads: Budget,
    resident_bytes: AtomicU64,
    held_value_bytes: AtomicU64,
}

impl OldViews {
    pub fn new(reads: Budget) -> Self {
        OldViews { reads, resident_bytes: AtomicU64::new(0), held_value_bytes: AtomicU64::new(0) }
    }

    /// Notes the size of a published state. Growth counts too, because it copies parts of the index.
    pub fn published(&self, resident_bytes: u64) {
        self.reads.note_change(
            self.resident_bytes.swap(resident_bytes, Ordering::Relaxed).abs_diff(resident_bytes),
        );
    }

    /// Notes a change that the size does not show, such as an overwrite in the v2 store.
    pub fn replaced(&self, bytes: u64) {
        self.reads.note_change(bytes);
    }

    /// Notes a snapshot, which shares nothing with the state before it.
    pub fn replaced_all(&self) {
        self.replaced(self.resident_bytes.load(Ordering::Relaxed));
    }

    /// Notes the size of the compacted large values that readers keep in memory.
    pub fn held_values(&self, bytes: u64) {
        self.replaced(bytes.saturating_sub(self.held_value_bytes.swap(bytes, Ordering::Relaxed)));
    }

    /// Ends the responses that may keep too much, so that they give way before writes do.
    pub fn give_way(&self) {
        let responses = self.reads.end_outdated();
        if responses > 0 {
            sometimes!("a slow response gives up its old view");
            tracing::warn!(responses, "no memory to keep old data for slow readers, which have to retry");
        }
    }
}

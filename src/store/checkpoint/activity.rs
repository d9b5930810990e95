//! What the checkpoint reports of itself to other tasks and to metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use super::garbage::Garbage;
use crate::metrics::{Counter, Histogram, Page};
use crate::runtime::channel::Notify;
use crate::types::PackCache;

/// Shared by the checkpoint, its files, and those who read them.
pub(crate) struct Activity {
    /// Notified when a table may be worth rewriting.
    pub rewrite_due: Notify,
    /// Notified when a corrupt value gives reason to verify all files now.
    pub scrub_due: Notify,
    pub garbage: Garbage,
    pub(super) packs: Arc<PackCache>,
    /// Whether entries will soon have to wait for the running save, which then syncs less often.
    pub is_save_urgent: AtomicBool,
    /// The main revision of the last save.
    pub(super) saved_revision: AtomicI64,
    pub(super) tables: AtomicU64,
    /// The disk space that is set aside, and returns as soon as it is needed.
    pub reserved_bytes: AtomicU64,
    pub(super) live_bytes: AtomicU64,
    pub(super) garbage_bytes: AtomicU64,
    /// What the live bytes would be without compression.
    pub(super) plain_bytes: AtomicU64,
    /// Whether the durable manifest lists a compressed block.
    pub(super) is_compressed: AtomicBool,
    /// Seconds that writing the manifest and switching to it take, with one sync each as in a commit of etcd.
    pub(super) commit_seconds: Histogram,
    /// The same with the tables, whose syncs are spread out to leave the disk to the log.
    pub(super) save_seconds: Histogram,
    pub(super) rewritten_bytes: Counter,
    pub(super) scrubbed_bytes: Counter,
    /// Values that a request has found in the cache, and has not.
    pub(super) hits: Counter,
    pub misses: Counter,
    pub read_seconds: Histogram,
    /// Corrupt values for which a good copy was found, and corrupt tables that were replaced.
    pub repaired_values: Counter,
    pub(super) repaired_tables: Counter,
}

impl Default for Activity {
    fn default() -> Self {
        Activity {
            rewrite_due: Notify::new(),
            scrub_due: Notify::new(),
            garbage: Garbage::default(),
            packs: Arc::default(),
            is_save_urgent: AtomicBool::new(false),
            saved_revision: AtomicI64::new(0),
            tables: AtomicU64::new(0),
            reserved_bytes: AtomicU64::new(0),
            live_bytes: AtomicU64::new(0),
            garbage_bytes: AtomicU64::new(0),
            plain_bytes: AtomicU64::new(0),
            is_compressed: AtomicBool::new(false),
            commit_seconds: Histogram::milliseconds(),
            save_seconds: Histogram::doubling(0.004, 16),
            rewritten_bytes: Counter::default(),
            scrubbed_bytes: Counter::default(),
            hits: Counter::default(),
            misses: Counter::default(),
            read_seconds: Histogram::doubling(0.000_025, 16),
            repaired_values: Counter::default(),
            repaired_tables: Counter::default(),
        }
    }
}

impl Activity {
    /// The main revision up to which the checkpoint has all records; 0 before the first save.
    pub fn saved_revision(&self) -> i64 {
        self.saved_revision.load(Ordering::Acquire)
    }

    /// The bytes of the tables that are in use, and of the rest.
    pub fn live_and_garbage_bytes(&self) -> (u64, u64) {
        (self.live_bytes.load(Ordering::Relaxed), self.garbage_bytes.load(Ordering::Relaxed))
    }

    /// Whether earlier releases cannot read the tables.
    pub fn is_compressed(&self) -> bool {
        self.is_compressed.load(Ordering::Acquire)
    }

    pub fn metrics(&self, page: &mut Page) {
        let help = "Time that committing a written checkpoint takes. Requests do not wait for it.";
        page.histogram("etcd_disk_backend_commit_duration_seconds", help)
            .distribution(&[], &self.commit_seconds);
        page.histogram(
            "etched_storage_checkpoint_duration_seconds",
            "Time that writing and committing a checkpoint takes.",
        )
        .distribution(&[], &self.save_seconds);
        let (live, garbage) = self.live_and_garbage_bytes();
        page.gauge("etched_storage_tables", "Table files of the checkpoint.")
            .value(self.tables.load(Ordering::Relaxed));
        page.gauge("etched_storage_live_bytes", "Bytes of the tables that hold records.").value(live);
        page.gauge("etched_storage_garbage_bytes", "Bytes of the tables that compaction has freed.")
            .value(garbage);
        page.gauge("etched_storage_uncompressed_bytes", "What the live bytes would be without compression.")
            .value(self.plain_bytes.load(Ordering::Relaxed));
        page.counter("etched_storage_decompressions_total", "Packs of values that reads have decompressed.")
            .value(self.packs.decompressions());
        self.garbage.metrics(page);
        let counters = [
            ("etched_storage_rewritten_bytes_total", "Bytes copied to new tables.", &self.rewritten_bytes),
            (
                "etched_storage_scrubbed_bytes_total",
                "Bytes of tables that were verified.",
                &self.scrubbed_bytes,
            ),
            (
                "etched_storage_repaired_values_total",
                "Corrupt values with a good copy.",
                &self.repaired_values,
            ),
            (
                "etched_storage_repaired_tables_total",
                "Corrupt tables that were replaced.",
                &self.repaired_tables,
            ),
            ("etched_value_cache_hits_total", "Saved values that requests found in memory.", &self.hits),
            ("etched_value_cache_misses_total", "Values that requests read from disk.", &self.misses),
        ];
        for (name, help, counter) in counters {
            page.counter(name, help).value(counter.get());
        }
        page.histogram(
            "etched_storage_read_duration_seconds",
            "Time that a request waits for a batch of values.",
        )
        .distribution(&[], &self.read_seconds);
    }
}

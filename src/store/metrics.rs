//! The store's metrics and gauges.

use std::sync::Mutex;

use super::Store;
use crate::metrics::{Counter, Histogram, OutcomeTimes, Page};
use crate::runtime::{Runtime, WallTime, lock};
use crate::types::{Gauges, Operation};

pub(super) struct Metrics {
    pub apply_times: OutcomeTimes,
    /// Records removed after compactions.
    pub removed_records: Counter,
    /// Milliseconds of each step of a removal, and of all its steps with their pauses.
    pub removal_steps: Histogram,
    pub removals: Histogram,
    pub last_removal: Mutex<WallTime>,
}

impl Default for Metrics {
    fn default() -> Self {
        Metrics {
            apply_times: OutcomeTimes::new(Operation::NAMES, || Histogram::doubling(0.0001, 20)),
            removed_records: Counter::default(),
            removal_steps: Histogram::doubling(1.0, 13),
            removals: Histogram::doubling(100.0, 14),
            last_removal: Mutex::default(),
        }
    }
}

impl<R: Runtime> Store<R> {
    pub fn gauges(&self, gauges: &mut Gauges) {
        let size = |count| usize::try_from(count).unwrap_or(usize::MAX);
        let (entries, due) = self.ask(|it| (it.saves().unsaved.entries, it.saves().limits.entries));
        gauges.add("checkpoint.unsaved_entries", size(entries)).idle_limit(size(due));
        gauges.add("checkpoint.removal_runs", usize::from(self.is_removing()));
        gauges.add("checkpoint.placeholders", self.placeholder_count());
        self.values.cache().gauges(gauges);
        self.activity.garbage.gauges(gauges);
        self.freer.gauges(gauges);
    }

    pub fn metrics(&self, page: &mut Page) {
        let metrics = &self.metrics;
        self.values.metrics(page);
        page.gauge("etched_storage_checkpoint_failing", "1 while the member cannot save a checkpoint.")
            .value(self.ask(|schedule| schedule.saves().is_failing));
        page.counter("etcd_debugging_mvcc_db_compaction_keys_total", "Records removed after compactions.")
            .value(metrics.removed_records.get());
        let help = "Time for which a step of a compaction holds up writes.";
        page.histogram("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", help)
            .distribution(&[], &metrics.removal_steps);
        page.histogram(
            "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
            "Time that a compaction takes.",
        )
        .distribution(&[], &metrics.removals);
        page.gauge(
            "etcd_debugging_mvcc_db_compaction_last",
            "Unix time of the last compaction since the start.",
        )
        .value((lock(&metrics.last_removal).0 / 1_000_000_000) as f64);
        page.gauge(
            "etcd_server_snapshot_apply_in_progress_total",
            "1 while a received snapshot is installed.",
        )
        .value(self.is_installing());
        let family =
            page.histogram("etcd_server_apply_duration_seconds", "Time that applying a request takes.");
        metrics.apply_times.add_to(family, "op", &[("version", "v3")]);
    }
}

//! The time that requests take, by type and by stage.

use std::time::Duration;

use crate::metrics::{Counter, Histogram, OutcomeTimes, Page};
use crate::runtime::Instant;
use crate::types::Operation;

/// Stages of requests. A write has two if the leader reports its commit before this member has applied it.
const STAGES: [&str; 5] = ["commit and apply", "read index", "read keys", "commit", "apply"];

/// Seconds from the start of a request in the node to its outcome.
pub struct RequestTimes {
    types: OutcomeTimes,
    stages: [Histogram; STAGES.len()],
    /// The stage `read keys` in etcd's buckets: those that failed, and those that succeeded.
    reads: [Histogram; 2],
    /// Reads and applied commands that took longer than `slow_after`.
    slow: Counter,
    slow_after: Duration,
}

impl RequestTimes {
    pub fn new(slow_after: Duration) -> Self {
        RequestTimes {
            types: OutcomeTimes::new(Operation::NAMES, Histogram::milliseconds),
            stages: std::array::from_fn(|_| Histogram::doubling(0.000_125, 17)),
            reads: std::array::from_fn(|_| Histogram::doubling(0.0001, 20)),
            slow: Counter::default(),
            slow_after,
        }
    }

    /// Counts a whole request.
    pub fn observe(&self, operation: Operation, is_success: bool, time: Duration) {
        self.types.observe(operation as usize, is_success, time);
        if matches!(operation, Operation::Range | Operation::ReadonlyTxn) {
            self.note_if_slow(time);
        }
    }

    /// Counts the stages of a request, which have their names and ends.
    pub fn observe_stages(&self, is_success: bool, begin: Instant, stages: &[(&str, Instant)]) {
        let mut last = begin;
        for (stage, end) in stages {
            let at = STAGES.iter().position(|known| known == stage).expect("a known stage");
            self.stages[at].observe_time(*end - last);
            if *stage == "read keys" {
                self.reads[usize::from(is_success)].observe_time(*end - last);
            }
            last = *end;
        }
    }

    /// Takes the time of a read, or of applying a command.
    pub fn note_if_slow(&self, time: Duration) {
        if time > self.slow_after {
            self.slow.increment();
        }
    }

    /// Adds the stages, and the types that were observed, to the page.
    pub fn add_to(&self, page: &mut Page) {
        let family = page.histogram("etched_request_stage_seconds", "Time that requests spend in a stage.");
        for (stage, times) in STAGES.iter().zip(&self.stages) {
            family.distribution(&[("stage", stage)], times);
        }
        let family = page
            .histogram("etcd_server_range_duration_seconds", "Time that reading the keys of a range takes.");
        for (success, times) in ["false", "true"].into_iter().zip(&self.reads) {
            family.distribution(&[("success", success)], times);
        }
        let family = page.histogram("etcd_server_request_duration_seconds", "Time that requests take.");
        self.types.add_to(family, "type", &[]);
        let help = "Reads and applied writes that took longer than --warning-apply-duration.";
        page.counter("etcd_server_slow_apply_total", help).value(self.slow.get());
    }
}

//! The time that requests take, by type and by stage.

use crate::metrics::{Histogram, Page};
use crate::runtime::Instant;

/// Types of requests: as the log names them, and as etcd's metric does.
const TYPES: [(&str, &str); 7] = [
    ("put", "Put"),
    ("range", "Range"),
    ("transaction", "Txn"),
    ("delete range", "DeleteRange"),
    ("lease grant", "LeaseGrant"),
    ("lease revoke", "LeaseRevoke"),
    ("compaction", "Compaction"),
];

/// Stages of requests. A write has two if the leader reports its commit before this member has applied it.
const STAGES: [&str; 5] = ["commit and apply", "read index", "read keys", "commit", "apply"];

/// Seconds from the start of a request in the node to its outcome.
pub struct RequestTimes {
    types: [Outcomes; TYPES.len()],
    stages: [Histogram; STAGES.len()],
    /// The stage `read keys` in etcd's buckets: those that failed, and those that succeeded.
    reads: [Histogram; 2],
}

struct Outcomes {
    succeeded: Histogram,
    failed: Histogram,
}

impl Default for RequestTimes {
    fn default() -> Self {
        let outcomes =
            || Outcomes { succeeded: Histogram::milliseconds(), failed: Histogram::milliseconds() };
        let stages = std::array::from_fn(|_| Histogram::doubling(0.000_125, 17));
        let reads = std::array::from_fn(|_| Histogram::doubling(0.0001, 20));
        RequestTimes { types: std::array::from_fn(|_| outcomes()), stages, reads }
    }
}

impl RequestTimes {
    /// Counts a request with the name `work`. `stages` have their names and ends. Types without a histogram are ignored.
    pub fn observe(&self, work: &str, is_success: bool, begin: Instant, stages: &[(&str, Instant)]) {
        let mut last = begin;
        for (stage, end) in stages {
            let at = STAGES.iter().position(|known| known == stage).expect("a known stage");
            self.stages[at].observe_time(*end - last);
            if *stage == "read keys" {
                self.reads[usize::from(is_success)].observe_time(*end - last);
            }
            last = *end;
        }
        if let Some(at) = TYPES.iter().position(|(known, _)| *known == work) {
            let Outcomes { succeeded, failed } = &self.types[at];
            if is_success { succeeded } else { failed }.observe_time(last - begin);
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
        for ((_, name), Outcomes { succeeded, failed }) in TYPES.iter().zip(&self.types) {
            for (success, times) in [("true", succeeded), ("false", failed)] {
                if !times.is_empty() {
                    family.distribution(&[("type", name), ("success", success)], times);
                }
            }
        }
    }
}

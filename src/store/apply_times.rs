//! The time that applying a command takes.

use std::time::Duration;

use crate::metrics::{Histogram, Page};
use crate::types::Command;

/// etcd's names of commands.
const OPERATIONS: [&str; 7] =
    ["Put", "DeleteRange", "Txn", "Compaction", "LeaseGrant", "LeaseRevoke", "Alarm"];

/// By operation: those that failed, and those that succeeded.
pub struct ApplyTimes([[Histogram; 2]; OPERATIONS.len()]);

impl Default for ApplyTimes {
    fn default() -> Self {
        ApplyTimes(std::array::from_fn(|_| std::array::from_fn(|_| Histogram::doubling(0.0001, 20))))
    }
}

impl ApplyTimes {
    pub fn observe(&self, command: &Command, is_success: bool, time: Duration) {
        let at = match command {
            Command::Put(_) => 0,
            Command::DeleteRange(_) => 1,
            Command::Txn(_) => 2,
            Command::Compaction(_) => 3,
            Command::LeaseGrant { .. } => 4,
            Command::LeaseRevoke { .. } => 5,
            Command::Alarm(_) => 6,
            _ => return,
        };
        self.0[at][usize::from(is_success)].observe_time(time);
    }

    pub fn add_to(&self, page: &mut Page) {
        let family =
            page.histogram("etcd_server_apply_duration_seconds", "Time that applying a request takes.");
        for (operation, outcomes) in OPERATIONS.iter().zip(&self.0) {
            for (success, times) in
                ["false", "true"].iter().zip(outcomes).filter(|(_, times)| !times.is_empty())
            {
                family.distribution(&[("version", "v3"), ("op", operation), ("success", success)], times);
            }
        }
    }
}

//! Events of clients that judge what a member says about itself.

use std::time::Duration;

use super::Checks;
use crate::monitoring::Moment;
use crate::refusal::Refusal;
use crate::violation::Violation;

impl Checks {
    /// What is known of the member of `node` now. `local_ns` is its own clock.
    pub fn moment(&self, time_ns: u64, node: u32, local_ns: u64) -> Moment {
        let timing = self.timing();
        // Heartbeats must not wait behind other messages or for a disk.
        let is_calm = self.judges_silence
            && timing.backlog_ns + timing.sync_ns < timing.election_ns / 10
            && !self.faults.has_large_values()
            && self.faults.calm_since().is_some_and(|since| since <= time_ns);
        let is_steady = is_calm && self.activity.has_settled_leader(time_ns, node);
        let has_buggify = self.faults.has_buggify();
        Moment {
            node,
            local_ns,
            is_steady,
            has_buggify,
            may_wait_for_memory: self.faults.may_wait_for_memory(time_ns, node),
            request_timeout: Duration::from_nanos(timing.request_ns()),
            process: self.activity.process(node),
        }
    }

    /// A request to the store failed. Returns whether the cause of the error was judged here.
    pub fn on_refusal(
        &self,
        time_ns: u64,
        refusal: &Refusal<'_>,
        sent: &Moment,
        received: &Moment,
    ) -> Result<bool, Violation> {
        if refusal.failure.text == "etcdserver: no leader" {
            self.failover.check_refusal(&self.faults, &self.availability.topology, time_ns, sent.node)?;
        }
        refusal.check(&self.history, &self.activity, sent, received)
    }
}

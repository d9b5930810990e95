//! Draws the [futures](crate::runner::futures) of a run that has executed some blocks at about the same moment.

use sim_workloads::faults::{Continuation, Reseed, TimedFault};
use sim_workloads::scenario::plan::Plan;

use super::mutate::Mutator;
use crate::runner::futures::Future;

/// One future of this many has a recovery even if it reaches nothing new.
const RECOVERY_DIVISOR: u64 = 5;
/// The most executions of its block that an ambush lets pass.
const MAX_SKIPS: u64 = 8;

impl Mutator<'_> {
    /// The same run until `moment_ms` or a little earlier, where it branches. It ends soon after.
    pub fn trunk(&mut self, mut plan: Plan, moment_ms: u64) -> Plan {
        let lead_ms = if self.random.below(4) == 0 { self.random.log_uniform(20, 1000) } else { 0 };
        let at_ms = moment_ms.saturating_sub(lead_ms).max(1);
        plan.reseeds.retain(|reseed| reseed.at_ms < at_ms);
        plan.reseeds.push(Reseed { at_ms, salt: 0 });
        plan.end_ms = Some((moment_ms + self.random.log_uniform(500, 2000)).min(self.scenario.duration_ms));
        plan
    }

    /// A future with an ambush at the block `code`, with other faults, or with both.
    pub fn future(&mut self, trunk: &Plan, code: &str) -> Future {
        let at_ms = trunk.reseeds.last().expect("a trunk ends with a reseed").at_ms;
        let left_ms = trunk.end_ms.expect("a trunk has an end").saturating_sub(at_ms);
        let (mut plan, mut salt) = (trunk.clone(), 0);
        let skips = self.random.log_uniform(1, MAX_SKIPS);
        // A member must have time to start again.
        let ambush = self.ambush_at(code, skips, left_ms / 3).filter(|_| self.random.below(4) > 0);
        if ambush.is_none() || self.random.below(3) == 0 {
            self.add_faults(&mut plan, at_ms);
            salt = if self.random.coin() { self.random.word() >> 32 } else { 0 };
        }
        // Whether all clocks stay right decides how the run begins.
        if plan.has_right_clocks() != trunk.has_right_clocks() {
            (plan, salt) = (trunk.clone(), self.random.word() >> 32);
        }
        let mut faults = plan.faults;
        faults.retain(|timed| timed.at_ms >= at_ms);
        faults.extend(ambush.map(|ambush| TimedFault { at_ms, ..ambush }));
        faults.sort_by_key(|timed| timed.at_ms);
        Future {
            continuation: Continuation { salt, faults },
            recovers: self.random.below(RECOVERY_DIVISOR) == 0,
        }
    }
}

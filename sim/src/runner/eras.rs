//! The parts of a run. One with a disaster has three, each in a world of its own (`disaster/`).

use sim_drills::disaster::{Handover, last_faults};
use sim_workloads::cluster::backup::BackupPlan;
use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::drill::Drill;
use sim_workloads::scenario::plan::{NetworkProfile, Plan};
use sim_workloads::scenario::variation::Variation;

use super::verdict::Verdict;

#[derive(Clone, Copy)]
pub enum Era<'a> {
    /// All of a run without a disaster.
    Whole,
    BeforeDisaster,
    Runbook,
    AfterDisaster(&'a Handover),
}

impl<'a> Era<'a> {
    /// The number of earlier worlds.
    pub fn number(self) -> u64 {
        match self {
            Era::Whole | Era::BeforeDisaster => 0,
            Era::Runbook => 1,
            Era::AfterDisaster(_) => 2,
        }
    }

    pub fn handover(self) -> Option<&'a Handover> {
        if let Era::AfterDisaster(handover) = self { Some(handover) } else { None }
    }

    /// The seed of this era's world.
    pub fn seed(self, seed: u64) -> u64 {
        seed ^ (self.number() << 60)
    }

    /// The first cluster meets the faults of the run's `plan` and the disaster, the second one two thirds of the faults.
    pub fn plan(self, scenario: &Scenario, seed: u64, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        if matches!(self, Era::BeforeDisaster) {
            plan.faults.extend(last_faults(
                seed,
                plan.cluster.members,
                plan.end_ms.unwrap_or(scenario.duration_ms),
            ));
            plan.faults.sort_by_key(|fault| fault.at_ms);
        }
        if self.handover().is_some() {
            plan.end_ms = Some(plan.end_ms.unwrap_or(scenario.duration_ms) * 2 / 3);
            plan.steps.clear();
        }
        plan
    }

    /// All eras have the same backup.
    pub fn backup(self, scenario: &Scenario, seed: u64, plan: &Plan) -> Option<BackupPlan> {
        let is_fast = plan.routes.is_empty()
            && plan.environment == Default::default()
            && plan.bytes_per_second(scenario).is_none()
            && !plan.has_large_values()
            && plan.network == NetworkProfile::Rack
            && scenario.sync_ms.is_none();
        let start_ms = if self.handover().is_some() { scenario.duration_ms as i64 + 2000 } else { 0 };
        let mut drawn =
            BackupPlan::draw(seed, plan.has_right_clocks() && is_fast && scenario.drill.is_none());
        if scenario.drill == Some(Drill::Repairs) {
            // A regular base would replace the lost objects before the member has noticed their loss.
            (drawn.bases.pieces, drawn.bases.bytes, drawn.bases.age_ms) =
                (1000, 1 << 30, scenario.duration_ms);
        }
        let interval_ms = scenario.backup_interval_ms.map_or(drawn.interval_ms, i64::from);
        let has_backup = scenario.continuous_backup || plan.variations.contains(&Variation::Backup);
        let retention_ms = drawn.retention_ms.max(interval_ms);
        has_backup.then_some(BackupPlan { start_ms, interval_ms, retention_ms, ..drawn })
    }
}

/// The verdict of a whole run, from that of its first two worlds and that of the last.
pub fn combine(earlier: &Verdict, mut last: Verdict) -> Verdict {
    let digest = |verdict: &Verdict| u128::from_str_radix(&verdict.digest, 16).unwrap_or(0);
    last.digest = format!("{:032x}", digest(earlier) ^ digest(&last));
    last.scripted.clone_from(&earlier.scripted);
    last.requests.clone_from(&earlier.requests);
    earlier.struck.iter().for_each(|(kind, times)| *last.struck.entry(*kind).or_default() += times);
    last.features.extend(&earlier.features);
    last.trace_events += earlier.trace_events;
    last.moved_bytes += earlier.moved_bytes;
    last.counters.add_all(&earlier.counters);
    if !last.message.is_empty() {
        last.message += " (in the cluster after the disaster)";
    }
    last
}

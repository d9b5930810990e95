//! The run of a scenario with mistakes. The careless operator brings its own machines, client and checks.

use sim_drills::careless::Site;
use sim_workloads::scenario::plan::Plan;
use sim_workloads::timeline::Timeline;
use sim_world::World;

use super::features::Features;
use super::turns;
use super::verdict::{ScriptedRequest, Verdict};

/// The parts of the verdict that come from the world and from the operator.
pub fn run(world: &World, plan: &Plan, timeline: &Timeline, with_features: bool) -> Verdict {
    let site = Site::new(world, plan.cluster.members as usize, timeline);
    let features = with_features.then(|| Features::collect(world, &site.nodes()));
    let report = world.run(site.operate(plan.mistakes.clone()));
    let mut verdict = Verdict {
        digest: format!("{:032x}", world.trace_hash()),
        trace_events: world.trace_events(),
        moved_bytes: world.moved_bytes(),
        simulated_ms: world.now_ns() / 1_000_000,
        counters: report.counters,
        requests: report.entries.into_iter().map(|(at_ms, text)| ScriptedRequest { at_ms, text }).collect(),
        features: features.map(|features| features.reached(world)).unwrap_or_default(),
        ..Verdict::default()
    };
    verdict.set_violation(report.violation.or_else(|| turns::violation(world)));
    verdict
}

//! Judges the longest turns of a run, and tells a search about them.
//!
//! As in PerfFuzz (Lemieux et al., ISSTA 2018), the feedback has a maximum for each place, here for each kind of task.
//! A search thus keeps the runs that set a record anywhere, and not only the slowest one.

use sim_check::Violation;
use sim_world::World;
use sim_world::cost::{MAX_TURN_STEPS, Turn};

use super::features::{Feature, feature_id};

/// No turn of a member may exceed [`MAX_TURN_STEPS`].
pub fn violation(world: &World) -> Option<Violation> {
    let (Turn { node, task, time_ns, steps }, block) = world.overlong_turn()?;
    let (name, at) = (world.name(node), time_ns as f64 / 1e9);
    let message = format!(
        "the task {task:?} of {name} took {steps} steps without yielding at {at:.3} s, mostly at {block}; \
         the limit is {MAX_TURN_STEPS}"
    );
    Some(Violation::new("cluster:bounded-turn", message))
}

/// A feature for each level that a task's longest turn reaches, so that only a record is new.
pub fn features(turns: &[Turn]) -> Vec<Feature> {
    let features = turns.iter().flat_map(|turn| {
        // Two levels for each doubling.
        let levels = 0..=turn.steps.saturating_pow(2).ilog2();
        levels.map(|level| Feature(feature_id(("turn", turn.task, level)), (turn.time_ns / 1_000_000) as u32))
    });
    features.collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use sim_world::NodeId;

    use super::*;

    fn reached(task: &'static str, steps: u64) -> BTreeSet<u32> {
        features(&[Turn { node: NodeId(1), task, time_ns: 0, steps }]).iter().map(|it| it.0).collect()
    }

    #[test]
    fn only_a_record_of_a_task_is_new() {
        let known = reached("apply", 10_000);
        assert!(reached("apply", 6000).is_subset(&known));
        assert!(!reached("apply", 15_000).is_subset(&known));
        assert!(!reached("watch", 6000).is_subset(&known));
    }
}

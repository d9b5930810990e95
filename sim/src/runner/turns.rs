//! Judges the longest turns of a run.

use sim_check::Violation;
use sim_world::World;
use sim_world::cost::{MAX_TURN_STEPS, Turn};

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

//! Judges the length and the number of the turns in a run.

use sim_check::Violation;
use sim_world::World;
use sim_world::cost::{MAX_TURN_STEPS, MAX_WAKEUPS, Turn};

pub fn violation(world: &World) -> Option<Violation> {
    overlong(world).or_else(|| restless(world))
}

/// A retry without a pause goes on at the pace of the network or the disk.
fn restless(world: &World) -> Option<Violation> {
    let (task, node, time_ns) = world.restless_task()?;
    let (name, at) = (world.name(node), time_ns as f64 / 1e9);
    let message = format!(
        "the task {task:?} of {name} has woken up over {MAX_WAKEUPS} times in the second up to {at:.3} s, which the \
         clients do not explain"
    );
    Some(Violation::new("cluster:no-busy-loop", message))
}

/// No turn of a member may exceed [`MAX_TURN_STEPS`].
fn overlong(world: &World) -> Option<Violation> {
    let (Turn { node, task, time_ns, steps }, block) = world.overlong_turn()?;
    let (name, at) = (world.name(node), time_ns as f64 / 1e9);
    let message = format!(
        "the task {task:?} of {name} took {steps} steps without yielding at {at:.3} s, mostly at {block}; \
         the limit is {MAX_TURN_STEPS}"
    );
    Some(Violation::new("cluster:bounded-turn", message))
}

//! What the product's code costs, without a clock. A *step* is one executed block or closure of the product, and a
//! *turn* is one poll of a task, during which the other tasks of its thread wait.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use etched::mutants::blocks::{self, Kind};
use etched::types::allocations::unowned;

use super::{NodeId, World, WorldState, lock};

/// How long a step is taken to last. In an optimised build, one that misses the cache takes longer, and most take less.
pub const STEP_NS: u64 = 5;
/// The most that a turn of a member may take: 10 ms.
pub const MAX_TURN_STEPS: u64 = 10_000_000 / STEP_NS;
/// Shorter turns are too common to record.
const NOTABLE_STEPS: u64 = 4096;
/// How often a task of a member may wake up in a second, and how much more for each time that a task of a client does.
pub const MAX_WAKEUPS: u64 = 2000;
const WAKEUPS_PER_CLIENT: u64 = 10;
/// It reads the whole store, at the pace of the disk.
const SCRUB_TASK: &str = "scrub";
/// A turn that follows the last one sooner has only yielded.
const LEAST_SLEEP_NS: u64 = 10_000;

thread_local! {
    /// The steps of this thread that a real member would take on a thread for blocking work.
    static BLOCKING_STEPS: Cell<u64> = const { Cell::new(0) };
}

/// One poll of a member's task.
#[derive(Clone, Debug)]
pub struct Turn {
    pub node: NodeId,
    pub task: &'static str,
    /// True time.
    pub time_ns: u64,
    pub steps: u64,
}

/// Counts the wake-ups in each second of true time.
#[derive(Default)]
pub(super) struct Wakeups {
    last_ns: u64,
    count: u64,
}

impl Wakeups {
    fn in_second_of(&self, now_ns: u64) -> u64 {
        if self.last_ns / 1_000_000_000 == now_ns / 1_000_000_000 { self.count } else { 0 }
    }

    fn add_turn(&mut self, now_ns: u64) {
        let has_slept = now_ns - self.last_ns >= LEAST_SLEEP_NS;
        *self = Wakeups { last_ns: now_ns, count: self.in_second_of(now_ns) + u64::from(has_slept) };
    }
}

/// The turns of a world that stand out.
#[derive(Default)]
pub(super) struct Turns {
    /// By the name of the task.
    longest: BTreeMap<&'static str, Turn>,
    /// The first one beyond [`MAX_TURN_STEPS`], and where it was busiest.
    overlong: Option<(Turn, String)>,
    /// Of all tasks outside of the members together.
    load: Wakeups,
    /// The first task beyond [`MAX_WAKEUPS`], its member, and the true time.
    restless: Option<(&'static str, NodeId, u64)>,
    /// The count of each block not long before the current turn.
    earlier_counts: Vec<u64>,
    earlier_steps: u64,
}

/// The steps since its creation.
pub(super) struct Meter {
    steps: u64,
    blocking_steps: u64,
}

impl Meter {
    pub(super) fn start() -> Meter {
        Meter { steps: blocks::steps(), blocking_steps: BLOCKING_STEPS.get() }
    }

    pub(super) fn all_steps(&self) -> u64 {
        // Tests run worlds on several threads, which take back each other's steps.
        blocks::steps().saturating_sub(self.steps)
    }

    /// Without those of blocking work.
    pub(super) fn turn_steps(&self) -> u64 {
        self.all_steps().saturating_sub(BLOCKING_STEPS.get() - self.blocking_steps)
    }
}

/// Runs work that holds up no task.
pub(super) fn aside<T>(work: impl FnOnce() -> T) -> T {
    let meter = Meter::start();
    let result = work();
    BLOCKING_STEPS.set(BLOCKING_STEPS.get() + meter.turn_steps());
    result
}

/// Forgets the steps since its creation when it is dropped. The checks use the product's code in the middle of a turn.
pub(super) struct Unmetered(Meter);

pub(super) fn unmetered() -> Unmetered {
    Unmetered(Meter::start())
}

impl Drop for Unmetered {
    fn drop(&mut self) {
        blocks::set_steps(self.0.steps);
        BLOCKING_STEPS.set(self.0.blocking_steps);
    }
}

/// Names the block with the highest of `counts`, which are in the order of [`blocks::all`].
pub fn busiest_block(counts: impl Iterator<Item = u64>) -> String {
    let busiest = counts
        .zip(blocks::all())
        .filter(|(_, block)| block.kind == Kind::Step)
        .max_by_key(|(count, _)| *count);
    busiest.map_or_else(String::new, |(_, it)| format!("{}:{} in {}", it.file, it.lines.start(), it.function))
}

impl Turns {
    fn add(&mut self, turn: Turn) {
        if turn.steps > MAX_TURN_STEPS && self.overlong.is_none() {
            let earlier = self.earlier_counts.iter().chain(std::iter::repeat(&0));
            let counts =
                blocks::counts().into_iter().zip(earlier).map(|(now, earlier)| now.saturating_sub(*earlier));
            self.overlong = Some((turn.clone(), busiest_block(counts)));
        }
        if self.longest.get(turn.task).is_none_or(|longest| longest.steps < turn.steps) {
            self.longest.insert(turn.task, turn);
        }
    }
}

impl WorldState {
    /// Counts a turn of a member's task among its `own`.
    pub(super) fn begin_turn(&self, node: u32, task: &'static str, own: &mut Wakeups) {
        let now_ns = self.true_now();
        own.add_turn(now_ns);
        if own.count > MAX_WAKEUPS && task != SCRUB_TASK {
            let turns = &mut *lock(&self.turns);
            if own.count > MAX_WAKEUPS + WAKEUPS_PER_CLIENT * turns.load.in_second_of(now_ns) {
                turns.restless.get_or_insert((task, NodeId(node), now_ns));
            }
        }
    }

    /// Counts a turn of any other task.
    pub(super) fn add_load(&self) {
        lock(&self.turns).load.add_turn(self.true_now());
    }

    /// Records a turn of a member, which has just ended.
    pub(super) fn end_turn(&self, node: u32, task: &'static str, steps: u64) {
        let _unowned = unowned();
        let mut turns = lock(&self.turns);
        if steps >= NOTABLE_STEPS {
            turns.add(Turn { node: NodeId(node), task, time_ns: self.true_now(), steps });
        }
        if blocks::steps().abs_diff(turns.earlier_steps) > MAX_TURN_STEPS / 2 {
            (turns.earlier_counts, turns.earlier_steps) = (blocks::counts(), blocks::steps());
        }
        drop(turns);
        if self.turns_take_time.load(Ordering::Relaxed) {
            self.time.advance(Duration::from_nanos(steps * STEP_NS));
        }
    }
}

impl World {
    /// Lets the members' turns take [`STEP_NS`] for each step from now on, as if all machines shared one core.
    pub fn let_turns_take_time(&self) {
        self.state.turns_take_time.store(true, Ordering::Relaxed);
    }

    /// The longest turn of each kind of task, unless it is short.
    pub fn longest_turns(&self) -> Vec<Turn> {
        lock(&self.state.turns).longest.values().cloned().collect()
    }

    /// The first task that has woken up far more often than the clients explain, with its member and the true time.
    pub fn restless_task(&self) -> Option<(&'static str, NodeId, u64)> {
        lock(&self.state.turns).restless
    }

    /// The first turn beyond [`MAX_TURN_STEPS`], and the block that it has executed most often.
    pub fn overlong_turn(&self) -> Option<(Turn, String)> {
        lock(&self.state.turns).overlong.clone()
    }
}

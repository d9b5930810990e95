//! Many futures of one run, for the price of one beginning. The process forks at the plan's last reseed, and each child goes
//! on with another salt and other faults. The nemesis never looks beyond a reseed, so the plan of a future replays from the
//! start as the same run, without any fork.

use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use sim_workloads::faults::Continuation;
use sim_workloads::scenario::plan::Plan;
use sim_world::fork::{exit_with, fork};
use sim_world::{World, coverage, watchdog};

use super::child::tie_to_parent;
use super::executed::Executed;
use super::turns;
use super::verdict::{self, PANIC, Verdict};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Future {
    pub continuation: Continuation,
    /// Whether it has a recovery and the final checks even if it reaches nothing new. They cost more than its faults.
    pub recovers: bool,
}

impl Future {
    /// The plan that gives the same run from the start.
    pub fn plan(&self, trunk: &Plan) -> Plan {
        let mut plan = trunk.clone();
        let reseed = plan.reseeds.last_mut().expect("a trunk ends with a reseed");
        reseed.salt = self.continuation.salt;
        plan.faults.retain(|timed| timed.at_ms < reseed.at_ms);
        plan.faults.extend_from_slice(&self.continuation.faults);
        plan
    }
}

/// What a search asks of one process.
#[derive(Debug, Serialize, Deserialize)]
pub struct Futures {
    pub list: Vec<Future>,
    /// The blocks that are not new.
    pub known: Executed,
    /// In a child, the position of its future.
    #[serde(skip)]
    own: OnceLock<usize>,
}

/// How a future has ended.
#[derive(Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// With its faults, and no check has failed. The cost includes that of the beginning.
    Uneventful { cost: u64 },
    /// Without a verdict.
    Crashed,
    #[serde(skip)]
    Judged(Box<Verdict>),
}

impl Outcome {
    fn line(&self) -> String {
        serde_json::to_string(self).expect("plain data") + "\n"
    }

    fn parse(line: &str) -> Outcome {
        let verdict = serde_json::from_str(line).map(Outcome::Judged);
        verdict.or_else(|_| serde_json::from_str(line)).unwrap_or(Outcome::Crashed)
    }
}

/// What a process that has forked prints: a line with the cost of the common beginning, and one for each future that has run.
pub struct Forked {
    pub cost: u64,
    pub outcomes: Vec<Outcome>,
}

impl Forked {
    /// `None` if the run has ended before the fork.
    pub fn parse(text: &str) -> Option<Forked> {
        let mut lines = text.lines();
        Some(Forked { cost: lines.next()?.parse().ok()?, outcomes: lines.map(Outcome::parse).collect() })
    }
}

fn cost_so_far(world: &World) -> u64 {
    verdict::cost(world.trace_events(), world.moved_bytes(), coverage::work())
}

impl Futures {
    pub fn new(list: Vec<Future>, known: Executed) -> Futures {
        Futures { list, known, own: OnceLock::new() }
    }

    /// Runs the futures one after the other until one fails, prints a line for each, and exits. It returns only in a child.
    pub fn fork(&self, world: &World) -> Continuation {
        let parent = std::process::id();
        // Only the end of this process waits for the search to read.
        let mut lines = format!("{}\n", cost_so_far(world));
        for (position, future) in self.list.iter().enumerate() {
            let Some((line, status)) = fork().expect("cannot fork a future") else {
                tie_to_parent(parent.into()).expect("the parent waits");
                self.own.get_or_init(|| position);
                watchdog::start(PANIC);
                return future.continuation.clone();
            };
            lines += &if line.ends_with('\n') { line } else { Outcome::Crashed.line() };
            if !status.success() {
                break;
            }
        }
        exit_with(&lines)
    }

    /// At the end of the faults: ends a child whose future is not worth a recovery.
    pub fn end_if_uneventful(&self, world: &World) {
        let is_brief = self.own.get().is_some_and(|own| !self.list[*own].recovers);
        if is_brief && turns::violation(world).is_none() && !self.known.lacks_block_of_this_process() {
            exit_with(&Outcome::Uneventful { cost: cost_so_far(world) }.line())
        }
    }
}

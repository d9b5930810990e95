//! Shrinks the faults under which a program fails. Its timing differs from run to run, so a fault is dropped only after
//! the program has failed without it, and a needless fault may stay.

use std::path::Path;
use std::time::Duration;

use sim_workloads::scenario::plan::Plan;
use sim_world::RealDeadline;

use super::run::{Error, Run};
use crate::runner::shrink::reduce::{Oracle, Reduction};

/// Runs trials in `run.folder` for at most `limit`, and moves the last one that failed with `failure` to `kept`.
/// Returns its plan, or `None` if none did.
pub fn shrink(
    run: Run<'_>,
    words: &[String],
    failure: &str,
    limit: Duration,
    kept: &Path,
) -> Result<Option<Plan>, String> {
    let mut trials =
        Trials { run, words, failure, kept, deadline: RealDeadline::after(limit), passed: Vec::new() };
    let mut reduction = Reduction { plan: run.plan.clone(), oracle: &mut trials };
    let calm = Plan { faults: Vec::new(), client_faults: Vec::new(), ..run.plan.clone() };
    if calm != *run.plan && reduction.oracle.fails(&calm)? {
        return Ok(Some(calm));
    }
    reduction.drop_real_faults()?;
    let plan = reduction.plan;
    if trials.deadline.has_passed() {
        println!("  stopped after {} seconds; --seconds allows more", limit.as_secs());
    }
    Ok((plan != *run.plan).then_some(plan))
}

pub fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

struct Trials<'a> {
    run: Run<'a>,
    words: &'a [String],
    /// How the program must end.
    failure: &'a str,
    kept: &'a Path,
    deadline: RealDeadline,
    passed: Vec<Plan>,
}

impl Trials<'_> {
    fn fails(&mut self, plan: &Plan) -> Result<bool, String> {
        if self.deadline.has_passed() || self.passed.contains(plan) {
            return Ok(false);
        }
        let folder = self.run.folder;
        let ended =
            match (Run { plan, ..self.run }).with_program(self.words, Some(&folder.join("command.log"))) {
                Ok(end) => end.text,
                Err(Error::Members(error)) => error,
                Err(Error::Setup(error)) => return Err(error),
            };
        println!("  {}: {ended}", counted(plan.faults.len() + plan.client_faults.len(), "fault"));
        let moved = if ended == self.failure {
            // There is none after the first failure.
            let _ = std::fs::remove_dir_all(self.kept);
            std::fs::rename(folder, self.kept)
        } else {
            self.passed.push(plan.clone());
            std::fs::remove_dir_all(folder)
        };
        moved.map_err(|error| format!("cannot clear {}: {error}", folder.display()))?;
        Ok(ended == self.failure)
    }
}

impl Oracle for Trials<'_> {
    fn first_failing(&mut self, candidates: &[Plan]) -> Result<Option<usize>, String> {
        for (position, plan) in candidates.iter().enumerate() {
            if self.fails(plan)? {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }
}

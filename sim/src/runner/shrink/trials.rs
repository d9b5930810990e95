//! Trials of simpler plans. Each runs in a process of its own.

use std::collections::VecDeque;

use sim_workloads::scenario::plan::Plan;

use super::reduce::Oracle;
use crate::runner::budget::Budget;
use crate::runner::entry::Entry;
use crate::runner::process::SeedProcess;
use crate::runner::progress::Progress;
use crate::runner::verdict::Verdict;

/// Runs plans to find out whether they still violate the same invariant.
pub struct Trials {
    /// The run without its plan.
    entry: Entry,
    jobs: usize,
    budget: Budget,
    /// Plans that did not fail.
    refuted: Vec<Plan>,
    /// Finished trials.
    pub count: u64,
    /// Verdict of the last plan that failed.
    pub failure: Verdict,
}

impl Trials {
    /// Trials for a run that has ended with `failure`.
    pub fn new(entry: Entry, failure: Verdict, budget: Budget, jobs: usize) -> Trials {
        Trials { entry, jobs, budget, refuted: Vec::new(), count: 1, failure }
    }
}

impl Oracle for Trials {
    /// Runs the candidates in order, several at a time.
    fn first_failing(&mut self, candidates: &[Plan]) -> Result<Option<usize>, String> {
        let mut progress = Progress::start();
        let mut waiting = candidates.iter().enumerate();
        let mut running: VecDeque<(usize, SeedProcess)> = VecDeque::new();
        loop {
            while running.len() < self.jobs && !self.budget.is_spent() {
                let Some((position, plan)) = waiting.find(|(_, plan)| !self.refuted.contains(plan)) else {
                    break;
                };
                self.entry.plan.clone_from(plan);
                running.push_back((position, self.entry.start(self.entry.mutant()?, &[])?));
            }
            let Some((position, trial)) = running.pop_front() else { return Ok(None) };
            progress.show(&format!("trial {}", self.count + 1));
            let verdict = trial.wait()?;
            self.count += 1;
            if verdict.checker == self.failure.checker {
                self.failure = verdict;
                return Ok(Some(position));
            }
            self.refuted.push(candidates[position].clone());
        }
    }
}

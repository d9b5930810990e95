//! Trials of simpler plans. Each runs in a process of its own.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use sim_workloads::scenario::plan::Plan;
use sim_world::RealDeadline;

use super::reduce::Oracle;
use crate::runner::SweepOptions;
use crate::runner::entry::Entry;
use crate::runner::process::SeedProcess;
use crate::runner::progress::Progress;
use crate::runner::verdict::Verdict;

/// Runs plans to find out whether they still violate the same invariant.
pub struct Trials {
    /// The run without its plan.
    entry: Entry,
    /// Holds the files of running trials.
    folder: PathBuf,
    options: SweepOptions,
    deadline: RealDeadline,
    /// Plans that did not fail.
    refuted: Vec<Plan>,
    /// Finished trials.
    pub count: u64,
    /// Verdict of the last plan that failed.
    pub failure: Verdict,
}

impl Trials {
    /// Runs the plan as it is, which must fail.
    pub fn begin(
        entry: &Entry,
        folder: &Path,
        deadline: RealDeadline,
        options: SweepOptions,
    ) -> Result<Self, String> {
        let verdict = Trial::start(entry, folder, 0, options)?.wait()?;
        if verdict.is_good() {
            let mutant = options.mutant.map_or("without a mutant", |mutant| mutant.id());
            return Err(format!("{} seed {} does not fail ({mutant})", entry.scenario, entry.seed));
        }
        Ok(Trials {
            entry: entry.clone(),
            folder: folder.to_owned(),
            options,
            deadline,
            refuted: Vec::new(),
            count: 1,
            failure: verdict,
        })
    }

    /// Whether no further trial may start.
    pub fn is_out_of_time(&self) -> bool {
        self.deadline.has_passed()
    }
}

impl Oracle for Trials {
    /// Runs the candidates in order, several at a time.
    fn first_failing(&mut self, candidates: &[Plan]) -> Result<Option<usize>, String> {
        let mut progress = Progress::start();
        let mut waiting = candidates.iter().enumerate();
        let mut running: VecDeque<(usize, Trial)> = VecDeque::new();
        loop {
            while running.len() < self.options.jobs && !self.is_out_of_time() {
                let Some((position, plan)) = waiting.find(|(_, plan)| !self.refuted.contains(plan)) else {
                    break;
                };
                self.entry.plan.clone_from(plan);
                running
                    .push_back((position, Trial::start(&self.entry, &self.folder, position, self.options)?));
            }
            let Some((position, trial)) = running.pop_front() else { return Ok(None) };
            progress.show(&format!("trial {}", self.count + 1));
            let verdict = trial.wait()?;
            self.count += 1;
            if verdict.checker == self.failure.checker {
                self.failure = verdict;
                running.into_iter().try_for_each(|(_, trial)| trial.stop())?;
                return Ok(Some(position));
            }
            self.refuted.push(candidates[position].clone());
        }
    }
}

/// One running process and its plan's file.
struct Trial {
    process: SeedProcess,
    file: PathBuf,
}

impl Trial {
    fn start(entry: &Entry, folder: &Path, position: usize, options: SweepOptions) -> Result<Self, String> {
        let file = folder.join(format!("trial-{position}.json"));
        entry.write(&file)?;
        let process = entry.start(&file, options.mutant)?;
        Ok(Trial { process, file })
    }

    fn wait(self) -> Result<Verdict, String> {
        let verdict = self.process.wait();
        remove(&self.file)?;
        verdict
    }

    fn stop(self) -> Result<(), String> {
        self.process.stop()?;
        remove(&self.file)
    }
}

fn remove(file: &Path) -> Result<(), String> {
    std::fs::remove_file(file).map_err(|error| format!("cannot remove {}: {error}", file.display()))
}

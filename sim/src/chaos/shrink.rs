//! Shrinks the faults under which a program fails. Its timing differs from run to run, so a fault is dropped only after
//! the program has failed without it, and a needless fault may stay.

use std::path::Path;
use std::time::Duration;

use sim_workloads::scenario::plan::Plan;
use sim_world::RealDeadline;

use super::folders;
use super::run::{End, Error, Run};
use crate::runner::entry::Entry;
use crate::runner::shrink::reduce::{Oracle, Reduction};

/// Runs trials in `run.folder` for at most `limit`, and moves the last one that failed with `failure` to `kept`.
/// Returns its plan and its end, or `None` if none did. The steps of a script all stay.
pub fn shrink(
    run: Run<'_>,
    words: &[String],
    failure: &str,
    limit: Duration,
    kept: &Path,
) -> Result<Option<(Plan, End)>, String> {
    let mut trials = Trials {
        run,
        words,
        failure,
        kept,
        deadline: RealDeadline::after(limit),
        passed: Vec::new(),
        last: None,
    };
    let plan = run.entry.plan.clone();
    if !trials.fails(&Plan { faults: Vec::new(), client_faults: Vec::new(), ..plan.clone() })? {
        Reduction { plan, oracle: &mut trials }.drop_real_faults()?;
    }
    if trials.deadline.has_passed() {
        println!("  stopped after {} seconds; --seconds allows more", limit.as_secs());
    }
    Ok(trials.last)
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
    /// The trial in `kept`.
    last: Option<(Plan, End)>,
}

impl Trials<'_> {
    fn fails(&mut self, plan: &Plan) -> Result<bool, String> {
        if self.deadline.has_passed() || self.passed.contains(plan) {
            return Ok(false);
        }
        let folder = self.run.folder;
        let entry = &Entry { plan: plan.clone(), about: self.failure.to_owned(), ..self.run.entry.clone() };
        let (text, end) =
            match (Run { entry, ..self.run }).with_program(self.words, Some(&folder.join("command.log"))) {
                Ok(end) => (end.program.as_ref().map(|it| it.text.clone()).unwrap_or_default(), Some(end)),
                // Another failure than the one that is shrunk, and just as hard to repeat.
                Err(Error::Members(error)) => {
                    (format!("{error}\n  That run is in {}.", folders::keep(folder, entry)?.display()), None)
                }
                Err(Error::Setup(error)) => return Err(error),
            };
        match end.filter(|_| text == self.failure) {
            Some(end) => {
                self.keep().map_err(|error| format!("cannot write {}: {error}", self.kept.display()))?;
                self.last = Some((plan.clone(), end));
            }
            None => self.passed.push(plan.clone()),
        }
        println!("  {}: {text}", counted(plan.faults.len() + plan.client_faults.len(), "fault"));
        Ok(text == self.failure)
    }

    /// Replaces the last failing trial by renaming, so that an interruption leaves no half of one.
    fn keep(&self) -> std::io::Result<()> {
        let replaced = self.run.folder.with_extension("replaced");
        if self.last.is_none() {
            return std::fs::rename(self.run.folder, self.kept);
        }
        std::fs::rename(self.kept, &replaced)?;
        std::fs::rename(self.run.folder, self.kept)?;
        std::fs::remove_dir_all(replaced)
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

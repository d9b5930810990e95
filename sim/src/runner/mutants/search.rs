//! The search for one mutant: how many seeds reach it, and which check finds it.

use std::fmt;
use std::ops::ControlFlow;

use etched::mutants::Mutant;
use sim_world::RealDeadline;

use super::MutantOptions;
use crate::runner::process::{SeedProcess, children_cpu_ms, run_seeds};
use crate::runner::verdict::{GOOD, Verdict};
use crate::runner::{SweepOptions, failure};

const PANIC_CHECK: &str = "cluster:no-panic";
/// Seeds of an unfound mutant that run again without it, to see whether the mutant changed them.
const COMPARED_SEEDS: usize = 3;

/// What the runs with one mutant showed.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// Seeds that ended.
    pub seeds: u64,
    /// Seeds that executed the mutant's hook.
    pub reached: u64,
    /// The number of seeds up to the one that found the mutant, and the check that failed.
    pub found: Option<(u64, String)>,
    /// Seeds that failed by a panic or by a check that the registry does not list.
    pub unexpected: Vec<(u64, String)>,
    /// Whether a run of an unfound mutant differs from the run of the same seed without the mutant.
    pub changed_a_run: bool,
    /// Whether the seed that seemed to find the mutant also fails without it.
    pub fails_anyway: bool,
    pub cpu_ms: u64,
}

/// The result for one mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Found,
    /// The seed that failed has a bug of its own, so it proves nothing about the mutant.
    FailsAnyway,
    /// Runs failed, but only by panics.
    OnlyPanics,
    /// Runs failed, but only by checks that the registry does not list.
    OtherCheck,
    /// The mutant changed a run and no check noticed.
    NoCheck,
    /// The hook was executed, without any effect on the runs that were compared.
    NoEffect,
    NotReached,
}

impl Search {
    pub fn outcome(&self) -> Outcome {
        match (&self.found, self.unexpected.is_empty()) {
            _ if self.fails_anyway => Outcome::FailsAnyway,
            (Some(_), _) => Outcome::Found,
            (None, false) if self.unexpected.iter().all(|(_, check)| check == PANIC_CHECK) => {
                Outcome::OnlyPanics
            }
            (None, false) => Outcome::OtherCheck,
            (None, true) if self.reached == 0 => Outcome::NotReached,
            (None, true) if self.changed_a_run => Outcome::NoCheck,
            (None, true) => Outcome::NoEffect,
        }
    }

    pub fn json(&self, mutant: Mutant) -> serde_json::Value {
        let (seeds, check) = self.found.clone().unwrap_or_default();
        serde_json::json!({ "mutant": mutant.id(), "module": mutant.module(), "scenario": mutant.scenario(),
            "outcome": self.outcome().to_string(), "seeds": self.seeds, "reached": self.reached,
            "found_after": seeds, "check": check, "unexpected": self.unexpected, "cpu_ms": self.cpu_ms })
    }

    fn add(&mut self, mutant: Mutant, number: u64, verdict: Verdict) -> ControlFlow<()> {
        let has_failed = !verdict.is_good();
        self.seeds += 1;
        self.reached += u64::from(verdict.reached > 0 || has_failed);
        if !has_failed {
            return ControlFlow::Continue(());
        }
        let expected = mutant.invariants();
        let is_expected = match expected.is_empty() {
            true => verdict.checker != PANIC_CHECK,
            false => expected.contains(&verdict.checker.as_str()),
        };
        if is_expected {
            self.found = Some((number, verdict.checker));
            return ControlFlow::Break(());
        }
        self.unexpected.push((verdict.seed, verdict.checker));
        ControlFlow::Continue(())
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Outcome::Found => "found",
            Outcome::FailsAnyway => "the seed that fails with it also fails without it",
            Outcome::OnlyPanics => "found only by a panic: a check is missing",
            Outcome::OtherCheck => "found only by other checks than the registry lists",
            Outcome::NoCheck => "reached, not found: a check is missing",
            Outcome::NoEffect => "reached without an effect: a workload is missing",
            Outcome::NotReached => "not reached: a workload is missing",
        })
    }
}

/// Runs seeds with `mutant` until its check fails, or until the seeds or the time end.
pub fn search(mutant: Mutant, options: &MutantOptions, sweep: SweepOptions) -> Result<Search, String> {
    let cpu_before = children_cpu_ms();
    let deadline = options.limit.map(RealDeadline::after);
    let seeds = options.seeds.clone().take_while(|_| !deadline.is_some_and(RealDeadline::has_passed));
    let mut search = Search::default();
    let mut reached = Vec::new();
    let with_mutant = SweepOptions { mutant: Some(mutant), ..sweep };
    run_seeds(mutant.scenario(), seeds, with_mutant, |verdict| {
        if verdict.reached > 0 && reached.len() < COMPARED_SEEDS {
            reached.push((verdict.seed, verdict.digest.clone()));
        }
        let number = verdict.seed - options.seeds.start() + 1;
        Ok(search.add(mutant, number, verdict))
    })?;
    if let Some((number, _)) = search.found {
        let control = SeedProcess::start(mutant.scenario(), options.seeds.start() + (number - 1), None, &[])?;
        if failure::report_unexpected(&control.wait()?, None)? != GOOD {
            (search.found, search.fails_anyway) = (None, true);
        }
    } else if search.unexpected.is_empty() {
        let seeds: Vec<u64> = reached.iter().map(|(seed, _)| *seed).collect();
        let without_mutant = SweepOptions { mutant: None, ..sweep };
        run_seeds(mutant.scenario(), seeds.into_iter(), without_mutant, |verdict| {
            search.changed_a_run |= !reached.contains(&(verdict.seed, verdict.digest));
            Ok(if search.changed_a_run { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
    }
    search.cpu_ms = children_cpu_ms().saturating_sub(cpu_before);
    Ok(search)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(seed: u64, checker: &str, reached: u64) -> Verdict {
        let code = if checker.is_empty() { 0 } else { 10 };
        Verdict { seed, code, checker: checker.to_owned(), reached, ..Verdict::default() }
    }

    #[test]
    fn outcomes_tell_missing_checks_from_missing_workloads() {
        let mutant = Mutant::find("more-off-by-one").expect("registered");
        let outcome = |verdicts: &[(&str, u64)]| {
            let mut search = Search { changed_a_run: true, ..Search::default() };
            for (number, (checker, reached)) in (1..).zip(verdicts) {
                if search.add(mutant, number, verdict(number, checker, *reached)).is_break() {
                    break;
                }
            }
            search.outcome()
        };
        assert_eq!(outcome(&[("", 0), ("kv:correct-response", 1)]), Outcome::Found);
        assert_eq!(outcome(&[("cluster:no-panic", 0), ("", 1)]), Outcome::OnlyPanics);
        assert_eq!(outcome(&[("cluster:liveness", 1), ("cluster:no-panic", 1)]), Outcome::OtherCheck);
        assert_eq!(outcome(&[("", 1), ("", 0)]), Outcome::NoCheck);
        assert_eq!(outcome(&[("", 0)]), Outcome::NotReached);
    }
}

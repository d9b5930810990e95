//! `cargo sim run`: runs seeds of scenarios and sums their verdicts up.

use std::ops::ControlFlow;
use std::time::Duration;

use sim_workloads::scenario::{ExpectedFailure, Scenario};

use super::budget::Budget;
use super::process::{children_cpu_ms, known_length, run_all};
use super::summary::{Summary, is_expected};
use super::verdict::{GOOD, VACUOUS};
use super::{SweepOptions, outcomes};
use super::{failure, verdict::Verdict};
use crate::scenario_files;

/// Failed seeds that run a second time to write their traces. The traces of the others come from `replay`.
const TRACED_FAILURES: usize = 3;

/// What ends a sweep before its last seed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stop {
    pub at_failure: bool,
    /// No seed starts once the finished ones have used this much CPU time.
    pub cpu_seconds: Option<u64>,
}

/// Runs each seed in all scenarios in turn. Returns the exit code: that of the worst failure.
pub fn run(
    names: &[String],
    seeds: impl Iterator<Item = u64>,
    stop: Stop,
    limit: Option<Duration>,
    options: SweepOptions,
) -> Result<i32, String> {
    let scenarios = names.iter().map(|name| scenario_files::load(name)).collect::<Result<Vec<_>, _>>()?;
    for (name, _) in names.iter().zip(&scenarios).filter(|(_, scenario)| scenario.client_faults.is_some()) {
        eprintln!("note: only `chaos -- COMMAND` injects the [client_faults] of {name}");
    }
    let sweep = |scenario| Sweep { scenario, options, summary: Summary::default(), worst: GOOD, cpu_ms: 0 };
    let mut sweeps: Vec<Sweep<'_>> = scenarios.iter().map(sweep).collect();
    let total = known_length(&seeds).and_then(|seeds| seeds.checked_mul(names.len()));
    let budget = Budget::new(limit, stop.cpu_seconds);
    let runs = seeds.flat_map(|seed| names.iter().map(move |name| (name.as_str(), seed)));
    let runs = runs.take_while(|_| !budget.is_spent());
    let (mut done, mut cpu_before) = (0, children_cpu_ms());
    run_all(runs, total, options, |verdict| {
        let sweep = &mut sweeps[done % names.len()];
        sweep.cpu_ms += children_cpu_ms() - cpu_before;
        sweep.add(&verdict)?;
        (done, cpu_before) = (done + 1, children_cpu_ms());
        Ok(if stop.at_failure && sweep.worst != GOOD {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })?;
    let failed: usize = sweeps.iter().map(|sweep| sweep.summary.failures()).sum();
    let cpu_seconds = sweeps.iter().map(|sweep| sweep.cpu_ms).sum::<u64>() as f64 / 1000.0;
    let worst_failure = sweeps.iter().map(|sweep| sweep.worst).max().filter(|code| *code != GOOD);
    let mut worst = GOOD;
    for (sweep, name) in sweeps.into_iter().zip(names).take(done.max(1)) {
        worst = worst.max(sweep.end(name)?);
    }
    if names.len() > 1 && !options.json {
        println!("total: {done} seeds, {failed} failed, {cpu_seconds:.1} CPU seconds");
    }
    if done == 0 {
        return Ok(failure::nothing_ran());
    }
    if worst_failure.is_none() && done < names.len() {
        eprintln!("the time ended before any seed of {} had run; allow more", names[done..].join(", "));
        return Ok(VACUOUS);
    }
    Ok(worst_failure.unwrap_or(worst))
}

struct Sweep<'a> {
    scenario: &'a Scenario,
    options: SweepOptions,
    summary: Summary,
    /// The greatest exit code so far.
    worst: i32,
    cpu_ms: u64,
}

impl Sweep<'_> {
    fn add(&mut self, verdict: &Verdict) -> Result<(), String> {
        self.summary.add(self.scenario, verdict);
        if !verdict.is_good() && !is_expected(self.scenario, verdict) {
            self.worst = self.worst.max(verdict.code);
            let with_trace = self.summary.failures() <= TRACED_FAILURES;
            failure::report(verdict, self.options.mutant, with_trace)?;
        }
        // Last, because a closed pipe ends the command.
        if self.options.json {
            println!("{}", serde_json::to_string(verdict).map_err(|error| error.to_string())?);
        }
        Ok(())
    }

    fn end(self, name: &str) -> Result<i32, String> {
        if !self.options.json {
            println!("{}, {:.1} CPU seconds", self.summary.text(name), self.cpu_ms as f64 / 1000.0);
            if self.options.histogram {
                println!("{}", outcomes::text(&self.summary.histogram));
            }
        }
        if let Some(expected) = &self.scenario.expected_failure {
            return Ok(self.end_with_expected(name, expected));
        }
        // The other scenarios have their own mixes of requests.
        let is_general = name == "everything" && self.options.mutant.is_none();
        let too_rare = self.summary.too_rare(self.scenario).or_else(|| {
            outcomes::too_rare(&self.summary.histogram, self.summary.seeds).filter(|_| is_general)
        });
        if is_general && self.summary.seeds >= outcomes::MIN_SEEDS && too_rare.is_none() && !self.options.json
        {
            println!("{name}: every outcome of a request is frequent enough");
        }
        match too_rare {
            Some(counter) if self.worst == GOOD => {
                eprintln!("{name}: the sweep proves little: {counter}");
                Ok(VACUOUS)
            }
            _ => Ok(self.worst),
        }
    }

    /// The exit code of a scenario with an expected failure: an error if no seed fails any more.
    fn end_with_expected(&self, name: &str, expected: &ExpectedFailure) -> i32 {
        let invariants = expected.invariants.join(", ");
        match self.summary.expected_failures() {
            0 if self.worst == GOOD && self.summary.is_large() => {
                println!("{name}: now passes ({invariants}): remove `expected_failure`");
                VACUOUS
            }
            count => {
                println!("{name}: {count} seeds failed as expected: {}", expected.reason);
                self.worst
            }
        }
    }
}

//! Processes that run one seed each. A process of its own gives every seed the same initial state of
//! process-wide counters in dependencies.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::process::{Command, Output};

use etched::mutants::Mutant;
use sim_world::SIMULATOR_PANIC;

use super::SweepOptions;
use super::child::{self, Child};
use super::futures::Forked;
use super::progress::Progress;
use super::verdict::{COMMAND_ERROR, PANIC, Verdict};
use crate::scenario_files;

/// The arguments with which a process prints its trace, for [`SeedProcess::wait_with_text`].
pub(crate) const PRINT_TRACE: [&str; 2] = ["--trace-file", "/dev/stdout"];

/// A process that runs one seed with the hidden command `one`. Dropping it kills it.
pub struct SeedProcess {
    scenario: String,
    seed: u64,
    child: Child,
}

impl SeedProcess {
    /// Starts a process. `arguments` are further arguments of `one`.
    pub fn start(
        scenario: &str,
        seed: u64,
        mutant: Option<Mutant>,
        arguments: &[&str],
    ) -> Result<Self, String> {
        let command = command(scenario, seed, mutant, arguments)?;
        SeedProcess::spawn(scenario, seed, command, String::new())
    }

    /// As [`SeedProcess::start`], with the text of a plan's file instead of the plan that the seed draws.
    pub(crate) fn start_plan(
        scenario: &str,
        seed: u64,
        plan: String,
        mutant: Option<Mutant>,
        arguments: &[&str],
    ) -> Result<Self, String> {
        let mut command = command(scenario, seed, mutant, arguments)?;
        command.args(["--plan", "-"]);
        SeedProcess::spawn(scenario, seed, command, plan)
    }

    /// As [`SeedProcess::start`], but what a run must not depend on is different: addresses, hash keys,
    /// environment variables and the working folder.
    pub fn start_disturbed(
        scenario: &str,
        seed: u64,
        mutant: Option<Mutant>,
        arguments: &[&str],
    ) -> Result<Self, String> {
        let absolute =
            std::path::absolute(scenario).map_err(|error| error.to_string())?.display().to_string();
        let operand = if scenario_files::is_path(scenario) { &absolute } else { scenario };
        let mut command = command(operand, seed, mutant, arguments)?;
        command.args(["--disturbance", &seed.to_string()]).env_clear().current_dir(std::env::temp_dir());
        command.envs([("LANG", "tr_TR.UTF-8"), ("LC_ALL", "tr_TR.UTF-8"), ("TZ", "Pacific/Chatham")]);
        command.env("FILLER", "x".repeat(1 + seed as usize % 5000));
        SeedProcess::spawn(scenario, seed, command, String::new())
    }

    fn spawn(scenario: &str, seed: u64, command: Command, input: String) -> Result<Self, String> {
        let child = Child::start(command, input)
            .map_err(|error| format!("cannot start a process for seed {seed}: {error}"))?;
        Ok(SeedProcess { scenario: scenario.to_string(), seed, child })
    }

    /// Waits for the verdict. A process that ends without one has panicked, unless it reports an error of the
    /// command, such as an unreadable scenario.
    pub fn wait(self) -> Result<Verdict, String> {
        self.wait_with_text().map(|(verdict, _)| verdict)
    }

    /// The same for a process that may have futures. It has a verdict of its own unless it has forked.
    pub(super) fn wait_for_futures(self) -> Result<Result<Forked, Verdict>, String> {
        let SeedProcess { scenario, seed, child } = self;
        let output = wait(&scenario, child)?;
        match Forked::parse(&String::from_utf8_lossy(&output.stdout)) {
            Some(forked) => Ok(Ok(forked)),
            None => Ok(Err(read_verdict(scenario, seed, &output)?.0)),
        }
    }

    /// Also returns what the process printed before its verdict.
    pub(crate) fn wait_with_text(self) -> Result<(Verdict, String), String> {
        let SeedProcess { scenario, seed, child } = self;
        let output = wait(&scenario, child)?;
        read_verdict(scenario, seed, &output)
    }
}

fn wait(scenario: &str, child: Child) -> Result<Output, String> {
    child.wait().map_err(|error| format!("a run of {scenario} has no verdict: {error}"))
}

/// The verdict in a process's output, and the text before it.
fn read_verdict(scenario: String, seed: u64, output: &Output) -> Result<(Verdict, String), String> {
    let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
    let last_line = text.trim_end().rfind('\n').map_or(0, |at| at + 1);
    if let Ok(verdict) = serde_json::from_str::<Verdict>(&text[last_line..]) {
        text.truncate(last_line);
        return Ok((verdict.checked()?, text));
    }
    if output.status.code() == Some(COMMAND_ERROR) {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_string());
    }
    let (checker, message) = ("cluster:no-panic".to_owned(), panic_message(output));
    Ok((Verdict { scenario, seed, code: PANIC, checker, message, ..Verdict::default() }, text))
}

fn panic_message(output: &Output) -> String {
    let errors = String::from_utf8_lossy(&output.stderr);
    let report = errors.split_once(SIMULATOR_PANIC).map_or(&*errors, |(_, report)| report);
    let lines = report.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<&str> = lines.take_while(|line| !line.starts_with("Replay")).take(6).collect();
    match lines.is_empty() {
        true => format!("the run ends with {}; it may have run out of memory", output.status),
        false => format!("{SIMULATOR_PANIC}{}", lines.join(" | ")),
    }
}

/// CPU time of all processes that this process has started and waited for.
pub fn children_cpu_ms() -> u64 {
    etched::os::children_cpu_time().as_millis() as u64
}

/// The command that runs one seed.
fn command(scenario: &str, seed: u64, mutant: Option<Mutant>, arguments: &[&str]) -> Result<Command, String> {
    let mut command = child::command()?;
    command.args(["one", scenario, &seed.to_string()]).args(arguments);
    if let Some(mutant) = mutant {
        command.args(["--mutant", mutant.id()]);
    }
    Ok(command)
}

/// Runs seeds, `options.jobs` at a time, and passes the verdicts to `judge` in order, until it breaks.
pub fn run_seeds(
    scenario: &str,
    seeds: impl Iterator<Item = u64>,
    options: SweepOptions,
    judge: impl FnMut(Verdict) -> Result<ControlFlow<()>, String>,
) -> Result<(), String> {
    let total = known_length(&seeds);
    run_all(seeds.map(|seed| (scenario, seed)), total, options, judge)
}

/// The number of seeds, unless something else may end them.
pub fn known_length(seeds: &impl Iterator<Item = u64>) -> Option<usize> {
    let (least, most) = seeds.size_hint();
    most.filter(|most| *most == least)
}

/// As [`run_seeds`], for pairs of scenario and seed. `total` is their number.
pub fn run_all<'a>(
    mut runs: impl Iterator<Item = (&'a str, u64)>,
    total: Option<usize>,
    options: SweepOptions,
    mut judge: impl FnMut(Verdict) -> Result<ControlFlow<()>, String>,
) -> Result<(), String> {
    let total = total.map_or(String::new(), |total| format!(" of {total}"));
    let (mut running, mut progress) = (VecDeque::new(), Progress::start());
    let (mut done, mut failed) = (0_u64, 0);
    loop {
        while running.len() < options.jobs
            && let Some((scenario, seed)) = runs.next()
        {
            running.push_back(SeedProcess::start(
                scenario,
                seed,
                options.mutant,
                if options.with_features { &["--features"] } else { &[] },
            )?);
        }
        let Some(next) = running.pop_front() else { return Ok(()) };
        progress
            .show(&format!("{done}{total} seeds, {failed} failed; at {} seed {}", next.scenario, next.seed));
        let verdict = next.wait()?;
        progress.clear();
        done += 1;
        failed += u64::from(!verdict.is_good());
        if judge(verdict)?.is_break() {
            return Ok(());
        }
    }
}

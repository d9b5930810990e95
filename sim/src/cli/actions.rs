//! One function for each command, which passes it the arguments and their defaults. The number of operands is checked.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::arguments::Arguments;
use super::named_run;
use super::values::number;
use crate::chaos::ChaosCommand;
use crate::runner::budget::Budget;
use crate::runner::campaign::CampaignOptions;
use crate::runner::fuzz::FuzzOptions;
use crate::runner::mutants::MutantOptions;
use crate::runner::replay::ReplayOptions;
use crate::runner::run_seed::RunOptions;
use crate::runner::verdict::GOOD;
use crate::runner::{self, SweepOptions};
use crate::{recorded, scenario_files};

/// Exit code of `check` and `chaos` if something is violated.
const VIOLATED: i32 = 1;
const MINUTE: Duration = Duration::from_secs(60);

fn sweep_options(arguments: &Arguments) -> SweepOptions {
    let Arguments { jobs, json, histogram, mutant, .. } = *arguments;
    SweepOptions { with_features: false, jobs: jobs.unwrap_or(2), json, histogram, mutant }
}

/// For commands to which `--for` and `--seconds` mean the same.
fn time_limit(arguments: &Arguments) -> Option<Duration> {
    arguments.limit.into_iter().chain(arguments.seconds).min()
}

fn required_seeds(arguments: &Arguments) -> Result<RangeInclusive<u64>, String> {
    arguments.seeds.clone().ok_or_else(|| "this command needs --seeds, for example --seeds 1..20".to_owned())
}

/// The scenarios in `operands` and those of `--all`, or else `default`.
fn scenarios(operands: &[String], all: bool, default: &[&str]) -> Result<Vec<String>, String> {
    let mut names = operands.to_vec();
    if all {
        names.extend(
            scenario_files::all()?.into_iter().map(|file| file.name).filter(|name| !operands.contains(name)),
        );
    }
    Ok(if names.is_empty() { default.iter().map(|name| name.to_string()).collect() } else { names })
}

/// The operands `DIR [SCENARIO]...`. No scenarios stand for all.
fn folder_and_scenarios(arguments: &Arguments) -> Result<(&Path, Vec<String>), String> {
    let (folder, names) = (&arguments.operands[0], &arguments.operands[1..]);
    if !Path::new(folder).is_dir() && scenario_files::load(folder).is_ok() {
        return Err(format!("{folder} is a scenario; name a directory for the results before it"));
    }
    Ok((Path::new(folder), scenarios(names, arguments.all && !names.is_empty(), &[])?))
}

pub(super) fn run(arguments: &Arguments) -> Result<i32, String> {
    let (names, limit) =
        (scenarios(&arguments.operands, arguments.all, &["everything"])?, time_limit(arguments));
    let last = if arguments.stop.cpu_seconds.is_some() || limit.is_some() { u64::MAX } else { 19 };
    let seeds = arguments.seeds.clone().unwrap_or(0..=last);
    runner::sweep::run(&names, seeds, arguments.stop, limit, sweep_options(arguments))
}

pub(super) fn replay(arguments: &Arguments) -> Result<i32, String> {
    let history = arguments.history.as_deref();
    let options = ReplayOptions { with_trace: arguments.trace, history, is_json: arguments.json };
    runner::replay::run(&named_run::entry(arguments)?, &options)
}

pub(super) fn explain(arguments: &Arguments) -> Result<i32, String> {
    let (entry, words) = (named_run::entry(arguments)?, named_run::words(arguments));
    runner::explain::run(&entry, &words, arguments.html.as_deref(), Budget::new(arguments.limit, None))
}

pub(super) fn shrink(arguments: &Arguments) -> Result<i32, String> {
    let budget = Budget::new(time_limit(arguments).or(Some(MINUTE)), arguments.stop.cpu_seconds);
    runner::shrink::run(named_run::entry(arguments)?, budget, sweep_options(arguments).jobs)
}

pub(super) fn distill(arguments: &Arguments) -> Result<i32, String> {
    runner::fuzz::distill(Path::new(&arguments.operands[0]))
}

pub(super) fn promote(arguments: &Arguments) -> Result<i32, String> {
    runner::corpus::promote(Path::new(&arguments.operands[0]), arguments.about.clone())
}

pub(super) fn fresh(arguments: &Arguments) -> Result<i32, String> {
    let (commit, limit) =
        (arguments.operands.first().map(String::as_str), time_limit(arguments).unwrap_or(MINUTE));
    runner::fresh::run(commit, limit, arguments.stop, sweep_options(arguments))
}

pub(super) fn fuzz(arguments: &Arguments) -> Result<i32, String> {
    let (folder, scenarios) = folder_and_scenarios(arguments)?;
    if let Some(seeds) = arguments.seeds.as_ref().filter(|seeds| seeds.start() != seeds.end()) {
        eprintln!("warning: a search has one seed, so only {} counts; limit it with --for", seeds.start());
    }
    // Searches that share a directory must differ.
    let random = || RandomState::new().hash_one(0) >> 32;
    let options = FuzzOptions {
        scenarios,
        seed: arguments.seeds.as_ref().map_or_else(random, |seeds| *seeds.start()),
        stop: arguments.stop,
        limit: arguments.limit,
        shrink_limit: arguments.seconds.unwrap_or(MINUTE),
        focus: arguments.focus.clone(),
        since: arguments.since.clone(),
        is_cold: arguments.is_cold,
        requires_probes: arguments.requires_probes,
    };
    let jobs = arguments.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
    runner::fuzz::run(folder, &options, SweepOptions { jobs, ..sweep_options(arguments) })
}

pub(super) fn campaign(arguments: &Arguments) -> Result<i32, String> {
    let (folder, scenarios) = folder_and_scenarios(arguments)?;
    let options = CampaignOptions {
        scenarios,
        seeds: arguments.seeds.clone().unwrap_or(0..=u64::MAX),
        part: arguments.part.unwrap_or((0, 1)),
        limit: time_limit(arguments),
    };
    runner::campaign::run(folder, &options, sweep_options(arguments))
}

pub(super) fn corpus(arguments: &Arguments) -> Result<i32, String> {
    runner::corpus::run(arguments.mutant, arguments.seeds.clone())
}

pub(super) fn mutants(arguments: &Arguments) -> Result<i32, String> {
    let options = MutantOptions {
        only: arguments.only.iter().copied().chain(arguments.mutant).collect(),
        seeds: arguments.seeds.clone().unwrap_or(0..=299),
        limit: arguments.seconds,
        report: arguments.report.clone(),
    };
    runner::mutants::run(&options, sweep_options(arguments))
}

pub(super) fn coverage(arguments: &Arguments) -> Result<i32, String> {
    let names = scenarios(&arguments.operands, arguments.all, &["everything", "users"])?;
    runner::coverage::run(&names, &required_seeds(arguments)?, sweep_options(arguments))
}

pub(super) fn meta(arguments: &Arguments) -> Result<i32, String> {
    let mut worst = GOOD;
    for name in scenarios(&arguments.operands, arguments.all, &["everything"])? {
        worst = worst.max(runner::determinism::run(&name, required_seeds(arguments)?, arguments.mutant)?);
    }
    Ok(worst)
}

pub(super) fn describe(arguments: &Arguments) -> Result<i32, String> {
    runner::describe::run(arguments.operands.first().map(String::as_str))
}

pub(super) fn check(arguments: &Arguments) -> Result<i32, String> {
    let paths: Vec<PathBuf> = arguments.operands.iter().map(PathBuf::from).collect();
    Ok(if recorded::check(&paths, arguments.html.as_deref())? { GOOD } else { VIOLATED })
}

pub(super) fn chaos(arguments: &Arguments) -> Result<i32, String> {
    if let Some(extra) = arguments.operands.get(1) {
        return Err(format!("chaos takes one scenario; put -- before a command such as {extra:?}"));
    }
    let command = ChaosCommand {
        server: arguments.server.as_deref(),
        html: arguments.html.as_deref(),
        program: arguments.program.as_deref(),
        shrink_limit: arguments.seconds.unwrap_or(2 * MINUTE),
    };
    let seeds = arguments.seeds.clone().unwrap_or(0..=0);
    crate::chaos::chaos(&arguments.operands[0], seeds, &command)
}

pub(super) fn links(_: &Arguments) -> Result<i32, String> {
    crate::chaos::lend_links().map(|()| GOOD)
}

pub(super) fn one(arguments: &Arguments) -> Result<i32, String> {
    let (scenario, seed) = (&arguments.operands[0], number(&arguments.operands[1])?);
    let Arguments { mutant, disturbance, with_features, .. } = *arguments;
    let trace_file = arguments.trace_file.clone();
    let options = RunOptions { mutant, trace_file, disturbance, with_features, ..RunOptions::default() };
    let picture = arguments.picture.as_deref().zip(arguments.until_ns);
    runner::one::run(scenario, seed, arguments.plan.as_deref(), picture, options)
}

pub(super) fn list(_: &Arguments) -> Result<i32, String> {
    let mut subject = String::new();
    for file in scenario_files::all()?
        .into_iter()
        .chain(scenario_files::long()?)
        .chain(scenario_files::corpus()?)
        .filter(|file| !file.is_plan())
    {
        if file.subject != subject {
            println!("{}{}", if subject.is_empty() { "" } else { "\n" }, file.subject);
            subject.clone_from(&file.subject);
        }
        println!("  {:30} {}", file.name, file.read()?.about);
    }
    Ok(GOOD)
}

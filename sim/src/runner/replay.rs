//! `cargo sim replay` runs one seed in this process and shows its plan and verdict.

use std::path::Path;

use sim_workloads::faults::TimedFault;
use sim_workloads::history_file::ExportedHistory;
use sim_workloads::timeline::Timeline;
use sim_world::watchdog;

use super::entry::Entry;
use super::failure;
use super::run_seed::{self, RunOptions};
use super::verdict::{PANIC, Verdict};
use crate::scenario_files;

fn describe_fault(fault: &TimedFault) -> (u64, String) {
    (fault.at_ms, format!("{} for {} ms", fault.fault, fault.for_ms))
}

fn print_line((at_ms, text): (u64, String)) {
    println!("  {at_ms:6} ms  {text}");
}

/// Runs a plan with the mutant that the entry names. `history` is the file for the clients' requests.
pub fn run(entry: Entry, with_trace: bool, history: Option<&Path>) -> Result<i32, String> {
    let (scenario, mutant) = (&entry.load_scenario()?, entry.mutant()?);
    let (name, seed, plan) = (&entry.scenario, entry.seed, entry.plan);
    if !entry.about.is_empty() {
        println!("{}", entry.about);
    }
    println!("{name} seed {seed}: {:?}, {:?} network", plan.workload, plan.network);
    plan.faults.iter().map(describe_fault).for_each(print_line);
    let trace_file = match with_trace {
        true => Some(failure::folder(name, seed)?.join("trace.txt")),
        false => None,
    };
    let exported = history.map(|_| ExportedHistory::default());
    let options =
        RunOptions { mutant, trace_file: trace_file.clone(), plan: Some(plan), ..RunOptions::default() };
    watchdog::start(PANIC);
    let options = RunOptions { history: exported.clone(), ..options };
    let mut verdict = run_seed::run(name, scenario, seed, options).checked()?;
    // Of two steps in the same millisecond, the fault came first: a request takes longer.
    let mut steps: Vec<_> = verdict.scripted.drain(..).map(|fault| describe_fault(&fault.timed)).collect();
    steps.extend(verdict.requests.drain(..).map(|request| (request.at_ms, request.text)));
    steps.sort_by_key(|(at_ms, _)| *at_ms);
    steps.into_iter().for_each(print_line);
    println!("{}", serde_json::to_string_pretty(&verdict).map_err(|error| error.to_string())?);
    if let Some(path) = trace_file {
        println!("trace in {}", path.display());
    }
    if let Some((path, exported)) = history.zip(exported) {
        let written = std::fs::write(path, exported.text());
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    let with_mutant = mutant.map_or(String::new(), |mutant| format!(" with mutant {}", mutant.id()));
    match verdict.is_good() {
        true => println!("{name} seed {seed} passed{with_mutant}"),
        false => println!("{name} seed {seed} failed{with_mutant}: {}: {}", verdict.checker, verdict.message),
    }
    Ok(verdict.code)
}

/// The hidden command `one`: runs a seed and prints its verdict as one JSON line. The other commands start it
/// in processes of its own. `picture` receives what a page shows of the run, up to a time in ns.
pub fn one(
    name: &str,
    seed: u64,
    plan_file: Option<&Path>,
    picture: Option<(&Path, u64)>,
    options: RunOptions,
) -> Result<i32, String> {
    let (scenario, plan) = match plan_file.map(Entry::read).transpose()? {
        Some(entry) => (entry.load_scenario()?, Some(entry.plan)),
        None => (scenario_files::load(name)?, None),
    };
    let timeline = picture.map_or_else(Timeline::default, |_| Timeline::recording_for_page());
    let options = RunOptions { plan, timeline: timeline.clone(), ..options };
    watchdog::start(PANIC);
    let verdict: Verdict = run_seed::run(name, &scenario, seed, options);
    if let Some((path, end_ns)) = picture {
        let picture = crate::report::picture(&mut timeline.take(), end_ns).to_string();
        std::fs::write(path, picture).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    println!("{}", serde_json::to_string(&verdict).map_err(|error| error.to_string())?);
    Ok(verdict.code)
}

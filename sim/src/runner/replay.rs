//! `cargo sim replay` runs one seed in this process and shows its plan and verdict.

use std::path::Path;

use etched::mutants::Mutant;

use super::entry::Entry;
use super::failure;
use super::run_seed::{self, RunOptions};
use super::verdict::Verdict;
use crate::faults::TimedFault;
use crate::scenario::files;
use crate::timeline::{self, Timeline};

fn print_fault(fault: &TimedFault) {
    println!("  {:6} ms  {} for {} ms", fault.at_ms, fault.fault, fault.for_ms);
}

/// Runs a plan. The mutant that the entry names is active only if it is given.
pub fn run(entry: Entry, mutant: Option<Mutant>, with_trace: bool) -> Result<i32, String> {
    let scenario = &entry.load_scenario()?;
    let (name, seed, plan) = (&entry.scenario, entry.seed, entry.plan);
    if !entry.about.is_empty() {
        println!("{}", entry.about);
    }
    if let Some(id) = entry.mutant.filter(|_| mutant.is_none()) {
        eprintln!("note: this run failed with --mutant {id}, and now runs without it");
    }
    println!("{name} seed {seed}: {:?}, {:?} network", plan.workload, plan.network);
    plan.faults.iter().for_each(print_fault);
    let trace_file = match with_trace {
        true => Some(failure::folder(name, seed)?.join("trace.txt")),
        false => None,
    };
    let options =
        RunOptions { mutant, trace_file: trace_file.clone(), plan: Some(plan), ..RunOptions::default() };
    let mut verdict = run_seed::run(name, scenario, seed, options);
    verdict.scripted.drain(..).for_each(|fault| print_fault(&fault.timed));
    println!("{}", serde_json::to_string_pretty(&verdict).map_err(|error| error.to_string())?);
    if let Some(path) = trace_file {
        println!("trace in {}", path.display());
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
        None => (files::load(name)?, None),
    };
    let timeline = picture.map_or_else(Timeline::default, |_| Timeline::recording_for_page());
    let options = RunOptions { plan, timeline: timeline.clone(), ..options };
    let verdict: Verdict = run_seed::run(name, &scenario, seed, options);
    if let Some((path, end_ns)) = picture {
        let picture = timeline::picture(&mut timeline.take(), end_ns).to_string();
        std::fs::write(path, picture).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    println!("{}", serde_json::to_string(&verdict).map_err(|error| error.to_string())?);
    Ok(verdict.code)
}

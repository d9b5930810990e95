//! `cargo sim replay` runs one seed in this process and shows its plan and verdict.

use std::path::Path;

use sim_workloads::faults::TimedFault;
use sim_workloads::history_file::ExportedHistory;
use sim_world::watchdog;

use super::entry::Entry;
use super::failure;
use super::run_seed::{self, RunOptions};
use super::verdict::{PANIC, Verdict};
use crate::files;

/// What a replay puts out.
pub(crate) struct ReplayOptions<'a> {
    pub with_trace: bool,
    /// The file for the clients' requests.
    pub history: Option<&'a Path>,
    /// Whether the standard output is only the verdict, as a JSON line.
    pub is_json: bool,
}

fn describe_fault(fault: &TimedFault) -> (u64, String) {
    (fault.at_ms, format!("{} for {} ms", fault.fault, fault.for_ms))
}

fn print_line((at_ms, text): (u64, String)) {
    println!("  {at_ms:6} ms  {text}");
}

/// Runs a plan with the mutant that the entry names.
pub(crate) fn run(entry: &Entry, output: &ReplayOptions<'_>) -> Result<i32, String> {
    let (scenario, mutant) = (&entry.load_scenario()?, entry.mutant()?);
    let (name, seed, plan) = (&entry.scenario, entry.seed, Some(entry.plan.clone()));
    let trace_file = match output.with_trace {
        true => Some(failure::folder(&failure::path(name, seed), entry)?.join(failure::TRACE_FILE)),
        false => None,
    };
    if !output.is_json {
        print_plan(entry);
    }
    // Before the run, which may panic.
    match &trace_file {
        Some(path) if output.is_json => eprintln!("trace in {}", path.display()),
        Some(path) => println!("trace in {}", path.display()),
        None => {}
    }
    let exported = output.history.map(|_| ExportedHistory::default());
    let options = RunOptions { mutant, trace_file, plan, history: exported.clone(), ..RunOptions::default() };
    watchdog::start(PANIC);
    let verdict = run_seed::run(name, scenario, seed, options).checked()?;
    let written = output.history.zip(exported).map(|(path, exported)| files::replace(path, exported.text()));
    match output.is_json {
        true => println!("{}", serde_json::to_string(&verdict).map_err(|error| error.to_string())?),
        false => print_verdict(entry, &verdict),
    }
    written.transpose().map(|_| verdict.code)
}

fn print_plan(entry: &Entry) {
    if !entry.about.is_empty() {
        println!("saved as: {}", entry.about);
    }
    println!("{}: {:?}, {:?} network", entry.title(), entry.plan.workload, entry.plan.network);
    entry.plan.faults.iter().map(describe_fault).for_each(print_line);
}

fn print_verdict(entry: &Entry, verdict: &Verdict) {
    // Of two steps in the same millisecond, the fault came first: a request takes longer.
    let mut steps: Vec<_> = verdict.scripted.iter().map(|fault| describe_fault(&fault.timed)).collect();
    steps.extend(verdict.requests.iter().map(|request| (request.at_ms, request.text.clone())));
    steps.sort_by_key(|(at_ms, _)| *at_ms);
    steps.into_iter().for_each(print_line);
    let Verdict { simulated_ms, trace_events, digest, checker, message, .. } = verdict;
    println!("ended at {simulated_ms} ms, after {trace_events} events with the digest {digest}\n");
    let with_mutant = entry.mutant.as_ref().map_or(String::new(), |id| format!(" with mutant {id}"));
    match verdict.is_good() {
        true => println!("{} passed{with_mutant}", entry.title()),
        false => println!("{} failed{with_mutant}: {checker}: {message}", entry.title()),
    }
    if verdict.is_good() && entry.other_build().is_some() {
        println!(
            "The code has changed, so this is not the run that was reported, and its bug may still be there."
        );
    }
}

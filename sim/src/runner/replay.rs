//! `cargo sim replay` runs one seed in this process and shows its plan and verdict.

use std::path::Path;

use etched::mutants::Mutant;

use super::run_seed::{self, RunOptions};
use super::verdict::Verdict;
use super::{corpus, failure};
use crate::scenario::plan::{self, Plan};
use crate::scenario::{Scenario, files};
use crate::timeline::{self, Timeline};

/// Runs a seed with the plan in `plan_file`, or else the one that it draws.
pub fn seed(
    name: &str,
    seed: u64,
    plan_file: Option<&Path>,
    mutant: Option<Mutant>,
    with_trace: bool,
) -> Result<i32, String> {
    let scenario = files::load(name)?;
    let plan = match plan_file {
        Some(path) => corpus::read(path)?.plan,
        None => plan::draw(&scenario, seed),
    };
    replay(name, &scenario, seed, plan, mutant, with_trace)
}

/// Runs the plan of a file: of the corpus, or of a failure's folder.
pub fn file(path: &Path, mutant: Option<Mutant>, with_trace: bool) -> Result<i32, String> {
    let entry = corpus::read(path)?;
    let scenario = files::load(&entry.scenario)?;
    println!("{}", entry.about);
    replay(&entry.scenario, &scenario, entry.seed, entry.plan, mutant, with_trace)
}

fn replay(
    name: &str,
    scenario: &Scenario,
    seed: u64,
    plan: Plan,
    mutant: Option<Mutant>,
    with_trace: bool,
) -> Result<i32, String> {
    println!("{name} seed {seed}: {:?}, {:?} network", plan.workload, plan.network);
    for fault in &plan.faults {
        println!("  {:6} ms  {} for {} ms", fault.at_ms, fault.fault, fault.for_ms);
    }
    let trace_file = match with_trace {
        true => Some(failure::folder(name, seed)?.join("trace.txt")),
        false => None,
    };
    let options =
        RunOptions { mutant, trace_file: trace_file.clone(), plan: Some(plan), ..RunOptions::default() };
    let verdict = run_seed::run(name, scenario, seed, options);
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
    let scenario = files::load(name)?;
    let plan = plan_file.map(corpus::read).transpose()?.map(|entry| entry.plan);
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

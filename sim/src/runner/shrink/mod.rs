//! `cargo sim shrink`: makes the plan of a failing run minimal.

pub(crate) mod reduce;
mod trials;

use std::path::{Path, PathBuf};
use std::time::Duration;

use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;
use sim_world::RealDeadline;

use self::reduce::Reduction;
use self::trials::Trials;
use super::entry::Entry;
use super::verdict::{GOOD, UNFINISHED_SCRIPT, UNMET_EXPECTATION};
use super::{SweepOptions, failure};
use crate::build_info::Build;

/// Time that a run continues after the violation of the plan before. A simpler plan may fail later.
const MARGIN_MS: u64 = 3000;

/// Shrinks a plan, with the mutant that the entry names.
pub fn run(entry: Entry, limit: Duration, options: SweepOptions) -> Result<i32, String> {
    let folder = failure::folder(&entry.scenario, entry.seed)?;
    into_folder(entry, &folder, limit, options).map(|_| GOOD)
}

/// The same, with the result in `folder`. Returns its path.
pub(crate) fn into_folder(
    mut entry: Entry,
    folder: &Path,
    limit: Duration,
    options: SweepOptions,
) -> Result<PathBuf, String> {
    let options = SweepOptions { mutant: entry.mutant()?, ..options };
    let scenario = entry.load_scenario()?;
    entry.build = Some(Build::current());
    let mut trials = Trials::begin(&entry, folder, RealDeadline::after(limit), options)?;
    if trials.failure.checker == UNFINISHED_SCRIPT {
        return Err(format!("there is nothing to shrink: {}", trials.failure.message));
    }
    println!("{} seed {} violates {}", entry.scenario, entry.seed, trials.failure.checker);
    entry.plan.without.clear();
    entry.plan = reduce(entry.plan, &scenario, &mut trials)?;
    entry.about.clone_from(&trials.failure.message);
    let path = folder.join("shrunk.json");
    entry.write(&path)?;
    if trials.is_out_of_time() {
        println!("stopped after {} seconds; --seconds allows more", limit.as_secs());
    }
    for planned in &entry.plan.steps {
        println!("  line {}: {}", planned.line, planned.step);
    }
    println!("{}\n  {}", entry.about, failure::replay_file_command(&path));
    Ok(path)
}

fn reduce(plan: Plan, scenario: &Scenario, trials: &mut Trials) -> Result<Plan, String> {
    type Pass<'a> = fn(&mut Reduction<'a, Trials>) -> Result<(), String>;
    let passes: [Pass<'_>; 4] =
        [Reduction::drop_steps, Reduction::drop_faults, Reduction::drop_clients, Reduction::simplify];
    // Any expectation fails without the steps that prepare it, so they all stay.
    let passes = &passes[usize::from(trials.failure.checker == UNMET_EXPECTATION)..];
    let mut shown = plan.clone();
    let mut reduction = Reduction { plan, oracle: trials };
    end_early(&mut reduction, scenario, MARGIN_MS)?;
    loop {
        let before = reduction.plan.clone();
        for pass in passes {
            pass(&mut reduction)?;
            end_early(&mut reduction, scenario, MARGIN_MS)?;
            report(&mut shown, &reduction.plan, scenario, reduction.oracle.count);
        }
        if reduction.plan == before {
            break;
        }
    }
    end_early(&mut reduction, scenario, 0)?;
    report(&mut shown, &reduction.plan, scenario, reduction.oracle.count);
    Ok(reduction.plan)
}

/// Ends the run `margin_ms` after the violation. If the violation was found after the clients had stopped, tries
/// to stop them earlier.
fn end_early(
    reduction: &mut Reduction<'_, Trials>,
    scenario: &Scenario,
    margin_ms: u64,
) -> Result<(), String> {
    let end_ms = reduction.plan.end_ms.unwrap_or(scenario.duration_ms);
    let violation_ms = reduction.oracle.failure.simulated_ms;
    if violation_ms < end_ms {
        reduction.end_early(&[(violation_ms + margin_ms).next_multiple_of(100).min(end_ms)])
    } else {
        reduction.end_early(&[end_ms / 4, end_ms / 2, end_ms * 3 / 4])
    }
}

/// Prints what has become simpler since the last report: `14 faults -> 2, clients: kv, 9 trials`.
fn report(shown: &mut Plan, plan: &Plan, scenario: &Scenario, trials: u64) {
    if shown == plan {
        return;
    }
    let unit = if shown.steps.is_empty() { "faults" } else { "steps" };
    let faults = match (shown.faults.len() + shown.steps.len(), plan.faults.len() + plan.steps.len()) {
        (before, after) if before == after => format!("{after} {unit}"),
        (before, after) => format!("{before} {unit} -> {after}"),
    };
    let end_ms = plan.end_ms.unwrap_or(scenario.duration_ms);
    println!("  {faults}, clients: {}, {end_ms} ms, {trials} trials", clients(plan, scenario));
    shown.clone_from(plan);
}

/// The kinds of clients of a run.
fn clients(plan: &Plan, scenario: &Scenario) -> String {
    let kinds = [
        ("kv", scenario.clients > 0),
        ("watchers", scenario.watchers > 0 && !plan.without_watchers),
        ("lease holders", !plan.leases.is_empty()),
        ("retrying writers", plan.retries),
        ("election observers", plan.elections),
        ("auth users", scenario.auth_users > 0),
    ];
    kinds.iter().filter(|(_, present)| *present).map(|(kind, _)| *kind).collect::<Vec<_>>().join(", ")
}

//! `cargo sim shrink`: makes the plan of a failing run minimal.

pub(crate) mod reduce;
mod trials;

use std::path::Path;

use sim_workloads::scenario::Scenario;
use sim_workloads::scenario::plan::Plan;

use self::reduce::Reduction;
use self::trials::Trials;
use super::budget::Budget;
use super::entry::Entry;
use super::failure;
use super::verdict::{GOOD, UNFINISHED_SCRIPT, UNMET_EXPECTATION, Verdict};
use crate::build_info::{Build, shell_word};

/// Time that a run continues after the violation of the plan before. A simpler plan may fail later.
const MARGIN_MS: u64 = 3000;

/// Shrinks a plan, with the mutant that the entry names.
pub(crate) fn run(entry: Entry, budget: Budget, jobs: usize) -> Result<i32, String> {
    let verdict = confirm(&entry)?;
    let entry = Entry { about: verdict.message.clone(), build: Some(Build::current()), ..entry };
    let folder = failure::save(&failure::path(&entry.scenario, entry.seed), &entry)?;
    into_file(entry, verdict, &folder.join(failure::SHRUNK_FILE), budget, jobs).map(|()| GOOD)
}

/// Runs the plan as it is, which must fail in a way that can be shrunk.
pub(crate) fn confirm(entry: &Entry) -> Result<Verdict, String> {
    let verdict = entry.start(entry.mutant()?, &[])?.wait()?;
    if verdict.is_good() {
        let mutant = entry.mutant.as_deref().unwrap_or("without a mutant");
        return Err(format!("{} does not fail ({mutant})", entry.title()));
    }
    if !is_possible(&verdict.checker) {
        return Err(format!("there is nothing to shrink: {}", verdict.message));
    }
    Ok(verdict)
}

/// Any script stays unfinished in a run that is short enough.
pub(crate) fn is_possible(invariant: &str) -> bool {
    invariant != UNFINISHED_SCRIPT
}

/// Shrinks a run that has ended with `verdict`, and writes the smallest plan that the budget allowed it to find.
pub(crate) fn into_file(
    mut entry: Entry,
    verdict: Verdict,
    path: &Path,
    budget: Budget,
    jobs: usize,
) -> Result<(), String> {
    let scenario = entry.load_scenario()?;
    println!("{} violates {}", entry.title(), verdict.checker);
    let mut trials = Trials::new(entry.clone(), verdict, budget, jobs);
    entry.plan.without.clear();
    entry.plan = reduce(entry.plan, &scenario, &mut trials)?;
    (entry.about, entry.build) = (trials.failure.message, Some(Build::current()));
    entry.write(path)?;
    if budget.is_spent() {
        let again = failure::command(&format!("shrink {}", shell_word(path.display())), None);
        println!("stopped at the time limit after {} trials; `{again}` continues", trials.count);
    }
    for planned in &entry.plan.steps {
        println!("  line {}: {}", planned.line, planned.step);
    }
    println!("{}\n  {}", entry.about, failure::replay_file_command(path));
    Ok(())
}

fn reduce(plan: Plan, scenario: &Scenario, trials: &mut Trials) -> Result<Plan, String> {
    type Pass<'a> = fn(&mut Reduction<'a, Trials>) -> Result<(), String>;
    let passes: [Pass<'_>; 4] =
        [Reduction::drop_steps, Reduction::drop_faults, Reduction::drop_clients, Reduction::simplify];
    // Any expectation fails without the steps that prepare it, so they all stay.
    let passes = &passes[usize::from(trials.failure.checker == UNMET_EXPECTATION)..];
    let mut shown = plan.clone();
    let mut reduction = Reduction { plan, oracle: trials };
    if !scenario.mistakes.is_empty() {
        reduction.drop_mistakes()?;
        let (before, after) = (shown.mistakes.len(), reduction.plan.mistakes.len());
        println!("  {before} mistakes -> {after}, {} trials", reduction.oracle.count);
        return Ok(reduction.plan);
    }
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
    let present: Vec<&str> = kinds.iter().filter(|(_, present)| *present).map(|(kind, _)| *kind).collect();
    if present.is_empty() { "none".to_owned() } else { present.join(", ") }
}

//! `cargo sim chaos`.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use sim_workloads::scenario::plan::Plan;
use sim_workloads::scenario::{Scenario, client_fault, plan};

use super::faults::is_possible;
use super::fit::fit;
use super::folders::{self, Scratch};
use super::keeper;
use super::run::{Error, Run};
use super::shrink::{counted, shrink};
use super::verdict::{self, Verdict};
use crate::build_info::{self, shell_word};
use crate::recorded;
use crate::report::RunTitle;
use crate::runner::entry::Entry;
use crate::runner::failure::PLAN_FILE;
use crate::runner::verdict::{GOOD, VACUOUS};
use crate::scenario_files;

/// The exit code if a run has failed.
const FAILED: i32 = 1;
const PAGE_FILE: &str = "page.html";

/// The options of the command.
#[derive(Clone, Copy)]
pub struct ChaosCommand<'a> {
    /// The program of the members.
    pub server: Option<&'a Path>,
    /// The file of the run's page.
    pub html: Option<&'a Path>,
    /// The command that runs instead of the simulator's own clients.
    pub program: Option<&'a [String]>,
    /// Time to shrink the faults under which that command fails.
    pub shrink_limit: Duration,
}

/// Runs the plan of a file, or the plans that seeds draw from a scenario. Returns the exit code.
pub fn chaos(operand: &str, seeds: RangeInclusive<u64>, command: &ChaosCommand<'_>) -> Result<i32, String> {
    if !cfg!(target_os = "linux") {
        return Err("chaos runs only on Linux, where /proc shows which member owns a connection".to_owned());
    }
    if command.program.is_some_and(<[String]>::is_empty) {
        return Err("a command is missing after --".to_owned());
    }
    let is_plan =
        Path::new(operand).is_file() && scenario_files::ScenarioFile::open(Path::new(operand))?.is_plan();
    let first =
        if is_plan { Entry::read(Path::new(operand))? } else { Entry::draw(operand, *seeds.start(), None)? };
    let scenario = fit(&first, command.program.is_some())?;
    command.html.map_or(Ok(()), folders::check_writable)?;
    let server = command.server.map_or_else(default_server, Path::to_owned);
    let Some(server) = server.canonicalize().ok().filter(|server| server.is_file()) else {
        let build = "cargo build --release -p etched";
        return Err(format!(
            "cannot find the binary {}; build it with `{build}` or specify it with --server",
            server.display()
        ));
    };
    let scratch = Scratch::create()?;
    keeper::guard(|| scratch.remove())?;
    let (mut command, mut code) = (*command, VACUOUS);
    for seed in if is_plan { first.seed..=first.seed } else { seeds } {
        let plan = if is_plan { first.plan.clone() } else { draw(&scenario, seed, &command) };
        let entry = &announce(Entry { seed, plan, ..first.clone() });
        match one(
            Run { scenario: &scenario, entry, server: &server, folder: &scratch.run_folder() },
            &command,
        )? {
            // The first failure of a program is the one to look at.
            Verdict::Failed(_) if command.program.is_some() => return Ok(FAILED),
            // No later seed may replace the page of the failure.
            Verdict::Failed(_) => (code, command.html) = (FAILED, None),
            Verdict::Passed if code == VACUOUS => code = GOOD,
            Verdict::Passed | Verdict::Untested => {}
        }
    }
    Ok(code)
}

/// A plan without an environment: real processes have that of their machine.
fn draw(scenario: &Scenario, seed: u64, command: &ChaosCommand<'_>) -> Plan {
    let client_faults = command.program.map(|_| client_fault::draw(scenario, seed)).unwrap_or_default();
    Plan { client_faults, ..plan::draw(scenario, seed) }
}

/// The release build of the product, or the binary that is installed beside the simulator.
fn default_server() -> PathBuf {
    match build_info::checkout() {
        Some(checkout) => checkout.join("target/release/etched"),
        None => std::env::current_exe().unwrap_or_default().with_file_name("etched"),
    }
}

/// Drops the random faults that cannot happen, and says what is left.
fn announce(mut entry: Entry) -> Entry {
    let (name, seed, drawn) =
        (scenario_files::short_name(&entry.scenario), entry.seed, entry.plan.faults.len());
    let members = entry.plan.cluster.members;
    entry.plan.faults.retain(|timed| is_possible(&timed.fault, members));
    let plan = &entry.plan;
    let left_out = match drawn - plan.faults.len() {
        0 => String::new(),
        count => format!(" ({count} more cannot happen to real processes)"),
    };
    let faults = counted(plan.faults.len() + plan.client_faults.len(), "fault");
    let faults = match plan.steps.len() {
        0 => faults,
        steps if has_random_faults(plan) => format!("{}, {faults}", counted(steps, "step")),
        steps => counted(steps, "step"),
    };
    println!("{name} seed {seed}: {}, {faults}{left_out}", counted(members as usize, "member"));
    entry
}

fn has_random_faults(plan: &Plan) -> bool {
    !plan.faults.is_empty() || !plan.client_faults.is_empty()
}

/// One run, and the shrinking of its faults if the program fails.
fn one(run: Run<'_>, command: &ChaosCommand<'_>) -> Result<Verdict, String> {
    let print_folder =
        |folder: &Path| println!("The plan, traces, history and logs are in {}.", folder.display());
    let end = match command.program.map_or_else(|| run.with_clients(), |words| run.with_program(words, None))
    {
        Ok(end) => end,
        Err(Error::Setup(error)) => return Err(error),
        Err(Error::Members(error)) => {
            let folder = folders::keep(run.folder, run.entry)?;
            println!("{error}");
            print_folder(&folder);
            return Ok(Verdict::Failed(folder));
        }
    };
    let (verdict, judged) = verdict::judge(run, &end)?;
    let Verdict::Failed(folder) = &verdict else {
        verdict::tell(&judged, &end, &title(run, None, command), command.html.as_slice())?;
        return Ok(verdict);
    };
    let (mut last, page) = (title(run, Some(folder), command), folder.join(PAGE_FILE));
    verdict::tell(&judged, &end, &last, &[&[page.as_path()], command.html.as_slice()].concat())?;
    print_folder(folder);
    let Some((words, program)) = command.program.zip(end.program) else {
        println!("`{} check {}` judges them again.", build_info::program(), shell_word(folder.display()));
        return Ok(verdict);
    };
    let is_own_failure = !program.has_passed && end.script.failure.is_none();
    if is_own_failure && has_random_faults(&run.entry.plan) && !command.shrink_limit.is_zero() {
        println!("\nShrinking the faults:");
        let kept = folder.join("shrunk");
        match shrink(run, words, &program.text, command.shrink_limit, &kept)? {
            Some((plan, end)) => {
                print_kept(&plan);
                println!();
                last = title(run, Some(&kept), command);
                verdict::tell(&recorded::judge_folder(&kept, true)?, &end, &last, &[&kept.join(PAGE_FILE)])?;
            }
            None => println!("  The failure did not repeat with fewer faults."),
        }
    }
    println!(
        "This repeats the faults, but not the timing of the command or the members:\n  {}",
        last.command
    );
    Ok(verdict)
}

/// The title of a run, with the command that repeats the plan in the folder `saved`, or else the seed.
fn title(run: Run<'_>, saved: Option<&Path>, command: &ChaosCommand<'_>) -> RunTitle {
    let Entry { scenario, seed, .. } = run.entry;
    let seeded = format!("{} --seeds {seed}", shell_word(scenario));
    let operand = saved.map_or(seeded, |folder| shell_word(folder.join(PLAN_FILE).display()));
    let mut words = vec![format!("{} chaos {operand}", build_info::program())];
    words.extend(command.server.map(|path| format!("--server {}", shell_word(path.display()))));
    words.extend(command.program.map(|_| "--".to_owned()));
    words.extend(command.program.into_iter().flatten().map(shell_word));
    RunTitle { scenario: scenario.clone(), seed: *seed, command: words.join(" "), ..RunTitle::default() }
}

fn print_kept(plan: &Plan) {
    for timed in &plan.faults {
        println!("  kept: {} at {} ms", timed.fault, timed.at_ms);
    }
    for timed in &plan.client_faults {
        println!("  kept: {} at {} ms", json!(timed.fault).to_string().replace('"', ""), timed.at_ms);
    }
    if !has_random_faults(plan) {
        let how = if plan.steps.is_empty() { "without any fault" } else { "with the script alone" };
        println!("  The command also fails {how}.");
    }
}

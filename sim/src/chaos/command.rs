//! `cargo sim chaos`.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use sim_workloads::scenario::plan::Plan;
use sim_workloads::scenario::{Scenario, client_fault, plan};

use super::faults::is_possible;
use super::processes::OWN_FLAGS;
use super::run::{Error, Run};
use super::shrink::{counted, shrink};
use crate::build_info::{self, shell_word};
use crate::recorded;
use crate::report::RunTitle;
use crate::runner::entry::Entry;
use crate::runner::failure::PLAN_FILE;
use crate::scenario_files;

/// The keys of a scenario that mean the same to real processes, or only shape the plan.
const HONOURED_KEYS: &str = "about members sizes duration_ms liveness_ms swarm varied buggify snapshot_count \
    catchup_entries quota_bytes replaces_lost_members encrypted auth_users auth_stays_disabled flags faults \
    exemptions max_unknown_percent fuzz_weight";
/// Those of the simulator's own clients, which a program replaces.
const CLIENT_KEYS: &str = "clients watchers rate workload";

/// The options of the command.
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

/// Runs the plan of a file, or the plans that seeds draw from a scenario. Returns whether all runs passed.
pub fn chaos(operand: &str, seeds: RangeInclusive<u64>, command: &ChaosCommand<'_>) -> Result<bool, String> {
    if !cfg!(target_os = "linux") {
        return Err("chaos runs only on Linux, where /proc shows which member owns a connection".to_owned());
    }
    if command.program.is_some_and(<[String]>::is_empty) {
        return Err("a command is missing after --".to_owned());
    }
    if let Some(path) = command.html {
        std::fs::write(path, "").map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    let server = command.server.map_or_else(default_server, Path::to_owned);
    let Some(server) = server.canonicalize().ok().filter(|server| server.is_file()) else {
        let build = "cargo build --release -p etched";
        return Err(format!(
            "cannot find the binary {}; build it with `{build}` or specify it with --server",
            server.display()
        ));
    };
    if Path::new(operand).is_file() && scenario_files::ScenarioFile::open(Path::new(operand))?.is_plan() {
        let entry = Entry::read(Path::new(operand))?;
        // A run empties its folder, which must not be the one with the plan.
        let plan = Path::new(operand).canonicalize().map_err(|error| format!("{operand}: {error}"))?;
        let mut folder = folder_of(&entry);
        while folder.canonicalize().is_ok_and(|folder| plan.starts_with(folder)) {
            folder.as_mut_os_string().push("-again");
        }
        return one(entry.clone(), &fit(&entry, command)?, &server, &folder, command);
    }
    let scenario = fit(&Entry::draw(operand, *seeds.start(), None)?, command)?;
    let mut is_good = true;
    for seed in seeds {
        let mut entry = Entry::draw(operand, seed, None)?;
        // Real processes have the environment of their machine.
        entry.plan = plan::draw(&scenario_files::find(operand)?.read()?, seed);
        entry.plan.client_faults =
            command.program.map(|_| client_fault::draw(&scenario, seed)).unwrap_or_default();
        let folder = folder_of(&entry);
        is_good &= one(entry, &scenario, &server, &folder, command)?;
        // The first failure of a program is the one to look at.
        if !is_good && command.program.is_some() {
            break;
        }
    }
    Ok(is_good)
}

/// The release build of the product, or the binary that is installed beside the simulator.
fn default_server() -> PathBuf {
    match build_info::checkout() {
        Some(checkout) => checkout.join("target/release/etched"),
        None => std::env::current_exe().unwrap_or_default().with_file_name("etched"),
    }
}

/// The entry's scenario, if real processes can follow it. Says which of its keys they ignore.
fn fit(entry: &Entry, command: &ChaosCommand<'_>) -> Result<Scenario, String> {
    let (scenario, name) = (entry.load_scenario()?, &entry.scenario);
    if !entry.plan.steps.is_empty() {
        return Err(format!("{name} has steps, which only a simulated run can follow"));
    }
    if let Some(flag) = OWN_FLAGS.into_iter().find(|flag| scenario.flags.contains_key(*flag)) {
        return Err(format!("{name}: chaos gives each member its own `{flag}`; remove it from [flags]"));
    }
    let further = if command.program.is_some() { "client_faults" } else { CLIENT_KEYS };
    let is_honoured =
        |key: &str| HONOURED_KEYS.split(' ').chain(further.split(' ')).any(|known| known == key);
    let (own, usual) = (json!(scenario), json!(Scenario::default()));
    let changed = own.as_object().into_iter().flatten().filter(|(key, value)| usual[key] != **value);
    let ignored: Vec<&str> = changed.map(|(key, _)| key.as_str()).filter(|key| !is_honoured(key)).collect();
    if !ignored.is_empty() {
        eprintln!("note: this run ignores these keys of {name}: {}", ignored.join(", "));
    }
    Ok(scenario)
}

fn folder_of(entry: &Entry) -> PathBuf {
    Path::new("failures").join(format!(
        "chaos-{}-{}",
        scenario_files::short_name(&entry.scenario),
        entry.seed
    ))
}

/// One run. Its folder stays if it fails.
fn one(
    mut entry: Entry,
    scenario: &Scenario,
    server: &Path,
    folder: &Path,
    command: &ChaosCommand<'_>,
) -> Result<bool, String> {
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
    println!("{name} seed {seed}: {}, {faults}{left_out}", counted(members as usize, "member"));
    let run = Run { scenario, seed, plan, server, folder };
    let passed = match command.program {
        Some(words) => run_program(run, &entry, words, command),
        None => run
            .with_clients()
            .and_then(|()| recorded::check(&[folder.to_owned()], command.html).map_err(Error::Setup)),
    };
    let remove = || {
        std::fs::remove_dir_all(folder)
            .map_err(|error| format!("cannot remove {}: {error}", folder.display()))
    };
    match passed {
        Ok(true) => return remove().map(|()| true),
        Ok(false) => {}
        Err(Error::Members(error)) => println!("{error}"),
        Err(Error::Setup(error)) => {
            // The folder may not even exist.
            let _ = remove();
            return Err(error);
        }
    }
    entry.write(&folder.join(PLAN_FILE))?;
    println!("The plan, traces, history and logs are in {}.", folder.display());
    if command.program.is_none() {
        println!("`{} check {}` judges them again.", build_info::program(), shell_word(folder.display()));
    }
    Ok(false)
}

/// Runs a program, and shrinks the faults if it fails. Returns whether it and the members have passed.
fn run_program(
    run: Run<'_>,
    entry: &Entry,
    words: &[String],
    command: &ChaosCommand<'_>,
) -> Result<bool, Error> {
    let title = |operand: String| {
        let server =
            command.server.map_or(String::new(), |path| format!(" --server {}", shell_word(path.display())));
        let words: Vec<String> = words.iter().map(shell_word).collect();
        let command = format!("{} chaos {operand}{server} -- {}", build_info::program(), words.join(" "));
        RunTitle { scenario: entry.scenario.clone(), seed: entry.seed, command, ..RunTitle::default() }
    };
    let end = run.with_program(words, None)?;
    let plan_path = |folder: &Path| shell_word(folder.join(PLAN_FILE).display());
    let seeded = format!("{} --seeds {}", shell_word(&entry.scenario), entry.seed);
    let mut last = title(if end.has_passed { seeded } else { plan_path(run.folder) });
    let has_passed = recorded::check_program(run.folder, &end, &last, command.html).map_err(Error::Setup)?;
    if end.has_passed {
        return Ok(has_passed);
    }
    if !command.shrink_limit.is_zero() {
        println!("\nShrinking the faults:");
        let (trial, kept) = (run.folder.join("trial"), run.folder.join("shrunk"));
        match shrink(Run { folder: &trial, ..run }, words, &end.text, command.shrink_limit, &kept)
            .map_err(Error::Setup)?
        {
            Some(plan) => {
                print_kept(&plan);
                Entry { plan, about: end.text.clone(), ..entry.clone() }
                    .write(&kept.join(PLAN_FILE))
                    .map_err(Error::Setup)?;
                last = title(plan_path(&kept));
                println!();
                recorded::check_program(&kept, &end, &last, None).map_err(Error::Setup)?;
            }
            None => println!("  The failure did not repeat with fewer faults."),
        }
    }
    println!(
        "This repeats the faults, but not the timing of the command or the members:\n  {}",
        last.command
    );
    Ok(false)
}

fn print_kept(plan: &Plan) {
    for timed in &plan.faults {
        println!("  kept: {} at {} ms", timed.fault, timed.at_ms);
    }
    for timed in &plan.client_faults {
        println!("  kept: {} at {} ms", json!(timed.fault).to_string().replace('"', ""), timed.at_ms);
    }
    if plan.faults.is_empty() && plan.client_faults.is_empty() {
        println!("  The command also fails without any fault.");
    }
}

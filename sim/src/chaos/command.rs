//! `cargo sim chaos`.

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use super::faults::is_possible;
use super::run::{ChaosOptions, run};
use crate::build_info;
use crate::runner::entry::Entry;
use crate::scenario::{Scenario, files};

/// Runs the plan of a file, or the plans that seeds draw from a scenario. Returns whether nothing was violated.
pub fn chaos(
    operand: &str,
    seeds: RangeInclusive<u64>,
    server: Option<&Path>,
    html: Option<&Path>,
) -> Result<bool, String> {
    if !cfg!(target_os = "linux") {
        return Err("chaos runs only on Linux, where /proc shows which member owns a connection".to_owned());
    }
    let server = server.map_or_else(default_server, Path::to_owned);
    if !server.is_file() {
        let build = "cargo build --release -p etched";
        return Err(format!(
            "cannot find the binary {}; build it with `{build}` or specify it with --server",
            server.display()
        ));
    }
    if Path::new(operand).is_file() && files::ScenarioFile::open(Path::new(operand))?.is_plan() {
        let entry = Entry::read(Path::new(operand))?;
        return one(&entry, &entry.load_scenario()?, &server, html);
    }
    let scenario = files::load(operand)?;
    let mut is_good = true;
    for seed in seeds {
        let entry = Entry::draw(operand, seed, None)?;
        is_good &= one(&entry, &scenario, &server, html)?;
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

/// One run. Its folder stays if something was violated.
fn one(entry: &Entry, scenario: &Scenario, server: &Path, html: Option<&Path>) -> Result<bool, String> {
    if !entry.plan.steps.is_empty() {
        return Err(format!("{} has steps, which only a simulated run can follow", entry.scenario));
    }
    let mut plan = entry.plan.clone();
    plan.faults.retain(|fault| is_possible(fault.fault.kind()));
    let left_out = entry.plan.faults.len() - plan.faults.len();
    let (name, seed) = (files::short_name(&entry.scenario), entry.seed);
    println!(
        "{name} seed {seed}: {} members, {} faults, {left_out} that only a simulated machine can have",
        plan.cluster.members,
        plan.faults.len()
    );
    let folder = Path::new("failures").join(format!("chaos-{name}-{seed}"));
    let failed = |error: std::io::Error| format!("cannot prepare {}: {error}", folder.display());
    if folder.exists() {
        std::fs::remove_dir_all(&folder).map_err(failed)?;
    }
    std::fs::create_dir_all(&folder).map_err(failed)?;
    entry.write(&folder.join("plan.json"))?;
    let folder = folder.canonicalize().map_err(failed)?;
    let result = run(scenario, seed, &plan, &ChaosOptions { server, folder: &folder, html });
    if result == Ok(true) {
        std::fs::remove_dir_all(&folder).map_err(failed)?;
        return Ok(true);
    }
    if let Err(error) = result {
        println!("{error}");
    }
    println!(
        "Traces, history and logs are in {}. `{} check` judges them again.",
        folder.display(),
        build_info::program()
    );
    Ok(false)
}

//! The options that several commands share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap_derive::Args;
use etched::mutants::Mutant;

use super::values;
use crate::runner::{SweepOptions, sweep};
use crate::scenario_files;

pub(super) const SEEDS: &str = "One seed, or a range with both ends; decimal, or hexadecimal with 0x";

#[derive(Args)]
pub(super) struct Scenarios {
    /// A built-in name (`cargo sim list`), or the path of a file (`cargo sim describe keys`).
    #[arg(value_name = "SCENARIO")]
    names: Vec<String>,
    /// Add all built-in scenarios except the corpus and the long ones.
    #[arg(long)]
    all: bool,
}

impl Scenarios {
    /// Those that were chosen, or else `default`.
    pub fn or(&self, default: &[&str]) -> Result<Vec<String>, String> {
        let mut names = self.names.clone();
        if self.all {
            let all = scenario_files::all()?.into_iter().map(|file| file.name);
            names.extend(all.filter(|name| !self.names.contains(name)));
        }
        Ok(if names.is_empty() { default.iter().map(|name| name.to_string()).collect() } else { names })
    }
}

#[derive(Args)]
pub(super) struct FolderAndScenarios {
    /// The directory for the results.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    #[command(flatten)]
    scenarios: Scenarios,
}

impl FolderAndScenarios {
    /// No scenarios stand for all.
    pub fn get(&self) -> Result<(&Path, Vec<String>), String> {
        let name = self.folder.to_string_lossy();
        if !self.folder.is_dir() && scenario_files::load(&name).is_ok() {
            return Err(format!("{name} is a scenario; name a directory for the results before it"));
        }
        Ok((&self.folder, if self.scenarios.names.is_empty() { Vec::new() } else { self.scenarios.or(&[])? }))
    }
}

#[derive(Args, Clone, Copy)]
pub(super) struct Bug {
    /// Enable a known bug; `cargo sim describe mutants` lists them.
    #[arg(long, value_name = "ID", value_parser = values::mutant)]
    pub mutant: Option<Mutant>,
}

#[derive(Args, Clone, Copy)]
pub(super) struct Jobs {
    /// The number of parallel runs.
    #[arg(long = "jobs", value_name = "N", value_parser = values::jobs, default_value = "2")]
    pub count: usize,
}

impl Jobs {
    pub fn sweep(self, mutant: Option<Mutant>) -> SweepOptions {
        SweepOptions { jobs: self.count, json: false, histogram: false, with_features: false, mutant }
    }
}

#[derive(Args, Clone, Copy)]
pub(super) struct TimeLimit {
    /// Start no run after this time, such as 90s, 30m or 8h.
    #[arg(long = "for", value_name = "TIME", value_parser = values::time)]
    time: Option<Duration>,
    /// The same as --for, in seconds.
    #[arg(long, value_name = "N", value_parser = values::duration)]
    seconds: Option<Duration>,
}

impl TimeLimit {
    pub fn get(self) -> Option<Duration> {
        self.time.into_iter().chain(self.seconds).min()
    }
}

#[derive(Args, Clone, Copy)]
pub(super) struct CpuLimit {
    /// Start no run once the runs have used this much CPU time.
    #[arg(long, value_name = "N", value_parser = values::seconds)]
    pub cpu_seconds: Option<u64>,
}

#[derive(Args, Clone, Copy)]
pub(super) struct Stop {
    #[command(flatten)]
    cpu: CpuLimit,
    /// Stop at the first failure.
    #[arg(long)]
    fail_fast: bool,
}

impl Stop {
    pub fn get(self) -> sweep::Stop {
        sweep::Stop { at_failure: self.fail_fast, cpu_seconds: self.cpu.cpu_seconds }
    }
}

#[derive(Args)]
pub(super) struct Page {
    /// Write a page with a timeline of the run.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

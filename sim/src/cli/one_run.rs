//! The commands that work on a single run.

use std::path::PathBuf;
use std::time::Duration;

use clap_derive::Args;

use super::help::notes;
use super::named_run::NamedRun;
use super::options::{Bug, CpuLimit, Jobs, Page, TimeLimit};
use super::values::{self, MINUTE};
use crate::runner;
use crate::runner::budget::Budget;
use crate::runner::replay::ReplayOptions;
use crate::runner::run_seed::RunOptions;

/// Repeat one run, and show its faults and its verdict.
#[derive(Args)]
#[command(after_help = notes("", "replay 7 partitions --trace"))]
pub(super) struct Replay {
    #[command(flatten)]
    run: NamedRun,
    /// Write every event of the run to a file in failures/.
    #[arg(long)]
    trace: bool,
    /// Write the clients' requests and watches, as JSON lines.
    #[arg(long, value_name = "FILE")]
    history: Option<PathBuf>,
    /// Print only the verdict, with all counters, as a JSON line.
    #[arg(long)]
    json: bool,
}

impl Replay {
    pub fn run(self) -> Result<i32, String> {
        let history = self.history.as_deref();
        let options = ReplayOptions { with_trace: self.trace, history, is_json: self.json };
        runner::replay::run(&self.run.entry()?, &options)
    }
}

/// Show the events that led to a run's violation.
#[derive(Args)]
#[command(after_help = notes(
    "For a run that passes, it shows the faults.",
    "explain failover-read --mutant failed-read-index-counts-as-empty-log --html failure.html",
))]
pub(super) struct Explain {
    #[command(flatten)]
    run: NamedRun,
    #[command(flatten)]
    page: Page,
    /// With --html, limit the search for the fault that the violation needs.
    #[arg(long = "for", value_name = "TIME", value_parser = values::time)]
    limit: Option<Duration>,
}

impl Explain {
    pub fn run(self) -> Result<i32, String> {
        let (entry, words) = (self.run.entry()?, self.run.words());
        runner::explain::run(&entry, &words, self.page.html.as_deref(), Budget::new(self.limit, None))
    }
}

/// Remove faults and clients from a run for as long as it fails.
#[derive(Args)]
#[command(after_help = notes(
    "It stops after a minute by default, and writes shrunk.json into the run's directory in failures/.",
    "shrink failover-read --mutant failed-read-index-counts-as-empty-log --for 30s",
))]
pub(super) struct Shrink {
    #[command(flatten)]
    run: NamedRun,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    limit: TimeLimit,
    #[command(flatten)]
    cpu: CpuLimit,
}

impl Shrink {
    pub fn run(self) -> Result<i32, String> {
        let budget = Budget::new(self.limit.get().or(Some(MINUTE)), self.cpu.cpu_seconds);
        runner::shrink::run(self.run.entry()?, budget, self.jobs.count)
    }
}

/// Run one seed, and print its verdict as a JSON line.
#[derive(Args)]
#[command(after_help = notes("The other commands start it in processes of its own.", "one calm 0"))]
pub(super) struct One {
    scenario: String,
    #[arg(value_parser = values::number)]
    seed: u64,
    #[command(flatten)]
    bug: Bug,
    /// Run this plan; - is the standard input.
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Add what the run reached to the verdict.
    #[arg(long = "features")]
    with_features: bool,
    /// Fork for each of the futures in the first line of the standard input.
    #[arg(long = "futures")]
    has_futures: bool,
    /// Write every event of the run.
    #[arg(long, value_name = "FILE")]
    trace_file: Option<PathBuf>,
    /// Change addresses and hash keys.
    #[arg(long, value_name = "N")]
    disturbance: Option<u64>,
    /// Write what a page shows of the run.
    #[arg(long, value_name = "FILE")]
    picture: Option<PathBuf>,
    /// The end of that picture.
    #[arg(long, value_name = "N")]
    until_ns: Option<u64>,
}

impl One {
    pub fn run(self) -> Result<i32, String> {
        let One { bug: Bug { mutant }, trace_file, disturbance, with_features, .. } = self;
        let options = RunOptions { mutant, trace_file, disturbance, with_features, ..RunOptions::default() };
        let picture = self.picture.as_deref().zip(self.until_ns);
        runner::one::run(&self.scenario, self.seed, self.plan.as_deref(), self.has_futures, picture, options)
    }
}

//! The commands that run a range of seeds.

use std::ops::RangeInclusive;

use clap_derive::Args;

use super::help::notes;
use super::options::{Bug, Jobs, SEEDS, Scenarios, Stop, TimeLimit};
use super::values::{self, MINUTE};
use crate::runner::verdict::GOOD;
use crate::runner::{self, SweepOptions};

#[derive(Args)]
struct Sweep {
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    bug: Bug,
    #[command(flatten)]
    limit: TimeLimit,
    #[command(flatten)]
    stop: Stop,
    /// Show the outcomes of the clients' requests.
    #[arg(long)]
    histogram: bool,
    /// Print each verdict as a JSON line.
    #[arg(long)]
    json: bool,
}

impl Sweep {
    fn options(&self) -> SweepOptions {
        SweepOptions { json: self.json, histogram: self.histogram, ..self.jobs.sweep(self.bug.mutant) }
    }
}

/// Run seeds of scenarios, and summarize the results.
#[derive(Args)]
#[command(after_help = notes(
    "The defaults are `everything` and seeds 0..19, or as many seeds as a time limit allows. \
    A failed seed leaves a directory in failures/ with its scenario, plan, verdict and trace.",
    "run partitions leases --seeds 1..20",
))]
pub(super) struct Run {
    #[arg(long, value_name = "A..B", value_parser = values::seeds, help = SEEDS)]
    seeds: Option<RangeInclusive<u64>>,
    #[command(flatten)]
    scenarios: Scenarios,
    #[command(flatten)]
    sweep: Sweep,
}

impl Run {
    pub fn run(self) -> Result<i32, String> {
        let (limit, stop) = (self.sweep.limit.get(), self.sweep.stop.get());
        let last = if stop.cpu_seconds.is_some() || limit.is_some() { u64::MAX } else { 19 };
        let names = self.scenarios.or(&["everything"])?;
        runner::sweep::run(&names, self.seeds.unwrap_or(0..=last), stop, limit, self.sweep.options())
    }
}

/// Run seeds of `everything` that are derived from a commit.
#[derive(Args)]
#[command(after_help = notes("The defaults are this build's commit and one minute.", "fresh --for 5m"))]
pub(super) struct Fresh {
    /// The commit that determines the seeds.
    commit: Option<String>,
    /// Exit with an error if a seed fails, which is the default.
    #[arg(long = "strict")]
    _strict: bool,
    #[command(flatten)]
    sweep: Sweep,
}

impl Fresh {
    pub fn run(self) -> Result<i32, String> {
        let limit = self.sweep.limit.get().unwrap_or(MINUTE);
        runner::fresh::run(self.commit.as_deref(), limit, self.sweep.stop.get(), self.sweep.options())
    }
}

/// Count the seeds that reach each coverage probe.
#[derive(Args)]
#[command(after_help = notes(
    "A probe marks a rare branch. The default scenarios are `everything` and `users`.",
    "coverage leases --seeds 0..19",
))]
pub(super) struct Coverage {
    #[arg(long, value_name = "A..B", value_parser = values::seeds, help = SEEDS)]
    seeds: RangeInclusive<u64>,
    #[command(flatten)]
    scenarios: Scenarios,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    bug: Bug,
}

impl Coverage {
    pub fn run(self) -> Result<i32, String> {
        let names = self.scenarios.or(&["everything", "users"])?;
        runner::coverage::run(&names, &self.seeds, self.jobs.sweep(self.bug.mutant))
    }
}

/// Run each seed twice, and compare the runs event by event.
#[derive(Args)]
#[command(after_help = notes(
    "It exits with 13 if they differ. The default scenario is `everything`.",
    "meta everything --seeds 1..5",
))]
pub(super) struct Meta {
    #[arg(long, value_name = "A..B", value_parser = values::seeds, help = SEEDS)]
    seeds: RangeInclusive<u64>,
    #[command(flatten)]
    scenarios: Scenarios,
    #[command(flatten)]
    bug: Bug,
}

impl Meta {
    pub fn run(self) -> Result<i32, String> {
        let mut worst = GOOD;
        for name in self.scenarios.or(&["everything"])? {
            worst = worst.max(runner::determinism::run(&name, self.seeds.clone(), self.bug.mutant)?);
        }
        Ok(worst)
    }
}

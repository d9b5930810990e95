//! The commands that search for new failures.

use std::hash::{BuildHasher, RandomState};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap_derive::Args;

use super::help::notes;
use super::options::{Bug, FolderAndScenarios, Jobs, SEEDS, Stop, TimeLimit};
use super::values;
use crate::runner;
use crate::runner::campaign::CampaignOptions;
use crate::runner::component::Format;
use crate::runner::fuzz::FuzzOptions;

/// Search for failures by mutating the runs that reach something new.
#[derive(Args)]
#[command(after_help = notes(
    "By default it searches all scenarios until it is interrupted. DIR holds the corpus and the failures, each \
    shrunk and explained. A later search in DIR resumes, and fails for as long as a saved failure does. The time \
    limits include shrinking.",
    "fuzz results --focus src/node/lease --for 5m",
))]
pub(super) struct Fuzz {
    /// Start no run after this time, such as 90s, 30m or 8h.
    #[arg(long = "for", value_name = "TIME", value_parser = values::time)]
    limit: Option<Duration>,
    #[command(flatten)]
    stop: Stop,
    /// Spend the time on this file or directory of src/, or PATH:LINE, or PATH:FIRST-LAST; repeatable.
    #[arg(long, value_name = "PATH", value_parser = NonEmptyStringValueParser::new())]
    focus: Vec<String>,
    /// The same for the lines changed since COMMIT, including uncommitted ones.
    #[arg(long, value_name = "COMMIT", value_parser = NonEmptyStringValueParser::new())]
    since: Option<String>,
    /// Ignore the built-in starting corpus.
    #[arg(long)]
    cold: bool,
    /// Exit with 14 if a coverage probe is never hit.
    #[arg(long)]
    require_probes: bool,
    /// The time to shrink each failure; 0 also skips the explanation.
    #[arg(long, value_name = "N", value_parser = values::duration, default_value = "60")]
    seconds: Duration,
    /// A single seed for the search's own choices (default: random).
    #[arg(long, value_name = "N", value_parser = values::seeds)]
    seeds: Option<RangeInclusive<u64>>,
    /// The number of parallel runs (default: all cores).
    #[arg(long, value_name = "N", value_parser = values::jobs)]
    jobs: Option<usize>,
    #[command(flatten)]
    operands: FolderAndScenarios,
    #[command(flatten)]
    bug: Bug,
}

impl Fuzz {
    pub fn run(self) -> Result<i32, String> {
        let (folder, scenarios) = self.operands.get()?;
        if let Some(seeds) = self.seeds.as_ref().filter(|seeds| seeds.start() != seeds.end()) {
            eprintln!(
                "warning: a search has one seed, so only {} counts; limit it with --for",
                seeds.start()
            );
        }
        // Searches that share a directory must differ.
        let random = || RandomState::new().hash_one(0) >> 32;
        let options = FuzzOptions {
            scenarios,
            components: crate::fuzz::components(),
            seed: self.seeds.map_or_else(random, |seeds| *seeds.start()),
            stop: self.stop.get(),
            limit: self.limit,
            shrink_limit: self.seconds,
            focus: self.focus,
            since: self.since,
            is_cold: self.cold,
            requires_probes: self.require_probes,
        };
        let count = self.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        runner::fuzz::run(folder, &options, Jobs { count }.sweep(self.bug.mutant))
    }
}

/// Fuzz components of the server, without a cluster.
#[derive(Args)]
#[command(after_help = notes(
    "It runs each component's fuzz target on bytes that it draws from the seeds, until one fails. Without --seeds, \
    it stops after ten seconds by default.",
    "component commands --for 1m",
))]
pub(super) struct Component {
    /// The components to fuzz (default: all).
    #[arg(value_name = "NAME", value_parser = values::component)]
    components: Vec<runner::component::Component>,
    #[arg(long, value_name = "A..B", value_parser = values::seeds, help = SEEDS)]
    seeds: Option<RangeInclusive<u64>>,
    /// The time for each component, such as 90s, 30m or 8h.
    #[arg(long = "for", value_name = "TIME", value_parser = values::time)]
    limit: Option<Duration>,
    #[command(flatten)]
    bug: Bug,
    /// Print each component's outcome as a JSON line.
    #[arg(long)]
    json: bool,
    /// The same, with a line before each seed too.
    #[arg(long, hide = true)]
    each_seed: bool,
}

impl Component {
    pub fn run(self) -> Result<i32, String> {
        let components = if self.components.is_empty() { crate::fuzz::components() } else { self.components };
        let limit = self.limit.or(self.seeds.is_none().then_some(Duration::from_secs(10)));
        let seeds = self.seeds.unwrap_or(0..=u64::MAX);
        let format = match (self.each_seed, self.json) {
            (true, _) => Format::JsonForEachSeed,
            (false, true) => Format::Json,
            (false, false) => Format::Text,
        };
        Ok(runner::component::run(&components, &seeds, limit, self.bug.mutant, format))
    }
}

/// Run seeds for hours, on one machine or many.
#[derive(Args)]
#[command(after_help = notes(
    "By default it runs all scenarios until it is interrupted. It writes DIR/summary.md, shrinks each invariant's \
    first failure, and resumes where it stopped.",
    "campaign results --for 8h --part 0/4",
))]
pub(super) struct Campaign {
    #[command(flatten)]
    limit: TimeLimit,
    #[arg(long, value_name = "A..B", value_parser = values::seeds, help = SEEDS)]
    seeds: Option<RangeInclusive<u64>>,
    /// Run part K of N, counted from 0; give each machine a different part.
    #[arg(long, value_name = "K/N", value_parser = values::part, default_value = "0/1")]
    part: (u64, u64),
    #[command(flatten)]
    operands: FolderAndScenarios,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    bug: Bug,
}

impl Campaign {
    pub fn run(self) -> Result<i32, String> {
        let (folder, scenarios) = self.operands.get()?;
        let seeds = self.seeds.unwrap_or(0..=u64::MAX);
        let options = CampaignOptions { scenarios, seeds, part: self.part, limit: self.limit.get() };
        runner::campaign::run(folder, &options, self.jobs.sweep(self.bug.mutant))
    }
}

/// Regenerate the starting corpus of fuzz from a long search.
#[derive(Args)]
#[command(after_help = notes("Run it in a checkout, with the build that has searched in DIR.", "distill results"))]
pub(super) struct Distill {
    /// The directory of the search.
    dir: PathBuf,
}

impl Distill {
    pub fn run(self) -> Result<i32, String> {
        runner::fuzz::distill(&self.dir)
    }
}

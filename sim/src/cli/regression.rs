//! The commands that check that known bugs are still found.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap_derive::Args;
use etched::mutants::Mutant;

use super::help::notes;
use super::options::Jobs;
use super::values::{self, MutantList};
use crate::runner::mutants::MutantOptions;
use crate::runner::{self, SweepOptions};

/// Check that each regression test passes, and fails with its bug.
#[derive(Args)]
#[command(after_help = notes("The tests are in scenarios/corpus/.", "corpus --mutant rename-trusted"))]
pub(super) struct Corpus {
    /// Check only the tests for this bug.
    #[arg(long, value_name = "ID", value_parser = values::mutant)]
    mutant: Option<Mutant>,
    /// The seeds to try until one fails with the bug (default: 0..7).
    #[arg(long, value_name = "A..B", value_parser = values::seeds)]
    seeds: Option<RangeInclusive<u64>>,
}

impl Corpus {
    pub fn run(self) -> Result<i32, String> {
        runner::corpus::run(self.mutant, self.seeds)
    }
}

/// Add a script or a plan to the regression tests.
#[derive(Args)]
#[command(after_help = notes(
    "It must fail with its mutant, and only with it. A script names that in [regression].",
    "promote bug.toml",
))]
pub(super) struct Promote {
    /// The script or plan.
    file: PathBuf,
    /// For a plan, the bug in a sentence.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    about: Option<String>,
}

impl Promote {
    pub fn run(self) -> Result<i32, String> {
        runner::corpus::promote(&self.file, self.about)
    }
}

/// Enable known bugs one at a time, until a checker finds each.
#[derive(Args)]
#[command(after_help = notes(
    "It exits with 10 if one is missed, or if the seed that finds it also fails without it.",
    "mutants --only ack-before-sync,lease",
))]
pub(super) struct Mutants {
    /// Comma-separated IDs, or modules of src/; repeatable.
    #[arg(long, visible_alias = "mutant", value_name = "LIST", value_parser = values::mutants_named)]
    only: Vec<MutantList>,
    /// The seeds to try for each mutant.
    #[arg(long, value_name = "A..B", value_parser = values::seeds, default_value = "0..299")]
    seeds: RangeInclusive<u64>,
    /// The time limit for each mutant.
    #[arg(long, value_name = "N", value_parser = values::duration)]
    seconds: Option<Duration>,
    /// Write the results to a Markdown file.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Print one JSON line for each mutant.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    jobs: Jobs,
}

impl Mutants {
    pub fn run(self) -> Result<i32, String> {
        let Mutants { only, seeds, seconds, report, json, jobs } = self;
        let options = MutantOptions { only: only.concat(), seeds, limit: seconds, report };
        runner::mutants::run(&options, SweepOptions { json, ..jobs.sweep(None) })
    }
}

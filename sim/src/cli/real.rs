//! The commands for real processes.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use clap_derive::Args;

use super::help::notes;
use super::options::Page;
use super::values;
use crate::chaos::{self, ChaosCommand};
use crate::recorded;
use crate::runner::verdict::GOOD;

/// The exit code of `check` if something is violated.
const VIOLATED: i32 = 1;

/// Check the member traces and client histories of a real run.
#[derive(Args)]
#[command(after_help = notes(
    "Members write traces with --trace-file. It exits with 1 after a violation.",
    "check n1.trace n2.trace n3.trace",
))]
pub(super) struct Check {
    /// A file, or a directory with *.trace and *.history files or one report of etcd's robustness tests.
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    #[command(flatten)]
    page: Page,
}

impl Check {
    pub fn run(self) -> Result<i32, String> {
        Ok(if recorded::check(&self.paths, self.page.html.as_deref())? { GOOD } else { VIOLATED })
    }
}

/// Inject faults into real processes on this machine.
#[derive(Args)]
#[command(after_help = notes(
    "If COMMAND fails, chaos shrinks the faults and exits with 1.",
    "chaos bad-day --seeds 1..5 -- python3 sim/examples/python/counter.py",
))]
pub(super) struct Chaos {
    /// A built-in name (`cargo sim list`), or the path of a scenario or a plan.
    scenario: String,
    #[arg(hide = true)]
    misplaced: Vec<String>,
    /// Your program, as the client. It finds the members in ETCDCTL_ENDPOINTS.
    #[arg(last = true)]
    command: Vec<String>,
    /// The seeds whose faults are injected.
    #[arg(long, value_name = "A..B", value_parser = values::seeds, default_value = "0")]
    seeds: RangeInclusive<u64>,
    /// The server binary (default: target/release/etched).
    #[arg(long, value_name = "FILE")]
    server: Option<PathBuf>,
    /// The time to shrink a failure, or 0 to skip that.
    #[arg(long, value_name = "N", value_parser = values::duration, default_value = "120")]
    seconds: Duration,
    #[command(flatten)]
    page: Page,
}

impl Chaos {
    pub fn run(self) -> Result<i32, String> {
        if let Some(word) = self.misplaced.first() {
            return Err(format!("chaos takes one scenario; put -- before a command such as {word:?}"));
        }
        let command = ChaosCommand {
            server: self.server.as_deref(),
            html: self.page.html.as_deref(),
            // `-- $EMPTY` is a mistake, and must not pass with the built-in clients.
            program: std::env::args_os().any(|word| word == "--").then_some(&self.command),
            shrink_limit: self.seconds,
        };
        chaos::chaos(&self.scenario, self.seeds, &command)
    }
}

/// Lend the proxies of `chaos` to another program.
#[derive(Args)]
#[command(after_help = notes("", "links"))]
pub(super) struct Links;

impl Links {
    pub fn run(self) -> Result<i32, String> {
        chaos::lend_links().map(|()| GOOD)
    }
}

//! The texts of `--help`, and the commands that describe the simulator.

use clap::builder::StyledStr;
use clap_derive::Args;

use crate::build_info::program;
use crate::markdown::wrap;
use crate::runner::verdict::GOOD;
use crate::{runner, scenario_files};

pub(super) const INTRODUCTION: &str = "\
cargo sim runs an Etched cluster and its clients in a simulation, and injects faults: partitions, crashes,
power cuts, slow disks and clock skew. The seed determines everything, so the same seed always gives the same run.

Start with:
  cargo sim run --seeds 1..20   run 20 seeds; each failure prints the command that replays it
  cargo sim list                list the scenarios
  cargo sim COMMAND --help      show a command's options and an example";

pub(super) const EXIT_CODES: &str = "\
Exit codes: 1 check or chaos failed, 2 a wrong command, 10 a member broke an invariant, 11 a wrong response,
12 no recovery after the faults, 13 two runs of one seed differed, 14 too little was tested, 101 a panic,
141 a closed pipe.";

/// What follows the options in a command's help.
pub(super) fn notes(details: &str, example: &str) -> String {
    format!("{}\n\nExample:\n  cargo sim {example}", wrap("", details)).trim_start().to_owned()
}

/// `text`, with the program named as the user has started it.
pub(super) fn as_started(text: &StyledStr) -> String {
    text.to_string().trim_end().replace("cargo sim", &program())
}

/// List the built-in scenarios by subject.
#[derive(Args)]
#[command(after_help = notes("", "list"))]
pub(super) struct List;

impl List {
    pub fn run(self) -> Result<i32, String> {
        let files = [scenario_files::all()?, scenario_files::long()?, scenario_files::corpus()?];
        let mut subject = String::new();
        for file in files.into_iter().flatten().filter(|file| !file.is_plan()) {
            if file.subject != subject {
                println!("{}{}", if subject.is_empty() { "" } else { "\n" }, file.subject);
                subject.clone_from(&file.subject);
            }
            println!("  {:30} {}", file.name, file.read()?.about);
        }
        Ok(GOOD)
    }
}

/// Explain faults, scenario keys, requests, invariants and mutants.
#[derive(Args)]
#[command(after_help = notes(
    "The topics are keys, steps, requests, faults, events, variations, invariants and mutants.",
    "describe bad_block",
))]
pub(super) struct Describe {
    /// A topic, or any entry of a topic. Without one, all names are listed.
    name: Option<String>,
}

impl Describe {
    pub fn run(self) -> Result<i32, String> {
        runner::describe::run(self.name.as_deref())
    }
}

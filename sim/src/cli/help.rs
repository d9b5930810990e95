//! The texts of `--help`.

use super::arguments::value_name;
use super::commands::{self, Command};
use crate::build_info::program;
use crate::markdown::wrap;

const INTRODUCTION: &str = "\
cargo sim runs an Etched cluster and its clients in a simulation, and injects faults: partitions, crashes,
power cuts, slow disks and clock skew. The seed determines everything, so the same seed always gives the same run.

Start with:
  cargo sim run --seeds 1..20   run 20 seeds; each failure prints the command that replays it
  cargo sim list                list the scenarios
  cargo sim COMMAND --help      show a command's options and an example
  cargo sim --version           print the commit of this build";

const SCENARIO: &str =
    "SCENARIO is a built-in name (`cargo sim list`) or the path of a file (`cargo sim describe keys`).";

const EXIT_CODES: &str = "\
Exit codes: 1 check or chaos failed, 2 a wrong command, 10 a member broke an invariant, 11 a wrong response,
12 no recovery after the faults, 13 two runs of one seed differed, 14 too little was tested, 101 a panic,
141 a closed pipe.";

pub(super) fn overview() -> String {
    let line = |command: &Command| format!("  {:10}{}\n", command.name, command.summary);
    let commands: String = commands::ALL.iter().map(line).collect();
    format!("{INTRODUCTION}\n\nCommands:\n{commands}\n{EXIT_CODES}").replace("cargo sim", &program())
}

pub(super) fn of_command(command: &Command) -> String {
    let Command { name, usage, summary, details, options, example, .. } = command;
    let mut parts =
        vec![format!("Usage: cargo sim {name} {usage}"), wrap("", &format!("{summary}. {details}"))];
    parts.extend(usage.contains("SCENARIO").then(|| SCENARIO.to_owned()));
    let line = |(option, meaning): &(&str, &str)| {
        let spelling = format!("{option} {}", value_name(option).expect("a known option"));
        format!("\n{}", wrap(&format!("  {spelling:18}"), meaning))
    };
    if !options.is_empty() {
        parts.push(format!("Options:{}", options.iter().map(line).collect::<String>()));
    }
    parts.push(format!("Example:\n  cargo sim {example}"));
    parts.join("\n\n").replace("cargo sim", &program())
}

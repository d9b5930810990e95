//! The command line of `cargo sim`.
//!
//! Each command is a struct of its options, whose comments are its help, with a method `run` that returns the exit code.

mod help;
mod named_run;
mod one_run;
mod options;
mod real;
mod regression;
mod search;
mod sweeps;
mod values;

use std::io::ErrorKind;
use std::process::ExitCode;

use clap::error::ContextKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use clap_derive::{Parser, Subcommand};

use crate::build_info::{Build, program};
use crate::runner::child;
use crate::runner::verdict::{COMMAND_ERROR, GOOD};
use crate::stdout;

/// What a shell reports for SIGPIPE. It is not 0, because the remaining seeds have not run.
const CLOSED_PIPE: u8 = 141;

#[derive(Parser)]
#[command(bin_name = "cargo sim", about = help::INTRODUCTION, after_help = help::EXIT_CODES)]
struct CommandLine {
    /// Print the commit of this build.
    #[arg(long)]
    version: bool,
    /// The process of the simulator that has started this one.
    #[arg(long, hide = true, value_name = "PID")]
    parent: Option<u64>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    Run(sweeps::Run),
    Replay(one_run::Replay),
    Explain(one_run::Explain),
    Shrink(one_run::Shrink),
    Fuzz(search::Fuzz),
    Component(search::Component),
    Fresh(sweeps::Fresh),
    Campaign(search::Campaign),
    Corpus(regression::Corpus),
    Distill(search::Distill),
    Promote(regression::Promote),
    Mutants(regression::Mutants),
    Coverage(sweeps::Coverage),
    Meta(sweeps::Meta),
    List(help::List),
    Describe(help::Describe),
    Check(real::Check),
    Chaos(real::Chaos),
    #[command(hide = true)]
    One(one_run::One),
    #[command(hide = true)]
    Links(real::Links),
}

impl Command {
    fn run(self) -> Result<i32, String> {
        match self {
            Command::Run(command) => command.run(),
            Command::Replay(command) => command.run(),
            Command::Explain(command) => command.run(),
            Command::Shrink(command) => command.run(),
            Command::Fuzz(command) => command.run(),
            Command::Component(command) => command.run(),
            Command::Fresh(command) => command.run(),
            Command::Campaign(command) => command.run(),
            Command::Corpus(command) => command.run(),
            Command::Distill(command) => command.run(),
            Command::Promote(command) => command.run(),
            Command::Mutants(command) => command.run(),
            Command::Coverage(command) => command.run(),
            Command::Meta(command) => command.run(),
            Command::List(command) => command.run(),
            Command::Describe(command) => command.run(),
            Command::Check(command) => command.run(),
            Command::Chaos(command) => command.run(),
            Command::One(command) => command.run(),
            Command::Links(command) => command.run(),
        }
    }
}

/// The program. Its exit code is that of the worst failure.
pub fn main() -> ExitCode {
    let code = stdout::until_write_fails(|| run().unwrap_or_else(show)).unwrap_or_else(|error| {
        if error.kind() == ErrorKind::BrokenPipe {
            return CLOSED_PIPE.into();
        }
        eprintln!("{}: cannot write the output: {error}", program());
        COMMAND_ERROR
    });
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}

fn run() -> Result<i32, clap::Error> {
    let matches = CommandLine::command().try_get_matches()?;
    let CommandLine { version, parent, command } = CommandLine::from_arg_matches(&matches)?;
    if version {
        println!("etched-sim, {}", Build::current());
        return Ok(GOOD);
    }
    let Some((command, name)) = command.zip(matches.subcommand_name()) else {
        println!("{}", help::as_started(&CommandLine::command().render_help()));
        return Ok(GOOD);
    };
    let result = parent.map_or(Ok(()), child::tie_to_parent).and_then(|()| command.run());
    Ok(result.unwrap_or_else(|error| {
        match parent {
            // The parent reports it as its own.
            Some(_) => eprintln!("{error}"),
            None => eprintln!("{0}: {error}\n`{0} {name} --help` shows the usage.", program()),
        }
        COMMAND_ERROR
    }))
}

/// Prints the help that was asked for, or a mistake in the command line. Returns the exit code.
fn show(mut outcome: clap::Error) -> i32 {
    // It would advise passing an unknown option as an operand.
    outcome.remove(ContextKind::Suggested);
    let text = help::as_started(&outcome.render());
    if outcome.use_stderr() {
        eprintln!("{text}");
        return COMMAND_ERROR;
    }
    println!("{text}");
    GOOD
}

#[test]
fn every_command_has_a_valid_example() {
    for command in CommandLine::command().get_subcommands() {
        let help = command.get_after_help().expect("an example").to_string();
        let (_, example) = help.rsplit_once("cargo ").expect("an example");
        let matches = CommandLine::command().try_get_matches_from(example.split(' ')).expect(example);
        assert_eq!(matches.subcommand_name(), Some(command.get_name()));
        CommandLine::from_arg_matches(&matches).expect(example);
    }
}

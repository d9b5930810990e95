//! The command line of `cargo sim`.
//!
//! To add a command, write its function in `actions.rs` and list it in `commands.rs`. Options are in `arguments.rs`.

mod actions;
mod arguments;
mod commands;
mod help;
mod named_run;
mod values;

use std::io::ErrorKind;
use std::process::ExitCode;

use self::arguments::Words;
use crate::build_info::{Build, program};
use crate::runner::child;
use crate::runner::verdict::{COMMAND_ERROR, GOOD};
use crate::stdout;

/// What a shell reports for SIGPIPE. It is not 0, because the remaining seeds have not run.
const CLOSED_PIPE: u8 = 141;

/// The program. Its exit code is that of the worst failure.
pub fn main() -> ExitCode {
    stdout::until_write_fails(run).unwrap_or_else(|error| {
        if error.kind() == ErrorKind::BrokenPipe {
            return ExitCode::from(CLOSED_PIPE);
        }
        eprintln!("{}: cannot write the output: {error}", program());
        ExitCode::from(COMMAND_ERROR as u8)
    })
}

fn run() -> ExitCode {
    let words = Words::split(std::env::args_os().skip(1));
    let code = dispatch(&words).unwrap_or_else(|error| {
        match words.command.as_deref().map(commands::find) {
            // The parent reports it as its own.
            _ if words.has("--parent") => eprintln!("{error}"),
            Some(Ok(command)) => {
                eprintln!("{0}: {error}\n`{0} {1} --help` shows the usage.", program(), command.name)
            }
            _ => eprintln!("{0}: {error}\n`{0} --help` shows the commands.", program()),
        }
        COMMAND_ERROR
    });
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}

fn dispatch(words: &Words) -> Result<i32, String> {
    let command = words.command.as_deref().map(commands::find);
    if words.wants_help {
        println!("{}", command.and_then(Result::ok).map_or_else(help::overview, help::of_command));
        return Ok(GOOD);
    }
    if words.has("--version") {
        println!("etched-sim, {}", Build::current());
        return Ok(GOOD);
    }
    let arguments = words.parse()?;
    arguments.parent.map_or(Ok(()), child::tie_to_parent)?;
    let command = command.ok_or("a command is missing")??;
    command.check(words)?;
    (command.run)(&arguments)
}

//! The program from the command line to the end of the process.

use std::process::ExitCode;

use super::command_line::{Printed, read_command_line};
use super::notify::Notifier;
use super::supervise::supervise;
use super::util::UtilHost;
use super::{logging, util};
use crate::embed::{Config, Exit, Member};
use crate::os::{
    OsHost, defer_huge_pages, flush_outputs, print_error, replace_process, set_trace_file, stop_signals,
};

/// Runs the program. Exit codes: 0 after a graceful stop, 1 if the member could not start or failed,
/// 2 for an invalid command line.
pub fn main() -> ExitCode {
    // Invalid UTF-8 is replaced, so that the error for it can be printed.
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().skip(1).map(text).collect();
    if let Some(("util", rest)) = arguments.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return util::run(rest);
    }
    let code = match read_command_line(OsHost, arguments.clone(), OsHost.variables())
        .map(|config| start(config, &arguments))
    {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => {
            print_error(&format!("etched: {error}"));
            ExitCode::FAILURE
        }
        Err(Printed { code, out, errors }) => {
            eprint!("{errors}");
            print!("{out}");
            ExitCode::from(code)
        }
    };
    flush_outputs();
    code
}

fn start(mut config: Config, arguments: &[String]) -> Result<(), String> {
    defer_huge_pages();
    logging::start(&config.options.log)?;
    logging::abort_on_panic();
    if let Some(path) = &config.options.trace_file {
        set_trace_file(path)
            .map_err(|error| format!("cannot write --trace-file {}: {error}", path.display()))?;
    }
    let notifier = Notifier::start()?;
    // This thread only waits for signals and for the member.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    runtime.block_on(async {
        let mut signals = stop_signals().map_err(|error| format!("cannot handle signals: {error}"))?;
        loop {
            let exit =
                supervise(&Member::start(config), &mut signals, |state| notifier.notify(state)).await?;
            match exit {
                Exit::Stopped | Exit::Removed => return Ok(()),
                Exit::Restart => config = restart(arguments)?,
            }
        }
    })
}

/// Replaces this process by a new one with the same command line. Where that is not possible, reads the flags again.
fn restart(arguments: &[String]) -> Result<Config, String> {
    let failed = |error: String| format!("cannot restart: {error}; start this member with the same flags");
    flush_outputs();
    replace_process().map_err(|error| failed(error.to_string()))?;
    Config::read(OsHost, arguments.to_vec(), OsHost.variables()).map_err(|error| failed(error.to_string()))
}

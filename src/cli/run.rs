//! The program from the command line to the end of the process.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use futures_util::Stream;

use super::command_line::{Printed, read_command_line};
use super::notify::Notifier;
use super::supervise::supervise;
use super::util::UtilHost;
use super::{logging, util};
use crate::embed::{Config, Error, Exit, Host, Member};
use crate::os::{
    OsHost, defer_huge_pages, fit_allocator, flush_outputs, print_error, set_trace_file, stop_signals,
};
use crate::runtime::ProgramHost;

/// Runs the program. Exit codes: 0 after a graceful stop, 1 if the member could not start or failed,
/// 2 for an invalid command line.
// An inline function is compiled only if it is called. The simulator never calls these, and they would instantiate the
// whole server for the production runtime.
#[cfg_attr(mutants, inline)]
pub fn main() -> ExitCode {
    // Invalid UTF-8 is replaced, so that the error for it can be printed.
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().skip(1).map(text).collect();
    let program = std::env::args_os().next().unwrap_or_default();
    if Path::new(&program).file_stem().is_some_and(|name| name == "etcdutl") {
        return util::run_etcdutl(&arguments);
    }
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
        Err(printed) => print(&printed),
    };
    flush_outputs();
    code
}

fn print(Printed { code, out, errors }: &Printed) -> ExitCode {
    let _ = io::stderr().write_all(errors.as_bytes());
    match io::stdout().write_all(out.as_bytes()) {
        // A reader may close the pipe early, as `head` does.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            print_error(&format!("etched: cannot write the output: {error}"));
            ExitCode::FAILURE
        }
        _ => ExitCode::from(*code),
    }
}

#[cfg_attr(mutants, inline)]
fn start(config: Config, arguments: &[String]) -> Result<(), String> {
    fit_allocator();
    defer_huge_pages();
    logging::start(&config.options.log)?;
    logging::abort_on_panic();
    if let Some(path) = &config.options.trace_file {
        set_trace_file(path)
            .map_err(|error| format!("cannot write --trace-file {}: {error}", path.display()))?;
    }
    // This thread only waits for signals and for the member.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    runtime.block_on(async {
        let signals = stop_signals().map_err(|error| format!("cannot handle signals: {error}"))?;
        run_member(&OsHost, config, signals, || Config::read(OsHost, arguments.to_vec(), OsHost.variables()))
            .await
    })
}

/// Runs the member until it ends for good or one of the named `signals` stops it. `read_again` reads its flags for a
/// restart. Errors: why it has failed.
pub async fn run_member<H: Host + ProgramHost>(
    host: &H,
    mut config: Config<H>,
    mut signals: impl Stream<Item = &'static str> + Unpin,
    read_again: impl Fn() -> Result<Config<H>, Error>,
) -> Result<(), String> {
    let notifier = Notifier::start(host)?;
    loop {
        let exit = supervise(&Member::start(config), &mut signals, |state| notifier.notify(state)).await?;
        match exit {
            Exit::Stopped | Exit::Removed => return Ok(()),
            Exit::Restart => config = restart(host, &read_again)?,
        }
    }
}

/// Replaces this process by a new one with the same command line. Where that is not possible, reads the flags again.
fn restart<H: ProgramHost>(
    host: &H,
    read_again: impl Fn() -> Result<Config<H>, Error>,
) -> Result<Config<H>, String> {
    let failed = |error: String| format!("cannot restart: {error}; start this member with the same flags");
    host.replace_process().map_err(|error| failed(error.to_string()))?;
    read_again().map_err(|error| failed(error.to_string()))
}

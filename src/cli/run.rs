//! The program from the command line to the end of the process.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use futures_util::{Stream, stream};
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use super::command_line::{Printed, read_command_line};
use super::notify::Notifier;
use super::supervise::supervise;
use super::util::UtilHost;
use super::{logging, util};
use crate::embed::{Config, Exit, Member};
use crate::os::{OsHost, defer_huge_pages, flush_outputs, print_error, set_trace_file};

/// Runs the program. Exit codes: 0 after a graceful stop, 1 if the member could not start or failed,
/// 2 for an invalid command line.
pub fn main() -> ExitCode {
    // Invalid UTF-8 is replaced, so that the error for it can be printed.
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().skip(1).map(text).collect();
    if let Some(("util", rest)) = arguments.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return util::run(rest);
    }
    let code = match read_command_line(OsHost, arguments, OsHost.variables()).map(start) {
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

fn start(config: Config) -> Result<(), String> {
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
    let supervised = async {
        let signals = stop_signals().map_err(|error| format!("cannot handle signals: {error}"))?;
        ignore_unused_signals().map_err(|error| format!("cannot handle signals: {error}"))?;
        supervise(&Member::start(config), signals, |state| notifier.notify(state)).await
    };
    match runtime.block_on(supervised)? {
        Exit::Stopped | Exit::Removed => Ok(()),
        Exit::Restart => Err(start_again()),
    }
}

/// Replaces this process by a new one with the same command line. Returns only after an error.
fn start_again() -> String {
    flush_outputs();
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    format!("cannot start again: {error}; start this member with the same flags")
}

/// Go ignores these signals, so tools that rotate logs may send them to etcd.
fn ignore_unused_signals() -> std::io::Result<()> {
    let unused = [Signal::USR1, Signal::USR2, Signal::ALARM, Signal::IO, Signal::POWER, Signal::VTALARM];
    // The handlers stay.
    let mut unused = unused.into_iter().chain([Signal::XCPU, Signal::XFSZ]);
    unused.try_for_each(|unused| signal(SignalKind::from_raw(unused.as_raw())).map(drop))
}

/// SIGTERM and SIGINT from now on.
fn stop_signals() -> std::io::Result<impl Stream<Item = &'static str> + Unpin> {
    let named = |kind, name| {
        let received = signal(kind);
        received.map(|mut it| stream::poll_fn(move |cx| it.poll_recv(cx).map(|got| got.map(|()| name))))
    };
    Ok(stream::select(
        named(SignalKind::terminate(), "terminated")?,
        named(SignalKind::interrupt(), "interrupt")?,
    ))
}

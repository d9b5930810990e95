//! The program from the command line to the end of the process.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use futures_util::FutureExt;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::notify::{READY, STOPPING, notify};
use super::{logging, util};
use crate::config::flags;
use crate::embed::{Config, Error, Exit, GIT_SHA, Member, VERSION};
use crate::os::{OsHost, set_trace_file};
use crate::runtime::{Either, select};
use crate::types::limits::ETCD_VERSION;

/// Runs the program. Exit codes: 0 after a graceful stop, 1 if the member could not start or failed,
/// 2 for an invalid command line.
pub fn main() -> ExitCode {
    // Invalid UTF-8 is replaced, so that the error for it can be printed.
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    let arguments: Vec<String> = std::env::args_os().skip(1).map(text).collect();
    let variables = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    if let Some(("util", rest)) = arguments.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        return util::run(rest);
    }
    let values = <Config>::values(arguments, variables.collect());
    if values.is_on("help") {
        print!("{}", flags::help());
        return ExitCode::SUCCESS;
    }
    if values.is_on("version") {
        print!("{}", version());
        return ExitCode::SUCCESS;
    }
    match Config::from_values(OsHost, &values) {
        Ok(config) if values.is_on("check-config") => check(&config),
        Ok(config) => start(config).map_or_else(|error| fail(1, &error), |()| ExitCode::SUCCESS),
        Err(error) => refuse(&error),
    }
}

fn check(config: &Config) -> ExitCode {
    for warning in &config.options.warnings {
        eprintln!("etched: warning: {warning}");
    }
    if let Err(error) = config.check() {
        return refuse(&error);
    }
    println!("the configuration is valid");
    ExitCode::SUCCESS
}

/// Prints the problems of a configuration.
fn refuse(error: &Error) -> ExitCode {
    fail(2, &error.to_string().replace('\n', "\netched: "))
}

fn fail(code: u8, error: &str) -> ExitCode {
    eprintln!("etched: {error}");
    ExitCode::from(code)
}

/// The lines of `etcd --version`, and Etched's own version.
fn version() -> String {
    let (os, arch) = (std::env::consts::OS, std::env::consts::ARCH);
    format!(
        "etcd Version: {ETCD_VERSION}\nGit SHA: {GIT_SHA}\nGo Version: none (Rust)\nGo OS/Arch: {os}/{arch}\n\
         Etched Version: {VERSION}\n"
    )
}

fn start(config: Config) -> Result<(), String> {
    logging::start(&config.options.log)?;
    logging::abort_on_panic();
    if let Some(path) = &config.options.trace_file {
        set_trace_file(path)
            .map_err(|error| format!("cannot write --trace-file {}: {error}", path.display()))?;
    }
    // This thread only waits for signals and for the member.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start the async runtime: {error}"))?;
    match runtime.block_on(supervise(config))? {
        Exit::Stopped | Exit::Removed => Ok(()),
        Exit::Restart => Err(start_again()),
    }
}

/// Replaces this process by a new one with the same command line. Returns only after an error.
fn start_again() -> String {
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    format!("cannot start again: {error}; start this member with the same flags")
}

/// Runs the member until it ends or a signal stops it, and keeps the service manager informed.
async fn supervise(config: Config) -> Result<Exit, String> {
    let mut signals = StopSignals::subscribe()?;
    let member = Member::start(config);
    let running = async {
        if member.ready().await.is_ok() {
            notify(READY);
        }
        member.stopping().await
    };
    match select(signals.next(), running).await {
        Either::First(signal) => {
            tracing::info!(signal, "received signal; shutting down");
            notify(STOPPING);
            // A recovery may take long, and is as safe to cut short as by a crash.
            if member.node().now_or_never().is_none() {
                return Ok(Exit::Stopped);
            }
        }
        Either::Second(Ok(Exit::Restart)) => {}
        Either::Second(_) => notify(STOPPING),
    }
    match select(signals.next(), member.stop()).await {
        Either::First(again) => {
            Err(format!("received a second signal ({again}) during shutdown; stopped immediately"))
        }
        Either::Second(end) => end.map_err(|error| error.to_string()),
    }
}

/// SIGTERM and SIGINT. A signal that arrives between two calls of `next` is kept.
struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
}

impl StopSignals {
    fn subscribe() -> Result<StopSignals, String> {
        let handle = |kind| signal(kind).map_err(|error| format!("cannot handle signals: {error}"));
        Ok(StopSignals {
            terminate: handle(SignalKind::terminate())?,
            interrupt: handle(SignalKind::interrupt())?,
        })
    }

    async fn next(&mut self) -> &'static str {
        match select(self.terminate.recv(), self.interrupt.recv()).await {
            Either::First(_) => "terminated",
            Either::Second(_) => "interrupt",
        }
    }
}

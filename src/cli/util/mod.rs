//! `etched util`: the operator's commands, which `commands` lists.

mod allowances;
mod backup;
mod backup_check;
mod checkpoint;
mod client;
mod commands;
mod du;
mod etcd_sources;
mod etcdutl;
mod export;
mod first_member;
mod flags;
mod host;
mod link;
mod log;
mod migrate;
mod migrated_members;
mod new_directory;
mod parser;
mod past;
mod preflight;
mod recover;
mod report;
mod restore;
mod rules;
mod status;
mod survivors;
#[cfg(test)]
mod tests;
mod to_json;
mod top;

use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

use serde_json::Value;

use crate::os::{OsHost, keep_owners, raise_open_file_limit};
use commands::Action;
pub(super) use commands::overview;
use flags::Given;
pub use host::UtilHost;
use parser::Stop;

const NO_DOWNGRADE: &str = "this release does not convert data to format 2; go back to 0.1.4 \
                            (docs/operate/upgrade.md, \"Downgrade\"), and run this command with that release";

/// Why a command ended early.
#[derive(Debug)]
enum DumpError {
    /// The output was closed or is full.
    Output(io::Error),
    /// The input cannot be read. One line with the remedy.
    Input(String),
}

impl From<io::Error> for DumpError {
    fn from(error: io::Error) -> Self {
        DumpError::Output(error)
    }
}

impl From<String> for DumpError {
    fn from(error: String) -> Self {
        DumpError::Input(error)
    }
}

/// The output, and whether it reports damage.
struct Lines<W: Write> {
    out: W,
    damaged: bool,
}

impl<W: Write> Lines<W> {
    fn put(&mut self, line: &Value) -> io::Result<()> {
        writeln!(self.out, "{line}")
    }

    /// Prints the text of a command, or passes on why it failed.
    fn print(&mut self, text: Result<String, String>) -> Result<(), DumpError> {
        Ok(self.out.write_all(text.map_err(DumpError::Input)?.as_bytes())?)
    }

    fn damage(&mut self, line: &Value) -> io::Result<()> {
        self.damaged = true;
        self.put(line)
    }
}

/// Runs `etched util ...` with the arguments after `util`.
#[cfg_attr(mutants, inline)]
pub(super) fn run(arguments: &[String]) -> ExitCode {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let (code, error) = run_here(&arguments, &mut io::stdout());
    if let Some(error) = error {
        let _ = writeln!(io::stderr(), "etched util: {error}");
    }
    ExitCode::from(code)
}

/// Runs `etcdutl ...` with the arguments after its name.
#[cfg_attr(mutants, inline)]
pub(super) fn run_etcdutl(arguments: &[String]) -> ExitCode {
    etcdutl::run(arguments, run_here)
}

/// [`run_util`] on this machine.
#[cfg_attr(mutants, inline)]
fn run_here(arguments: &[&str], out: &mut dyn Write) -> (u8, Option<String>) {
    // Each table of a checkpoint stays open. A limit that remains too low is reported by the open that fails.
    let _ = raise_open_file_limit();
    keep_owners();
    match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(run_util(&OsHost, arguments, BufWriter::new(out))),
        Err(error) => (1, Some(format!("cannot start the async runtime: {error}"))),
    }
}

/// Runs a command on `host` and prints to `out`. Returns the exit code, and the message for standard error.
pub async fn run_util<H: UtilHost, W: Write>(host: &H, arguments: &[&str], out: W) -> (u8, Option<String>) {
    let mut lines = Lines { out, damaged: false };
    let printed = match parser::parse(arguments, |path| host.is_dir(Path::new(path))) {
        Ok((action, given)) => execute(host, action, given, &mut lines).await,
        Err(Stop::Help(text)) => lines.print(Ok(text)),
        Err(Stop::Invalid(code, error)) => return (code, Some(error)),
    };
    match printed.and_then(|()| Ok(lines.out.flush()?)) {
        Ok(()) => (u8::from(lines.damaged), None),
        // The reader closed the pipe, as `head` does.
        Err(DumpError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => (0, None),
        Err(DumpError::Output(error)) => (1, Some(format!("cannot write the output: {error}"))),
        Err(DumpError::Input(error)) => (1, Some(error)),
    }
}

async fn execute<W: Write>(
    host: &impl UtilHost,
    action: Action,
    given: Given,
    lines: &mut Lines<W>,
) -> Result<(), DumpError> {
    let text = match action {
        Action::LogDump => return log::dump(host, Path::new(&given.paths[0]), lines),
        Action::CheckpointDump => return checkpoint::dump(host, Path::new(&given.paths[0]), lines),
        Action::Top => return top::run(host, given, &mut lines.out).await,
        Action::Undo => return Box::pin(past::undo::run(host, given, &mut lines.out)).await,
        Action::History => Box::pin(past::history::run(host, given)).await,
        Action::QuotaSet => rules::set_quota(host, given).await,
        Action::LimitSet => rules::set_limits(host, given).await,
        Action::QuotaList | Action::LimitList => rules::list(host, given, action == Action::LimitList).await,
        Action::Du => du::run(host, given).await,
        Action::Recover => recover::run(host, given).await,
        Action::SnapshotStatus => status::run(host, given),
        Action::SnapshotRestore => restore::run(host, given).await,
        Action::BackupStatus => backup::run_status(host, given).await,
        Action::BackupVerify => backup::run_verify(host, given).await,
        Action::BackupCheck => backup_check::run(host, given).await,
        Action::BackupRestore => backup::run_restore(host, given).await,
        Action::Migrate => migrate::run(host, given).await,
        Action::Downgrade => Err(NO_DOWNGRADE.to_owned()),
        Action::Export => export::run(host, given).await,
        Action::Preflight => {
            let _progress = host.progress("rehearsing the takeover", None);
            let report = preflight::run(host, &Vec::from_iter(given.paths.iter().map(String::as_str))).await;
            lines.damaged = report.is_refused;
            Ok(report.text)
        }
    };
    lines.print(text)
}

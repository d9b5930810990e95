//! Commands for a data directory that no member uses.
//!
//! `etched util log dump DIR` and `etched util checkpoint dump DIR` print its contents, one JSON object a line, and
//! change nothing. Damage is reported in a line of kind `damage` and by exit code 1. `etched util recover DIR` removes
//! the damaged end of a log, or begins a new cluster with what the members of an old one have left. `etched util
//! snapshot` and `etched util migrate` take the data of etcd, `etched util backup` that of a continuous backup.
//! `etched util preflight` and `etched util export` come before and after a takeover from etcd, and `etched util
//! downgrade` before the return to an older release.

mod backup;
mod checkpoint;
mod downgrade;
mod etcd_sources;
mod export;
mod flags;
mod host;
mod log;
mod migrate;
mod migrated_members;
mod new_directory;
mod preflight;
mod recover;
mod restore;
mod status;
mod survivors;
#[cfg(test)]
mod tests;
mod to_json;

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;

use crate::embed::directories::MEMBER;
use crate::os::{OsHost, keep_owners, raise_open_file_limit};
pub use host::UtilHost;

const USAGE: &str = "usage: etched util snapshot status FILE, etched util snapshot restore FILE --data-dir=DIR, \
    etched util backup status URL, etched util backup verify URL, \
    etched util backup restore URL --at=REVISION|TIME --data-dir=DIR, \
    etched util migrate ETCD_DATA_DIR... --data-dir=DIR, etched util preflight ETCD_FLAGS..., \
    etched util export DIR... --output=FILE, etched util recover DIR..., etched util downgrade DIR, \
    etched util log dump DIR, or etched util checkpoint dump DIR";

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
    // Each table of a checkpoint stays open. A limit that remains too low is reported by the open that fails.
    let _ = raise_open_file_limit();
    keep_owners();
    let (code, error) = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime.block_on(run_util(&OsHost, &arguments, BufWriter::new(io::stdout()))),
        Err(error) => (1, Some(format!("cannot start the async runtime: {error}"))),
    };
    if let Some(error) = error {
        let _ = writeln!(io::stderr(), "etched util: {error}");
    }
    ExitCode::from(code)
}

/// Runs a command on `host` and prints to `out`. Returns the exit code, and the message for standard error.
pub async fn run_util<H: UtilHost, W: Write>(host: &H, arguments: &[&str], out: W) -> (u8, Option<String>) {
    let mut lines = Lines { out, damaged: false };
    let printed = match arguments {
        ["log", "dump", directory] => log::dump(host, Path::new(directory), &mut lines),
        ["checkpoint", "dump", directory] => checkpoint::dump(host, Path::new(directory), &mut lines),
        ["recover", rest @ ..] => lines.print(recover::run(host, rest).await),
        ["snapshot", "status", rest @ ..] => lines.print(status::run(host, rest)),
        ["snapshot", "restore", rest @ ..] => lines.print(restore::run(host, rest).await),
        ["backup", "status", rest @ ..] => lines.print(backup::run_status(host, rest).await),
        ["backup", "verify", rest @ ..] => lines.print(backup::run_verify(host, rest).await),
        ["backup", "restore", rest @ ..] | ["restore", rest @ ..] => {
            lines.print(backup::run_restore(host, rest).await)
        }
        ["migrate", rest @ ..] => lines.print(migrate::run(host, rest).await),
        ["preflight", rest @ ..] => {
            let report = preflight::run(host, rest).await;
            lines.damaged = report.is_refused;
            lines.print(Ok(report.text))
        }
        ["downgrade", rest @ ..] => lines.print(downgrade::run(host, rest).await),
        ["export", rest @ ..] => lines.print(export::run(host, rest).await),
        _ => return (2, Some(USAGE.to_owned())),
    };
    match printed.and_then(|()| Ok(lines.out.flush()?)) {
        Ok(()) => (u8::from(lines.damaged), None),
        // The reader closed the pipe, as `head` does.
        Err(DumpError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => (0, None),
        Err(DumpError::Output(error)) => (1, Some(format!("cannot write the output: {error}"))),
        Err(DumpError::Input(error)) => (1, Some(error)),
    }
}

/// The folder `name` of the member in `directory`, or `directory` itself if it has no such folder.
fn folder(host: &impl UtilHost, directory: &Path, name: &str) -> PathBuf {
    let inside = [directory.join(name), directory.join(MEMBER).join(name)];
    inside.into_iter().find(|inside| host.is_dir(inside)).unwrap_or_else(|| directory.to_path_buf())
}

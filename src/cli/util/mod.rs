//! Commands for a data directory that no member uses.
//!
//! `etched util log dump DIR` and `etched util checkpoint dump DIR` print its contents, one JSON object a line, and
//! change nothing. Damage is reported in a line of kind `damage` and by exit code 1. `etched util recover DIR` removes
//! the damaged end of a log, or begins a new cluster with what the members of an old one have left. `etched util
//! snapshot` and `etched util migrate` take the data of etcd, `etched util backup` that of a continuous backup.

mod backup;
mod checkpoint;
mod flags;
mod input_file;
mod log;
mod migrate;
mod migrated_members;
mod new_directory;
mod recover;
mod restore;
mod status;
#[cfg(test)]
mod tests;
mod to_json;

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;

const USAGE: &str = "usage: etched util snapshot status FILE, etched util snapshot restore FILE --data-dir=DIR, \
    etched util backup status URL, etched util backup restore URL --at=REVISION|TIME --data-dir=DIR, \
    etched util migrate ETCD_DATA_DIR --data-dir=DIR, etched util recover DIR..., etched util log dump DIR, or \
    etched util checkpoint dump DIR";

/// Why a dump ended early.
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

    fn damage(&mut self, line: &Value) -> io::Result<()> {
        self.damaged = true;
        self.put(line)
    }
}

/// Runs `etched util ...` with the arguments after `util`.
pub(super) fn run(arguments: &[String]) -> ExitCode {
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let mut lines = Lines { out: BufWriter::new(io::stdout().lock()), damaged: false };
    let dumped = match arguments.as_slice() {
        ["log", "dump", directory] => log::dump(Path::new(directory), &mut lines),
        ["recover", rest @ ..] => return print(recover::run(rest)),
        ["snapshot", "status", rest @ ..] => return print(status::run(rest)),
        ["snapshot", "restore", rest @ ..] => return print(restore::run(rest)),
        ["backup", "status", rest @ ..] => return print(backup::run_status(rest)),
        ["backup", "restore", rest @ ..] | ["restore", rest @ ..] => return print(backup::run_restore(rest)),
        ["migrate", rest @ ..] => return print(migrate::run(rest)),
        ["checkpoint", "dump", directory] => checkpoint::dump(Path::new(directory), &mut lines),
        _ => {
            eprintln!("etched util: {USAGE}");
            return ExitCode::from(2);
        }
    };
    match dumped.and_then(|()| Ok(lines.out.flush()?)) {
        Ok(()) => ExitCode::from(u8::from(lines.damaged)),
        // The reader closed the pipe, as `head` does.
        Err(DumpError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Err(DumpError::Output(error)) => {
            eprintln!("etched util: cannot write the dump: {error}");
            ExitCode::from(1)
        }
        Err(DumpError::Input(error)) => {
            eprintln!("etched util: {error}");
            ExitCode::from(1)
        }
    }
}

/// Prints the text of a command, or the reason why it failed.
fn print(result: Result<String, String>) -> ExitCode {
    match result {
        Ok(text) => {
            print!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("etched util: {error}");
            ExitCode::from(1)
        }
    }
}

/// The folder `name` of the member in `directory`, or `directory` itself if it has no such folder.
fn folder(directory: &Path, name: &str) -> PathBuf {
    let inside = [directory.join(name), directory.join(crate::embed::directories::MEMBER).join(name)];
    inside.into_iter().find(|inside| inside.is_dir()).unwrap_or_else(|| directory.to_path_buf())
}

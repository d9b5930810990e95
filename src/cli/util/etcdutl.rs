//! The program under the name `etcdutl`: its commands for snapshots are those of `etched util`.

use std::io::{self, Write};
use std::process::ExitCode;

use super::commands::{Action, COMMANDS};
use crate::config::duration;
use crate::types::limits::ETCD_VERSION;

const HELP: &str = "\
This is Etched's etcdutl. It writes data directories for Etched, not for etcd.

Usage:
  etcdutl snapshot restore FILE  Create a data directory from a snapshot
  etcdutl snapshot status FILE   Print the summary of a snapshot
  etcdutl version                Print the version of etcd whose API Etched has

The snapshot commands have their own --help. For all other tools, see etched util --help.
";

/// The other commands of etcdutl, and what to do instead.
const MISSING: [(&str, &str); 4] = [
    ("defrag", "start the member and run etcdctl defrag, during which it keeps serving"),
    ("hashkv", "start the member and run etcdctl endpoint hashkv, or use etcd's etcdutl on a snapshot"),
    ("migrate", "a member converts its files when it starts; to return to etcd, use etched util export"),
    ("completion", "generate the script with etcd's etcdutl"),
];

/// A command line. As in etcdutl, flags may come before the command.
#[derive(Default)]
struct Line<'a> {
    /// The command and its operands.
    words: Vec<&'a str>,
    /// `--write-out`, which every command accepts and only `snapshot status` uses.
    format: Vec<&'a str>,
    flags: Vec<&'a str>,
}

impl<'a> Line<'a> {
    fn read(arguments: &'a [String]) -> Result<Self, String> {
        let (mut line, mut arguments) = (Line::default(), arguments.iter().map(String::as_str));
        while let Some(argument) = arguments.next() {
            let (name, value) = argument.split_once('=').map_or((argument, None), |it| (it.0, Some(it.1)));
            match name {
                "--" => line.words.extend(arguments.by_ref()),
                "--timeout" => check_timeout(value.or_else(|| arguments.next()))?,
                "-w" | "--write-out" if value.is_none() => {
                    line.format = [argument].into_iter().chain(arguments.next()).collect();
                }
                _ if name == "--write-out" || name.starts_with("-w") => line.format = vec![argument],
                _ if name.starts_with('-') => {
                    line.flags.push(argument);
                    line.flags.extend(arguments.by_ref().take(usize::from(takes_value(argument))));
                }
                _ => line.words.push(argument),
            }
        }
        Ok(line)
    }
}

/// It limits the wait for a lock on the snapshot file, and Etched takes none.
fn check_timeout(value: Option<&str>) -> Result<(), String> {
    let timeout = value.and_then(duration::parse);
    timeout.map(drop).ok_or_else(|| "--timeout must be a duration such as 10s".to_owned())
}

fn takes_value(argument: &str) -> bool {
    let restore = COMMANDS.iter().filter(|command| command.action == Action::SnapshotRestore);
    let mut flags = restore.flat_map(|command| command.flags());
    flags.any(|flag| flag.value.is_some() && flag.name == argument.trim_start_matches('-'))
}

/// Runs a command line without the program's name. `util` runs one of `etched util` with the given output.
pub(super) fn run(
    arguments: &[String],
    util: impl FnOnce(&[&str], &mut dyn Write) -> (u8, Option<String>),
) -> ExitCode {
    let (code, error) = match Line::read(arguments) {
        Ok(line) => execute(line, util),
        Err(error) => (1, Some(error)),
    };
    if let Some(error) = error {
        let _ = writeln!(io::stderr(), "Error: {error}");
    }
    ExitCode::from(code)
}

fn execute(
    Line { mut words, format, mut flags }: Line<'_>,
    util: impl FnOnce(&[&str], &mut dyn Write) -> (u8, Option<String>),
) -> (u8, Option<String>) {
    if words.first() == Some(&"help") {
        words.remove(0);
        flags.push("--help");
    }
    let asks_for_help = flags.iter().any(|flag| ["-h", "--help"].contains(flag));
    match words[..] {
        ["snapshot", command @ ("status" | "restore"), ref operands @ ..] => {
            let format = if command == "status" { &format[..] } else { &[] };
            // The flags come last unless an operand looks like one, so that a missing value is reported.
            let line = match operands.iter().any(|operand| operand.starts_with('-')) {
                true => [&words[..2], format, &flags, &["--"], operands].concat(),
                false => [&words[..], format, &flags].concat(),
            };
            // etcdutl only logs a restore, and a script may use the standard output for something else.
            match command == "restore" && !asks_for_help {
                true => util(&line, &mut io::stderr()),
                false => util(&line, &mut io::stdout()),
            }
        }
        [] | ["snapshot" | "version"] if asks_for_help => print(HELP),
        [] | ["version"] if let Some(flag) = flags.first() => {
            (1, Some(format!("unknown flag {flag:?}; see etcdutl --help")))
        }
        [] => print(HELP),
        ["version"] => {
            let api = ETCD_VERSION.rsplit_once('.').map_or(ETCD_VERSION, |(minor, _)| minor);
            print(&format!("etcdutl version: {ETCD_VERSION}\nAPI version: {api}\n"))
        }
        [command, ..] if let Some((_, remedy)) = MISSING.iter().find(|(name, _)| *name == command) => {
            (1, Some(format!("Etched's etcdutl has no command {command}; {remedy}")))
        }
        _ => (1, Some(format!("unknown command {:?}; see etcdutl --help", words.join(" ")))),
    }
}

fn print(text: &str) -> (u8, Option<String>) {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            (1, Some(format!("cannot write the output: {error}")))
        }
        _ => (0, None),
    }
}

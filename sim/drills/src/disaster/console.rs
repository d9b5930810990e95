//! The operator's machine. Each command is a process, after which the machine loses power: only durable files count.

use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::legacy::peek_state;
use etched::runtime::Disk;
use etched::state::View;
use etched::store::wal::{Wal, WalOptions};
use etched::types::LogEntry;
use serde_json::Value;
use sim_check::{Checked, Violation, violation};
use sim_member::host::SimHost;
use sim_member::program::run_util;
use sim_world::{DiskFaults, Files, NodeId, SimRuntime, lock};

/// Stands for a space inside an argument.
pub const SPACE: &str = "␣";
/// The time, and the number of disk operations, after which the operator gives up a command.
const PATIENCE_NS: u64 = 300_000_000_000;
const MAX_OPERATIONS: u64 = 100_000;

/// What happens to the machine during a command.
#[derive(Clone, Copy, Debug)]
pub enum Mishap {
    None,
    /// After this number of disk operations.
    PowerCut(u64),
    DiskErrors,
    /// Writes to standard output fail.
    BrokenOutput(ErrorKind),
}

struct BrokenOutput(ErrorKind);

impl Write for BrokenOutput {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The result of a command.
pub struct Output {
    command: String,
    /// The exit code; `None` if the process died.
    pub code: Option<u8>,
    /// Standard output, then standard error.
    pub text: String,
    pub files: Files,
    pub disk_operations: u64,
}

pub struct Console(SimHost);

impl Console {
    pub fn new(host: SimHost) -> Console {
        Console(host)
    }

    pub fn node(&self) -> NodeId {
        self.0.node
    }

    /// The path of a file of [`Console::run`].
    pub fn path(&self, name: impl fmt::Display) -> String {
        format!("{}/{name}", self.0.node.mount_point())
    }

    /// Runs `etched util COMMAND` on a disk with `files`.
    pub async fn run(&self, command: &str, files: &Files, mishap: Mishap) -> Output {
        let SimHost { world, node, .. } = &self.0;
        let (host, line, before) = (self.0.clone(), command.to_owned(), world.disk(*node).operations());
        let program = async move {
            let words: Vec<String> = line.split_whitespace().map(|word| word.replace(SPACE, " ")).collect();
            let (arguments, mut text): (Vec<&str>, Vec<u8>) =
                (words.iter().map(String::as_str).collect(), Vec::new());
            let out: &mut (dyn Write + Send) = match mishap {
                Mishap::BrokenOutput(fault) => &mut BrokenOutput(fault),
                _ => &mut text,
            };
            let (code, error) = run_util(&host, &arguments, out).await;
            (Some(code), String::from_utf8_lossy(&text).into_owned() + &error.unwrap_or_default())
        };
        world.note(*node, &format!("etched util {command}"));
        let ended = self.process(files, mishap, program).await;
        let (code, text) =
            ended.unwrap_or_else(|| (None, format!("{:?}", world.deaths().pop().map(|it| it.cause))));
        world.note(*node, &(code, &text));
        let disk = world.disk(*node);
        let (files, disk_operations) = (disk.durable_files(), disk.operations() - before);
        Output { command: command.to_owned(), code, text, files, disk_operations }
    }

    /// The state in the checkpoint of a data directory.
    pub async fn load(&self, directory: &Files) -> Result<View, String> {
        let host = self.0.clone();
        let program = async move {
            let opened =
                peek_state::<SimRuntime>(&host.world.disk_of(host.node).subdirectory("member")).await;
            opened.map(|loaded| loaded.map(|it| it.state.view())).map_err(|error| error.to_string())
        };
        let loaded = self.process(directory, Mishap::None, program).await.transpose()?;
        loaded.flatten().ok_or_else(|| "has no checkpoint".to_owned())
    }

    /// A data directory with one more entry in its log.
    pub async fn append(&self, directory: &Files, entry: LogEntry) -> Files {
        let disk = self.0.world.disk_of(self.0.node).subdirectory("member");
        let program = async move {
            let options = WalOptions { segment_bytes: 8192, ..WalOptions::default() };
            let (wal, _) = Wal::<SimRuntime>::open(disk, options).await.ok()?;
            wal.append(vec![entry], drop);
            wal.flush().await.ok()
        };
        self.process(directory, Mishap::None, program).await;
        self.0.world.disk(self.0.node).durable_files()
    }

    async fn process<T: Send + 'static>(
        &self,
        files: &Files,
        mishap: Mishap,
        program: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (world, node, result) = (&self.0.world, self.0.node, Arc::new(Mutex::new(None)));
        let (disk, slot) = (world.disk(node), result.clone());
        disk.set_files(files);
        disk.set_faults(DiskFaults::default());
        world.start(node, async move {
            let value = program.await;
            *lock(&slot) = Some(value);
        });
        match mishap {
            Mishap::None | Mishap::BrokenOutput(_) => {}
            Mishap::PowerCut(operations) => disk.cut_after(operations),
            Mishap::DiskErrors => {
                disk.set_faults(DiskFaults {
                    error_ppm: 5000,
                    sync_error_ppm: 80_000,
                    ..DiskFaults::default()
                });
            }
        }
        let (deadline_ns, last_operation) =
            (world.now_ns() + PATIENCE_NS, disk.operations() + MAX_OPERATIONS);
        while world.is_alive(node) && world.now_ns() < deadline_ns && disk.operations() < last_operation {
            world.sleep(Duration::from_millis(10)).await;
        }
        world.power_cut(node);
        lock(&result).take()
    }
}

impl Output {
    pub fn expect_success(self, invariant: &'static str) -> Result<Output, Violation> {
        if self.code == Some(0) { Ok(self) } else { Err(Violation::new(invariant, self.to_string())) }
    }

    /// The command must have printed `part`.
    pub fn expect(&self, part: &str) -> Checked {
        if !self.text.contains(part) {
            violation!("cluster:runbook", "expected {part:?}, but {self}");
        }
        Ok(())
    }

    /// The text between the first `before` and the next `after`. Empty if there is none.
    pub fn between(&self, before: &str, after: &str) -> &str {
        self.text.split_once(before).and_then(|(_, rest)| rest.split_once(after)).map_or("", |(part, _)| part)
    }

    /// The lines of a dump.
    pub fn lines(&self) -> impl Iterator<Item = Value> {
        self.text.lines().map(|line| serde_json::from_str(line).unwrap_or_default())
    }

    /// The files in `folder` after the command.
    pub fn folder(&self, folder: impl fmt::Display) -> Files {
        let prefix = format!("{folder}/");
        let inside = |(path, bytes): (&String, &Vec<u8>)| {
            Some((path.strip_prefix(&prefix).filter(|rest| !rest.is_empty())?.to_owned(), bytes.clone()))
        };
        self.files.iter().filter_map(inside).collect()
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = self.code.map_or("died".to_owned(), |code| format!("exited with {code}"));
        write!(f, "`etched util {}` {end}: {:.700}", self.command, self.text.trim().replace('\n', " "))
    }
}

/// `files`, moved into `folder`.
pub fn in_folder(folder: impl fmt::Display, files: &Files) -> Files {
    files.iter().map(|(path, bytes)| (format!("{folder}/{path}"), bytes.clone())).collect()
}

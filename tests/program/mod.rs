//! Runs the `etched` binary as a child process.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ChildStderr, Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::launch::Process;

/// Timeout for all operations, long enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A temporary directory, removed on drop.
pub struct TempDir(pub PathBuf);

impl TempDir {
    /// Creates an empty directory.
    pub fn new(name: &str) -> TempDir {
        let path = std::env::temp_dir().join(format!("etched-{}-{name}", std::process::id()));
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path).expect("a temporary directory");
        TempDir(path)
    }

    /// The path of `name` in the directory.
    pub fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

const BINARY: &str = env!("CARGO_BIN_EXE_etched");

fn command(program: &str, arguments: &[&str], folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.args(arguments).env_clear().current_dir(folder);
    // For the suite `threads-limits`.
    command.envs(std::env::vars_os().filter(|(name, _)| name == "ETCD_CONNECTION_THREADS"));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Exit code and output of a process.
#[derive(Debug)]
pub struct Exit {
    /// `None` if a signal ended the process.
    pub code: Option<i32>,
    /// Standard output.
    pub stdout: String,
    /// Standard error.
    pub stderr: String,
}

/// Runs the program until it exits. Kills it after 60 s, in case it starts a member.
pub fn run(arguments: &[&str], variables: &[(&str, &str)], folder: &Path) -> Exit {
    let with_timeout = [&["-s", "KILL", "60", BINARY], arguments].concat();
    let output = command("timeout", &with_timeout, folder).envs(variables.iter().copied()).output();
    let output = output.expect("the binary starts");
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
    Exit { code: output.status.code(), stdout: text(output.stdout), stderr: text(output.stderr) }
}

/// A running member.
pub struct Member {
    pub process: Process,
    /// The address of the client listener.
    pub client_address: SocketAddr,
    /// The address of the peer listener.
    pub peer_address: SocketAddr,
}

impl Member {
    /// Starts a cluster of one member on free ports. Returns once the member listens.
    pub fn start(data_dir: &str, more: &[&str]) -> Member {
        Member::start_with(&[], data_dir, more)
    }

    /// Like [`Member::start`], with environment variables.
    pub fn start_with(variables: &[(&str, &str)], data_dir: &str, more: &[&str]) -> Member {
        Member::start_by(&[BINARY], variables, data_dir, more)
    }

    /// Like [`Member::start`], with at most `maximum` open files. At first only 64 are allowed.
    pub fn start_with_open_files(maximum: u32, data_dir: &str) -> Member {
        let script = format!("ulimit -S -n 64 && ulimit -H -n {maximum} && exec \"$0\" \"$@\"");
        Member::start_by(&["sh", "-c", &script, BINARY], &[], data_dir, &[])
    }

    /// Like [`Member::start`], with a limit on resident memory.
    pub fn start_with_memory(bytes: usize, data_dir: &str, more: &[&str]) -> Member {
        let script = format!("ulimit -m {} && exec \"$0\" \"$@\"", bytes / 1024);
        Member::start_by(&["sh", "-c", &script, BINARY], &[], data_dir, more)
    }

    fn start_by(program: &[&str], variables: &[(&str, &str)], data_dir: &str, more: &[&str]) -> Member {
        let mut arguments = program[1..].to_vec();
        arguments.extend([
            "--data-dir",
            data_dir,
            "--listen-client-urls=http://127.0.0.1:0",
            "--listen-peer-urls=http://127.0.0.1:0",
        ]);
        arguments.extend(more);
        let folder = std::env::temp_dir();
        let mut command = command(program[0], &arguments, &folder);
        let mut process = Process::start(command.envs(variables.iter().copied()));
        let mut lines = BufReader::new(process.0.stderr.take().expect("piped"));
        let (mut client_address, mut peer_address, mut log) = (None, None, String::new());
        while client_address.is_none() || peer_address.is_none() {
            let mut line = String::new();
            let read = lines.read_line(&mut line).expect("text");
            assert!(read > 0, "the member exited before it listened: {log}");
            log.push_str(&line);
            let line: Value = serde_json::from_str(&line).expect("log lines are JSON");
            let address = || line["address"].as_str().and_then(|address| address.parse().ok());
            match line["msg"].as_str() {
                Some("ready to serve client requests") => client_address = address(),
                Some("serving peer traffic") => peer_address = address(),
                _ => {}
            }
        }
        process.0.stderr = Some(lines.into_inner());
        let addresses = client_address.zip(peer_address);
        let (client_address, peer_address) = addresses.expect("the loop ended");
        Member { process, client_address, peer_address }
    }

    /// Whether the process still runs.
    pub fn is_alive(&mut self) -> bool {
        self.process.exit_status().is_none()
    }

    /// Sends SIGTERM and waits for the exit. Returns the exit status and the log since the start.
    pub fn stop(mut self) -> Output {
        self.process.signal("TERM");
        let mut stderr = Vec::new();
        self.process.0.stderr.take().expect("piped").read_to_end(&mut stderr).expect("readable");
        let status = self.process.0.wait().expect("the member exits");
        Output { status, stdout: Vec::new(), stderr }
    }

    /// Sends SIGTERM and waits for the exit, without reading standard error. `None` after [`TIMEOUT`].
    pub fn stop_unread(mut self) -> Option<ExitStatus> {
        const STEP: Duration = Duration::from_millis(10);
        self.process.signal("TERM");
        (0..TIMEOUT.as_millis() / STEP.as_millis()).find_map(|_| {
            #[expect(clippy::disallowed_methods, reason = "a real process takes real time")]
            std::thread::sleep(STEP);
            self.process.exit_status()
        })
    }

    /// Takes the pipe of standard error, which nobody has read since the start.
    pub fn take_stderr(&mut self) -> ChildStderr {
        self.process.0.stderr.take().expect("piped")
    }
}

impl Drop for Member {
    /// Shows the log if the test fails. Otherwise a crash appears only as a refused connection.
    fn drop(&mut self) {
        if let Some(stderr) = self.process.0.stderr.take().filter(|_| std::thread::panicking()) {
            let status = self.process.exit_status();
            let _ = self.process.0.kill();
            let log = std::io::read_to_string(stderr).unwrap_or_default();
            eprintln!("the member's exit status: {status:?}; its log:\n{log}");
        }
    }
}

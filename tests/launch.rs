//! Starts members of Etched or etcd as processes, for the tests and benchmarks in Rust. Scripts use `tests/lib/`.
#![allow(dead_code, reason = "each benchmark uses a part")]

use std::fs::OpenOptions;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use etched_testkit::free_port;

pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// The flags of the member `m{number}`. Flags that follow them override them.
pub fn member_flags(number: usize, data_dir: &Path, client_url: &str, peer_url: &str) -> Vec<String> {
    vec![
        format!("--name=m{number}"),
        format!("--data-dir={}", data_dir.display()),
        format!("--initial-advertise-peer-urls={peer_url}"),
        format!("--listen-peer-urls={peer_url}"),
        format!("--listen-client-urls={client_url}"),
        format!("--advertise-client-urls={client_url}"),
    ]
}

/// The flag that lists the members `m0`, `m1` and so on.
pub fn initial_cluster(peer_urls: impl IntoIterator<Item = String>) -> String {
    let members = peer_urls.into_iter().enumerate().map(|(number, url)| format!("m{number}={url}"));
    format!("--initial-cluster={}", members.collect::<Vec<_>>().join(","))
}

/// A child process that is killed on drop.
pub struct Process(pub Child);

impl Process {
    pub fn start(command: &mut Command) -> Process {
        let child = command.stdin(Stdio::null()).spawn();
        Process(child.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}")))
    }

    /// Appends the output of `command` to the file `log`.
    pub fn start_logged(command: &mut Command, log: &Path) -> Process {
        let open = || OpenOptions::new().create(true).append(true).open(log).expect("a writable log");
        Process::start(command.stdout(open()).stderr(open()))
    }

    /// Sends a signal such as `TERM`. Does not wait for its effect.
    pub fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.0.id().to_string()]).status();
        assert!(sent.expect("kill runs").success(), "cannot send SIG{name}");
    }

    /// `None` while the process runs.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().expect("a child")
    }

    /// The path of one of the process's files in procfs.
    pub fn proc_path(&self, name: &str) -> String {
        format!("/proc/{}/{name}", self.0.id())
    }

    pub fn cpu(&self) -> Duration {
        cpu(&self.proc_path("stat"))
    }

    /// A number in the process's `status` file, where sizes are in KiB. `None` once the process has exited.
    pub fn status(&self, field: &str) -> Option<u64> {
        let text = std::fs::read_to_string(self.proc_path("status")).ok()?;
        let line = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
        line.split_whitespace().next()?.parse().ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// User and system CPU time of a process, from its `stat` file.
pub fn cpu(path: &str) -> Duration {
    /// Unit of the times in `stat` on x86-64 and ARM.
    const TICK: Duration = Duration::from_millis(10);
    let text = std::fs::read_to_string(path).unwrap_or_default();
    // The fields follow the process name, which ends at the last closing parenthesis.
    let fields: Vec<&str> = text.rsplit(')').next().unwrap_or("").split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<u32>().ok()).unwrap_or(0);
    TICK * (ticks(11) + ticks(12))
}

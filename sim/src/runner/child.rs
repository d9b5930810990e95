//! Further processes of this program. None outlives its parent, and none needs a temporary file.

use std::io::{self, Write};
use std::os::unix::process::{ExitStatusExt, parent_id};
use std::process::{self, Command, Output, Stdio};

/// Signals that somebody else sends, and that say nothing about a run.
const OUTSIDE_SIGNALS: [i32; 5] = [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGTERM, libc::SIGKILL];
/// Starts of a process that such signals keep ending.
const ATTEMPTS: u32 = 3;

/// A running process. Dropping it kills it.
pub(crate) struct Child {
    command: Command,
    input: String,
    process: Option<process::Child>,
}

/// This program, as a child of this process.
pub(crate) fn command() -> Result<Command, String> {
    let program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let mut command = Command::new(program);
    command.args(["--parent", &process::id().to_string()]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // The allocator keeps freed memory, because a process lives for about a second.
    command.env("MIMALLOC_PURGE_DELAY", "-1");
    Ok(command)
}

/// Has Linux kill this process when the thread ends that started it. On other systems an orphan finishes its run.
pub(crate) fn tie_to_parent(parent: u64) -> Result<(), String> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))
        .map_err(|error| format!("cannot tie this process to its parent: {error}"))?;
    if u64::from(parent_id()) == parent { Ok(()) } else { Err("the parent process has ended".to_owned()) }
}

impl Child {
    /// Starts a [`command`] with `input` on its standard input.
    pub(crate) fn start(command: Command, input: String) -> io::Result<Child> {
        let mut child = Child { command, input, process: None };
        child.spawn().map(|()| child)
    }

    fn spawn(&mut self) -> io::Result<()> {
        let process = self.process.insert(self.command.spawn()?);
        // If the process has already ended, `wait` says why.
        let _ = process.stdin.take().expect("piped").write_all(self.input.as_bytes());
        Ok(())
    }

    /// Waits for the output. A process that was killed from outside runs again. If SIGKILL ends it every time, that is
    /// its result, because the run probably exhausts the memory.
    pub(crate) fn wait(mut self) -> io::Result<Output> {
        let mut attempts = 0;
        loop {
            let output = self.process.take().expect("started").wait_with_output()?;
            attempts += 1;
            match output.status.signal().filter(|signal| OUTSIDE_SIGNALS.contains(signal)) {
                Some(_) if attempts < ATTEMPTS => self.spawn()?,
                None | Some(libc::SIGKILL) => return Ok(output),
                Some(_) => return Err(io::Error::other(format!("interrupted by {}", output.status))),
            }
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

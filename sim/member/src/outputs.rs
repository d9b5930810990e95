//! The outputs of a simulated process: its log, its standard error and the socket of its service manager.
//!
//! Whoever logs a line writes it, unless the outputs of the machine are stalled.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{LineBatch, LineQueue, Machine, Notice, ProgramHost, Runtime, Urgency};
use sim_world::{SimRuntime, lock};

use super::host::SimHost;

/// The name under which [`SimHost::printed`] has the standard error.
pub const STDERR: &str = "stderr";
const POLL: Duration = Duration::from_millis(5);

/// What all outputs of a machine do with a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OutputState {
    Working,
    /// It blocks, as on a full pipe.
    Stalled,
    /// It returns an error, as on a full disk.
    Failing,
}

impl SimHost {
    pub fn set_outputs(&self, state: OutputState) {
        self.world.write_file(&self.output_path("state"), vec![state as u8]);
    }

    pub fn has_outputs(&self, state: OutputState) -> bool {
        SimRuntime::read_file(&self.output_path("state")).is_ok_and(|found| found == [state as u8])
    }

    /// What processes have written to [`STDERR`], or to the socket `name`, one line for each message.
    pub fn printed(&self, name: &str) -> String {
        String::from_utf8_lossy(&SimRuntime::read_file(&self.output_path(name)).unwrap_or_default()).into()
    }

    pub fn clear_printed(&self, name: &str) {
        self.world.write_file(&self.output_path(name), Vec::new());
    }

    fn print(&self, name: &str, bytes: &[u8]) {
        let path = self.output_path(name);
        let mut content = SimRuntime::read_file(&path).unwrap_or_default();
        content.extend_from_slice(bytes);
        self.world.write_file(&path, content);
    }

    fn output_path(&self, name: &str) -> String {
        format!("outputs/{}/{name}", self.node)
    }
}

impl ProgramHost for SimHost {
    type Queue = SimQueue;

    fn start_queue<W: Write + Send + 'static>(
        &self,
        open: impl FnOnce() -> Result<W, String> + Send + 'static,
        notice: Notice,
    ) -> Result<SimQueue, String> {
        let output = Output { host: self.clone(), inner: Box::new(open()?) };
        let queue =
            Queue { output, notice, batch: LineBatch::default(), missed: 0, drops: AtomicU64::new(0) };
        Ok(SimQueue(Arc::new(Mutex::new(queue))))
    }

    fn stderr(&self, notice: Notice) -> Result<SimQueue, String> {
        let stderr = Stderr(self.clone());
        self.start_queue(|| Ok(stderr), notice)
    }

    fn raw_variable(&self, name: &str) -> Option<OsString> {
        self.variable(name).map(OsString::from)
    }

    fn notify(&self, socket: &OsStr, state: &str) -> io::Result<()> {
        self.print(&socket.to_string_lossy(), format!("{state}\n").as_bytes());
        Ok(())
    }

    /// As on Windows, the process goes on.
    fn replace_process(&self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Clone)]
pub struct SimQueue(Arc<Mutex<Queue>>);

struct Queue {
    output: Output,
    notice: Notice,
    batch: LineBatch,
    missed: u64,
    drops: AtomicU64,
}

impl Queue {
    /// Returns whether the output has taken the batch.
    fn try_write(&mut self) -> bool {
        if self.output.host.has_outputs(OutputState::Stalled) {
            return false;
        }
        let batch = std::mem::take(&mut self.batch);
        self.missed = batch.write(&mut self.output, self.notice, self.missed, &self.drops);
        true
    }
}

impl LineQueue for SimQueue {
    fn push(&self, line: &[u8], urgency: Urgency) {
        let queue = &mut *lock(&self.0);
        queue.batch.add(line, urgency, &queue.drops);
        if !queue.try_write() && queue.batch.count() == 1 {
            let shared = self.0.clone();
            SimRuntime::spawn_detached("output", async move {
                while !lock(&shared).try_write() {
                    SimRuntime::sleep(POLL).await;
                }
            });
        }
    }
}

struct Output {
    host: SimHost,
    inner: Box<dyn Write + Send>,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.host.has_outputs(OutputState::Failing) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.inner.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

struct Stderr(SimHost);

impl Write for Stderr {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.print(STDERR, bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

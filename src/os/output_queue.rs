//! The outputs of the program. Each has a thread that writes its queue, so no other thread waits for the output.
//!
//! `O_NONBLOCK` would not do: it has no effect on files, and it changes a pipe for every process that shares it.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::time::Duration;

use super::{OsHost, machine_time, platform};
use crate::runtime::{DROPPED_LOG_LINES, LineBatch, LineQueue, Notice, ProgramHost, SideJob, Urgency};

/// How long the start and the end of the process wait for outputs.
const PATIENCE: Duration = Duration::from_secs(2);

/// Lines of all queues that are neither written nor given up. An atomic, because a signal handler reads it.
static UNFINISHED: AtomicU64 = AtomicU64::new(0);

/// The queue of one output. Its thread lasts as long as the process.
#[derive(Clone)]
pub struct OutputQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    waiting: Mutex<LineBatch>,
    filled: Condvar,
}

impl ProgramHost for OsHost {
    type Queue = OutputQueue;

    fn start_queue<W: Write + Send + 'static>(
        &self,
        open: impl FnOnce() -> Result<W, String> + Send + 'static,
        notice: Notice,
    ) -> Result<OutputQueue, String> {
        OutputQueue::start(open, notice)
    }

    fn stderr(&self, notice: Notice) -> Result<OutputQueue, String> {
        OutputQueue::stderr(notice)
    }

    fn raw_variable(&self, name: &str) -> Option<OsString> {
        std::env::var_os(name)
    }

    fn notify(&self, socket: &OsStr, state: &str) -> io::Result<()> {
        platform::notify_service_manager(socket, state)
    }

    fn replace_process(&self) -> io::Result<()> {
        flush_outputs();
        platform::replace_process()
    }
}

impl OutputQueue {
    /// Starts the thread, which calls `open`. If that takes longer than [`PATIENCE`], lines wait for it, and its error
    /// goes to standard error. Errors: that of `open`; no thread.
    fn start<W: Write>(
        open: impl FnOnce() -> Result<W, String> + Send + 'static,
        notice: Notice,
    ) -> Result<OutputQueue, String> {
        let queue = OutputQueue(Arc::default());
        // Without a buffer, a result is either received or returned to the sender.
        let (shared, (opened, result)) = (queue.0.clone(), mpsc::sync_channel(0));
        let run = move || match open() {
            Ok(output) => {
                let _ = opened.send(Ok(()));
                shared.serve(output, notice);
            }
            Err(error) => {
                if opened.send(Err(error.clone())).is_err() {
                    print_error(&format!("etched: {error}"));
                    // An empty buffer refuses every line.
                    shared.serve(&mut [][..], notice);
                }
            }
        };
        let thread = std::thread::Builder::new().name("output".to_owned()).spawn(run);
        thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        result.recv_timeout(PATIENCE).unwrap_or(Ok(())).map(|()| queue)
    }

    /// The one queue of standard error, with the `notice` of the first call. Errors: no thread.
    fn stderr(notice: Notice) -> Result<OutputQueue, String> {
        static STDERR: Mutex<Option<OutputQueue>> = Mutex::new(None);
        let mut known = STDERR.lock().unwrap_or_else(PoisonError::into_inner);
        match &*known {
            Some(queue) => Ok(queue.clone()),
            None => Ok(known.insert(OutputQueue::start(|| Ok(io::stderr()), notice)?).clone()),
        }
    }
}

impl LineQueue for OutputQueue {
    fn push(&self, line: &[u8], urgency: Urgency) {
        UNFINISHED.fetch_add(1, Ordering::AcqRel);
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner).add(line, urgency, &DROPPED_LOG_LINES);
        self.0.filled.notify_one();
    }
}

impl Shared {
    fn serve(&self, mut output: impl Write, notice: Notice) -> ! {
        let mut missed = 0;
        loop {
            let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            let waiting = self.filled.wait_while(waiting, |batch| batch.count() == 0);
            let batch = std::mem::take(&mut *waiting.unwrap_or_else(PoisonError::into_inner));
            let written =
                SideJob::Logging.call(|| batch.write(&mut output, notice, missed, &DROPPED_LOG_LINES));
            UNFINISHED.fetch_sub(batch.count(), Ordering::AcqRel);
            missed = written.unwrap_or(missed + batch.count());
            if written.is_err() {
                #[expect(
                    clippy::disallowed_methods,
                    reason = "the report of the panic may cause the next one"
                )]
                std::thread::sleep(PATIENCE);
            }
        }
    }
}

/// `eprintln!` that does not wait. Call [`flush_outputs`] before the process ends.
pub(crate) fn print_error(text: &str) {
    let line = format!("{text}\n");
    match OutputQueue::stderr(|lines| format!("etched: dropped {lines} lines\n")) {
        Ok(queue) => queue.push(line.as_bytes(), Urgency::Urgent),
        // Without a thread, waiting is the only way to say anything.
        Err(_) => drop(io::stderr().write_all(line.as_bytes())),
    }
}

/// Waits until all queues are written, at most for [`PATIENCE`]. Safe in a signal handler.
pub(crate) fn flush_outputs() {
    let began = machine_time();
    while UNFINISHED.load(Ordering::Acquire) > 0 && Duration::from_nanos(machine_time() - began) < PATIENCE {
        #[expect(clippy::disallowed_methods, reason = "the process is ending, perhaps in a signal handler")]
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Makes an abort wait for [`flush_outputs`]. A panic hook is not enough: Rust aborts by itself after a panic during
/// unwinding, and without memory.
pub(crate) fn flush_outputs_on_abort() {
    platform::on_abort(flush_outputs);
}

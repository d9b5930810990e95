//! Outputs that may block: pipes, sockets, files on a hung disk. Each has a bounded queue and a thread that writes it, so
//! no other thread waits for the output. What has no space in the queue is dropped and counted.

use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::time::Duration;

use super::machine_time;
use crate::runtime::DROPPED_LOG_LINES;

/// Bytes that may wait for one output. Its thread holds as many again while it writes them.
const QUEUE_BYTES: usize = 1 << 20;
/// More bytes for urgent lines, so that the reason for an exit follows a flood of other lines.
const RESERVE_BYTES: usize = 256 << 10;
/// How long the start and the end of the process wait for outputs.
const PATIENCE: Duration = Duration::from_secs(2);

/// Lines of all queues that are neither written nor given up. An atomic, because a signal handler reads it.
static UNFINISHED: AtomicU64 = AtomicU64::new(0);

/// Makes the line that tells an output how many lines it has missed.
pub(crate) type Notice = fn(u64) -> String;

/// Whether a line may use the reserve of a queue.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Urgency {
    Normal,
    Urgent,
}

/// The queue of one output. Its thread lasts as long as the process.
#[derive(Clone)]
pub(crate) struct OutputQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    waiting: Mutex<Batch>,
    filled: Condvar,
}

/// Lines that wait, and the number of later ones that had no space.
#[derive(Default)]
struct Batch {
    lines: Vec<Box<[u8]>>,
    bytes: usize,
    dropped: u64,
}

impl OutputQueue {
    /// Starts the thread, which calls `open`. If that takes longer than [`PATIENCE`], lines wait for it, and its error
    /// goes to standard error. Errors: that of `open`; no thread.
    pub(crate) fn start<W: Write>(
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
                    shared.serve(Unopened, notice);
                }
            }
        };
        let thread = std::thread::Builder::new().name("output".to_owned()).spawn(run);
        thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        result.recv_timeout(PATIENCE).unwrap_or(Ok(())).map(|()| queue)
    }

    /// The one queue of standard error, with the `notice` of the first call. Errors: no thread.
    pub(crate) fn stderr(notice: Notice) -> Result<OutputQueue, String> {
        static STDERR: Mutex<Option<OutputQueue>> = Mutex::new(None);
        let mut known = STDERR.lock().unwrap_or_else(PoisonError::into_inner);
        match &*known {
            Some(queue) => Ok(queue.clone()),
            None => Ok(known.insert(OutputQueue::start(|| Ok(io::stderr()), notice)?).clone()),
        }
    }

    /// Queues `line` for one write, or drops it. Never waits for the output.
    pub(crate) fn push(&self, line: &[u8], urgency: Urgency) {
        UNFINISHED.fetch_add(1, Ordering::AcqRel);
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner).add(line, urgency);
        self.0.filled.notify_one();
    }
}

impl Shared {
    fn serve(&self, mut output: impl Write, notice: Notice) -> ! {
        let mut missed = 0;
        loop {
            let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            let waiting = self.filled.wait_while(waiting, |batch| batch.lines.is_empty());
            let batch = std::mem::take(&mut *waiting.unwrap_or_else(PoisonError::into_inner));
            missed = batch.write(&mut output, notice, missed);
            UNFINISHED.fetch_sub(batch.lines.len() as u64 + batch.dropped, Ordering::AcqRel);
        }
    }
}

impl Batch {
    /// The last line may exceed the limit. So no line is too long, and no shorter one follows a dropped one.
    fn add(&mut self, line: &[u8], urgency: Urgency) {
        let limit = match urgency {
            Urgency::Normal => QUEUE_BYTES,
            Urgency::Urgent => QUEUE_BYTES + RESERVE_BYTES,
        };
        if self.bytes < limit {
            self.bytes += line.len();
            self.lines.push(line.into());
        } else {
            self.dropped += 1;
            DROPPED_LOG_LINES.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Writes the lines, and notices in the place of those that are missing. A line that the output refuses is dropped.
    /// `missed` and the result count the lines of which the output has not been told.
    fn write(&self, output: &mut impl Write, notice: Notice, mut missed: u64) -> u64 {
        let mut tell = |output: &mut dyn Write, more: u64| {
            missed += more;
            if missed > 0 && output.write_all(notice(missed).as_bytes()).is_ok() {
                missed = 0;
            }
        };
        let mut refused = 0;
        for line in &self.lines {
            tell(output, refused);
            refused = u64::from(output.write_all(line).is_err());
            DROPPED_LOG_LINES.fetch_add(refused, Ordering::Relaxed);
        }
        tell(output, refused + self.dropped);
        missed
    }
}

/// In the place of an output that could not be opened.
struct Unopened;

impl Write for Unopened {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(io::ErrorKind::NotConnected.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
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
    super::platform::on_abort(flush_outputs);
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTICE: Notice = |lines| format!("({lines} dropped)");

    #[test]
    fn a_full_queue_takes_only_urgent_lines_and_not_all_of_them() {
        let mut batch = Batch::default();
        let (flood, reserve) = (".".repeat(QUEUE_BYTES), "!".repeat(RESERVE_BYTES));
        batch.add(flood.as_bytes(), Urgency::Normal);
        batch.add(b"normal", Urgency::Normal);
        batch.add(reserve.as_bytes(), Urgency::Urgent);
        batch.add(b"urgent", Urgency::Urgent);
        let mut output = Vec::new();
        assert_eq!(batch.write(&mut output, NOTICE, 0), 0);
        assert!(output == format!("{flood}{reserve}(2 dropped)").as_bytes());
    }

    #[test]
    fn refused_lines_are_told_once_the_output_works() {
        let mut batch = Batch::default();
        batch.add(b"a", Urgency::Normal);
        batch.add(b"b", Urgency::Normal);
        let missed = batch.write(&mut Unopened, NOTICE, 1);
        let mut output = Vec::new();
        assert_eq!(batch.write(&mut output, NOTICE, missed), 0);
        assert_eq!(output, b"(3 dropped)ab");
    }
}

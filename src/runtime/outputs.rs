//! Outputs that may block: pipes, sockets, files on a hung disk. Lines wait for them in a bounded queue, and what has no
//! space there is dropped and counted.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};

use super::FileSystem;

/// Bytes that may wait for one output. Its writer holds as many again while it writes them.
const QUEUE_BYTES: usize = 1 << 20;
/// More bytes for urgent lines, so that the reason for an exit follows a flood of other lines.
const RESERVE_BYTES: usize = 256 << 10;

/// Makes the line that tells an output how many lines it has missed.
pub type Notice = fn(u64) -> String;

/// Whether a line may use the reserve of a queue.
#[derive(Clone, Copy, Debug)]
pub enum Urgency {
    /// It may not.
    Normal,
    /// It may.
    Urgent,
}

/// A machine on which the `etched` program runs as a process of its own.
pub trait ProgramHost: FileSystem {
    /// The queue of one output. It lasts as long as the process.
    type Queue: LineQueue;

    /// The queue of the output that `open` returns. Errors: that of `open`; no thread.
    fn start_queue<W: Write + Send + 'static>(
        &self,
        open: impl FnOnce() -> Result<W, String> + Send + 'static,
        notice: Notice,
    ) -> Result<Self::Queue, String>;

    /// The queue of standard error. Errors: no thread.
    fn stderr(&self, notice: Notice) -> Result<Self::Queue, String>;

    /// An environment variable whose value need not be UTF-8.
    fn raw_variable(&self, name: &str) -> Option<OsString>;

    /// Sends `state` to the `socket` of the service manager. Blocks.
    fn notify(&self, socket: &OsStr, state: &str) -> io::Result<()>;

    /// Replaces the process by a new one with the same command line. Returns `Ok` where that is not possible.
    fn replace_process(&self) -> io::Result<()>;
}

/// The queue of one output.
pub trait LineQueue: Clone + Send + Sync + 'static {
    /// Queues `line` for one write, or drops it. Never waits for the output.
    fn push(&self, line: &[u8], urgency: Urgency);
}

/// Lines that wait, and the number of later ones that had no space.
#[derive(Debug, Default)]
pub struct LineBatch {
    lines: Vec<Box<[u8]>>,
    bytes: usize,
    dropped: u64,
}

impl LineBatch {
    /// The number of lines that were added, including the dropped ones.
    pub fn count(&self) -> u64 {
        self.lines.len() as u64 + self.dropped
    }

    /// The last line may exceed the limit. So no line is too long, and no shorter one follows a dropped one. `drops`
    /// counts the dropped lines of all batches.
    pub fn add(&mut self, line: &[u8], urgency: Urgency, drops: &AtomicU64) {
        let limit = match urgency {
            Urgency::Urgent => QUEUE_BYTES + RESERVE_BYTES,
            Urgency::Normal => QUEUE_BYTES,
        };
        if self.bytes < limit {
            self.bytes += line.len();
            self.lines.push(line.into());
        } else {
            self.dropped += 1;
            drops.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Writes the lines, and notices in the place of those that are missing. A line that the output refuses is dropped.
    /// `missed` and the result count the lines of which the output has not been told.
    pub fn write(&self, output: &mut impl Write, notice: Notice, mut missed: u64, drops: &AtomicU64) -> u64 {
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
            drops.fetch_add(refused, Ordering::Relaxed);
        }
        tell(output, refused + self.dropped);
        missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTICE: Notice = |lines| format!("({lines} dropped)");

    #[test]
    fn a_full_queue_takes_only_urgent_lines_and_not_all_of_them() {
        let (mut batch, drops) = (LineBatch::default(), AtomicU64::new(0));
        let (flood, reserve) = (".".repeat(QUEUE_BYTES), "!".repeat(RESERVE_BYTES));
        batch.add(flood.as_bytes(), Urgency::Normal, &drops);
        batch.add(b"normal", Urgency::Normal, &drops);
        batch.add(reserve.as_bytes(), Urgency::Urgent, &drops);
        batch.add(b"urgent", Urgency::Urgent, &drops);
        let mut output = Vec::new();
        assert_eq!((batch.write(&mut output, NOTICE, 0, &drops), drops.into_inner()), (0, 2));
        assert!(output == format!("{flood}{reserve}(2 dropped)").as_bytes());
    }

    #[test]
    fn refused_lines_are_told_once_the_output_works() {
        let (mut batch, drops) = (LineBatch::default(), AtomicU64::new(0));
        batch.add(b"a", Urgency::Normal, &drops);
        batch.add(b"b", Urgency::Normal, &drops);
        let mut full: &mut [u8] = &mut [];
        let missed = batch.write(&mut full, NOTICE, 1, &drops);
        let mut output = Vec::new();
        assert_eq!((batch.write(&mut output, NOTICE, missed, &drops), drops.into_inner()), (0, 2));
        assert_eq!(output, b"(3 dropped)ab");
    }
}

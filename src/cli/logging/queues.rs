//! The log of the program: each output has a queue, so that no thread that logs waits for it.

use std::io::{self, Write};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::file::LogFile;
use crate::config::log::{LogOutput, LogSettings};
use crate::runtime::{LineQueue, Notice, ProgramHost, Runtime, Urgency};

const DROPPED: &str = "dropped log lines that this output did not take";

/// The queues of all outputs.
pub(super) struct Queues<Q>(Vec<Q>);

impl<Q: LineQueue> Queues<Q> {
    /// Errors: a file that cannot be written.
    pub(super) fn start<H: ProgramHost<Queue = Q>>(host: &H, settings: &LogSettings) -> Result<Self, String> {
        let notice: Notice =
            if settings.is_json { json_notice::<H::Runtime> } else { console_notice::<H::Runtime> };
        // Fatal errors go there in any case, and a process that fails may not get another thread.
        let stderr = host.stderr(notice)?;
        let start = |output: &LogOutput| match output {
            LogOutput::Stderr => Ok(stderr.clone()),
            LogOutput::Stdout => host.start_queue(|| Ok(io::stdout()), notice),
            LogOutput::File(path) => {
                let (own, path, rotation) = (host.clone(), path.clone(), settings.rotation);
                let open = move || {
                    LogFile::open(&own, &path, rotation).map_err(|error| {
                        format!("--log-outputs: cannot write {}: {error}; give another path", path.display())
                    })
                };
                host.start_queue(open, notice)
            }
        };
        settings.outputs.iter().map(start).collect::<Result<_, _>>().map(Queues)
    }
}

/// No event of `tracing`, because it is for one output and for every `--log-level`.
fn json_notice<R: Runtime>(lines: u64) -> String {
    let (time, caller) = (R::wall_time(), concat!(file!(), ":", line!()));
    let caller = caller.rsplit_once("src/").map_or(caller, |(_, caller)| caller);
    format!(r#"{{"level":"warn","ts":"{time}","caller":"{caller}","msg":"{DROPPED}","lines":{lines}}}"#)
        + "\n"
}

fn console_notice<R: Runtime>(lines: u64) -> String {
    format!("{}  WARN {}: {DROPPED} lines={lines}\n", R::wall_time(), module_path!())
}

/// Takes the line of one event, in one write.
pub(super) struct LineWriter<'a, Q> {
    queues: &'a [Q],
    urgency: Urgency,
}

impl<'a, Q: LineQueue> MakeWriter<'a> for Queues<Q> {
    type Writer = LineWriter<'a, Q>;

    fn make_writer(&'a self) -> Self::Writer {
        LineWriter { queues: &self.0, urgency: Urgency::Normal }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> Self::Writer {
        match *event.level() {
            Level::ERROR => LineWriter { queues: &self.0, urgency: Urgency::Urgent },
            _ => self.make_writer(),
        }
    }
}

impl<Q: LineQueue> Write for LineWriter<'_, Q> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queues.iter().for_each(|queue| queue.push(line, self.urgency));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

//! The log of the program: each output has a queue, so that no thread that logs waits for it.

use std::io::{self, Write};

use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

use super::outputs;
use crate::config::log::{LogOutput, LogSettings};
use crate::os::{Notice, OsHost, OsRuntime, OutputQueue, Urgency};
use crate::runtime::Runtime;

const DROPPED: &str = "dropped log lines that this output did not take";

/// The queues of all outputs.
pub(super) struct Queues(Vec<OutputQueue>);

impl Queues {
    /// Errors: a file that cannot be written.
    pub(super) fn start(settings: &LogSettings) -> Result<Queues, String> {
        let notice: Notice = if settings.is_json { json_notice } else { console_notice };
        // Fatal errors go there in any case, and a process that fails may not get another thread.
        let stderr = OutputQueue::stderr(notice)?;
        let start = |output: &LogOutput| match output {
            LogOutput::Stderr => Ok(stderr.clone()),
            LogOutput::Stdout | LogOutput::File(_) => {
                let (output, rotation) = (output.clone(), settings.rotation);
                OutputQueue::start(move || outputs::open(&OsHost, &output, rotation), notice)
            }
        };
        settings.outputs.iter().map(start).collect::<Result<_, _>>().map(Queues)
    }
}

/// No event of `tracing`, because it is for one output and for every `--log-level`.
fn json_notice(lines: u64) -> String {
    let (time, caller) = (OsRuntime::wall_time(), concat!(file!(), ":", line!()));
    let caller = caller.rsplit_once("src/").map_or(caller, |(_, caller)| caller);
    format!(r#"{{"level":"warn","ts":"{time}","caller":"{caller}","msg":"{DROPPED}","lines":{lines}}}"#)
        + "\n"
}

fn console_notice(lines: u64) -> String {
    format!("{}  WARN {}: {DROPPED} lines={lines}\n", OsRuntime::wall_time(), module_path!())
}

/// Takes the line of one event, in one write.
pub(super) struct LineWriter<'a> {
    queues: &'a [OutputQueue],
    urgency: Urgency,
}

impl<'a> MakeWriter<'a> for Queues {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter { queues: &self.0, urgency: Urgency::Normal }
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> LineWriter<'a> {
        let urgency = if *event.level() == Level::ERROR { Urgency::Urgent } else { Urgency::Normal };
        LineWriter { queues: &self.0, urgency }
    }
}

impl Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queues.iter().for_each(|queue| queue.push(line, self.urgency));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

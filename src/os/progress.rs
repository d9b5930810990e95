//! Tells on standard error how a long step of a command advances.

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use crossterm::terminal::{Clear, ClearType};

use super::{OsRuntime, platform};
use crate::runtime::Runtime;

/// A terminal's line is rewritten, while a file gets a new one each time. Shorter steps print nothing.
const TERMINAL_INTERVAL: Duration = Duration::from_millis(500);
const FILE_INTERVAL: Duration = Duration::from_secs(5);

/// Reports until it is dropped. It has its own thread, because the steps block.
pub struct Progress(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl Progress {
    /// `read_bytes` is what the step is going to read, if that is known.
    pub(crate) fn start(step: &'static str, read_bytes: Option<u64>) -> Progress {
        let (began, before) = (OsRuntime::now(), platform::transferred_bytes());
        let ((stop, stopped), is_terminal) = (mpsc::channel(), io::stderr().is_terminal());
        let report = move || {
            let (clear, mut is_shown) = (Clear(ClearType::UntilNewLine), false);
            let interval = if is_terminal { TERMINAL_INTERVAL } else { FILE_INTERVAL };
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                let bytes = platform::transferred_bytes()
                    .zip(before)
                    .map(|(now, then)| (now.0 - then.0, now.1 - then.1));
                let line = describe(step, OsRuntime::now() - began, bytes.unwrap_or_default(), read_bytes);
                let _ = if is_terminal {
                    write!(io::stderr(), "\r{line}{clear}")
                } else {
                    writeln!(io::stderr(), "{line}")
                };
                is_shown = is_terminal;
            }
            if is_shown {
                let _ = write!(io::stderr(), "\r{clear}");
            }
        };
        Progress(Builder::new().name("progress".to_owned()).spawn(report).ok().map(|thread| (stop, thread)))
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

fn describe(step: &str, took: Duration, (read, written): (u64, u64), to_read: Option<u64>) -> String {
    let percent = to_read.filter(|_| read > 0).map(|all| format!("{}%", (read * 100 / all.max(1)).min(99)));
    let amounts = [(read, "read"), (written, "written")].into_iter().filter(|(bytes, _)| *bytes >= 1_000_000);
    let amounts = amounts.map(|(bytes, verb)| format!("{} MB {verb}", bytes / 1_000_000));
    let parts: Vec<String> =
        percent.into_iter().chain(amounts).chain([format!("{} s", took.as_secs())]).collect();
    format!("{step}: {}", parts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_only_what_is_known() {
        let line = |bytes, to_read| describe("reading", Duration::from_secs(7), bytes, to_read);
        assert_eq!(line((0, 0), Some(5)), "reading: 7 s");
        assert_eq!(line((2_000_000, 30), Some(8_000_000)), "reading: 25%, 2 MB read, 7 s");
        assert_eq!(line((10, 3_000_000), None), "reading: 3 MB written, 7 s");
    }
}

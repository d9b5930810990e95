//! Progress of long commands, on stderr.

use std::io::{IsTerminal, stderr};
use std::time::Duration;

use sim_world::RealDeadline;

/// A line that is rewritten on a terminal. A log gets a new line every ten seconds, and none from a short command.
pub struct Progress {
    next: RealDeadline,
    is_shown: bool,
}

impl Progress {
    const LOG_INTERVAL: Duration = Duration::from_secs(10);

    pub fn start() -> Progress {
        Progress { next: RealDeadline::after(Progress::LOG_INTERVAL), is_shown: false }
    }

    pub fn show(&mut self, text: &str) {
        if stderr().is_terminal() {
            eprint!("\r\x1b[K{text:.79}");
            self.is_shown = true;
        } else if self.next.has_passed() {
            eprintln!("{text}");
            self.next = RealDeadline::after(Progress::LOG_INTERVAL);
        }
    }

    /// Makes room for other output.
    pub fn clear(&mut self) {
        if std::mem::take(&mut self.is_shown) {
            eprint!("\r\x1b[K");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.clear();
    }
}

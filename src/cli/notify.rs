//! Tells systemd how far the member is (`Type=notify`).

use std::ffi::OsString;
use std::io::{self, Write};

use crate::runtime::{LineQueue, ProgramHost, Urgency};

/// The member serves clients, or waits for other members of a new cluster to be started.
pub const READY: &str = "READY=1";
/// The process is about to end. systemd then kills it after the unit's `TimeoutStopSec`.
pub const STOPPING: &str = "STOPPING=1";

/// Sends states to the socket that the service manager has named in `NOTIFY_SOCKET`. Does nothing without one.
pub(super) struct Notifier<H: ProgramHost>(Option<H::Queue>);

impl<H: ProgramHost> Notifier<H> {
    /// Errors: no thread.
    pub(super) fn start(host: &H) -> Result<Self, String> {
        let socket = host.raw_variable("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
        let manager = socket.map(|socket| Manager(host.clone(), socket));
        // Two states never fill the queue, and the protocol has no notice.
        let start = |manager| host.start_queue(|| Ok(manager), |_| String::new());
        manager.map(start).transpose().map(Notifier)
    }

    /// Does not wait for a manager whose socket is full.
    pub(super) fn notify(&self, state: &str) {
        if let Some(queue) = &self.0 {
            queue.push(state.as_bytes(), Urgency::Normal);
        }
    }
}

/// The machine and the name of the manager's socket. Each write is one state.
struct Manager<H>(H, OsString);

impl<H: ProgramHost> Write for Manager<H> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (socket, state) = (&self.1, String::from_utf8_lossy(bytes));
        if let Err(error) = self.0.notify(socket, &state) {
            tracing::warn!(?socket, %error, "cannot notify the service manager of {state}");
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

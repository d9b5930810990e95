//! Tells systemd how far the member is (`Type=notify`).

use std::ffi::OsString;
use std::io::{self, Write};

use crate::os::{OutputQueue, Urgency, notify_service_manager};

/// The member serves clients.
pub const READY: &str = "READY=1";
/// The process is about to end. systemd then kills it after the unit's `TimeoutStopSec`.
pub const STOPPING: &str = "STOPPING=1";

/// Sends states to the socket that the service manager has named in `NOTIFY_SOCKET`. Does nothing without one.
pub(super) struct Notifier(Option<OutputQueue>);

impl Notifier {
    /// Errors: no thread.
    pub(super) fn start() -> Result<Notifier, String> {
        let socket = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
        // Two states never fill the queue, and the protocol has no notice.
        let start = |socket| OutputQueue::start(|| Ok(Manager(socket)), |_| String::new());
        socket.map(start).transpose().map(Notifier)
    }

    /// Does not wait for a manager whose socket is full.
    pub(super) fn notify(&self, state: &str) {
        if let Some(queue) = &self.0 {
            queue.push(state.as_bytes(), Urgency::Normal);
        }
    }
}

/// The name of the manager's socket. Each write is one state.
struct Manager(OsString);

impl Write for Manager {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (socket, state) = (&self.0, String::from_utf8_lossy(bytes));
        if let Err(error) = notify_service_manager(socket, &state) {
            tracing::warn!(?socket, %error, "cannot notify the service manager of {state}");
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

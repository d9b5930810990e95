//! Tells systemd how far the member is (`Type=notify`).

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use crate::os::{OutputQueue, Urgency};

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
        if let Err(error) = send(socket, &state) {
            tracing::warn!(?socket, %error, "cannot notify the service manager of {state}");
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A name that begins with `@` is in Linux's abstract namespace.
fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_reach_sockets_with_a_path_and_abstract_ones() {
        let name = format!("etched-{}-notify", std::process::id());
        let path = std::env::temp_dir().join(&name);
        let _ = std::fs::remove_file(&path);
        let abstract_address = SocketAddr::from_abstract_name(&name).expect("a short name");
        let sockets = [
            (path.clone().into_os_string(), UnixDatagram::bind(&path)),
            (format!("@{name}").into(), UnixDatagram::bind_addr(&abstract_address)),
        ];
        for (socket, receiver) in sockets {
            send(&socket, READY).expect("sent");
            let mut received = [0; 64];
            let length = receiver.expect("bound").recv(&mut received).expect("received");
            assert_eq!(&received[..length], READY.as_bytes());
        }
        std::fs::remove_file(&path).expect("removed");
        assert!(send(path.as_os_str(), READY).is_err());
    }
}

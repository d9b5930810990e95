//! The socket on which systemd receives the state of a service.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// A name that begins with `@` is in Linux's abstract namespace.
pub fn notify_service_manager(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    const READY: &str = "READY=1";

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
            notify_service_manager(&socket, READY).expect("sent");
            let mut received = [0; 64];
            let length = receiver.expect("bound").recv(&mut received).expect("received");
            assert_eq!(&received[..length], READY.as_bytes());
        }
        std::fs::remove_file(&path).expect("removed");
        assert!(notify_service_manager(path.as_os_str(), READY).is_err());
    }
}

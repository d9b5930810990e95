//! Sockets. Unix sockets are not supported.

use std::io;
use std::net::TcpStream;

/// On Windows, `SO_REUSEADDR` would let a second listener take over the port.
pub const NEEDS_REUSE_ADDRESS: bool = false;

pub enum UnixSocket {}

impl UnixSocket {
    pub fn bind(_path: &str) -> io::Result<UnixSocket> {
        Err(unsupported())
    }

    pub async fn accept(&self) -> io::Result<TcpStream> {
        match *self {}
    }
}

pub async fn dial_unix_socket(_path: &str) -> io::Result<TcpStream> {
    Err(unsupported())
}

fn unsupported() -> io::Error {
    let message = "Unix sockets are not supported on Windows; use an http or https URL";
    io::Error::new(io::ErrorKind::Unsupported, message)
}

//! Byte streams between addresses. The same protocol code runs on production's and the simulator's streams.

use std::future::{Future, ready};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

/// A connected, ordered, reliable byte stream. It uses tokio's I/O traits, but not its runtime.
pub trait Stream: tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Sync + Unpin + 'static {
    /// Address of the other end as `ip:port`, for logs.
    fn peer_address(&self) -> String;

    /// Completes the handshake of an accepted connection, if it needs one. Called once, before the first read, in the
    /// connection's own task.
    fn establish(&mut self) -> impl Future<Output = io::Result<()>> + Send {
        ready(Ok(()))
    }

    /// Whether the stream is encrypted. Known after [`Stream::establish`].
    fn is_encrypted(&self) -> bool {
        false
    }

    /// The user that the client's certificate names, if certificates name users.
    fn user_name(&self) -> Option<Arc<str>> {
        None
    }
}

/// A bound listening address.
pub trait Listener: Send + Sync + 'static {
    /// An accepted connection.
    type Stream: Stream;

    /// Waits for the next connection.
    fn accept(&mut self) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// The bound address as `ip:port`. It has the real port after binding port 0.
    fn local_address(&self) -> String;
}

/// The network a node is attached to.
pub trait Net: Clone + Send + Sync + 'static {
    /// A connection.
    type Stream: Stream;
    /// A bound address.
    type Listener: Listener<Stream = Self::Stream>;

    /// Binds `address` (`ip:port`, `localhost:port` or `unix://path`).
    fn listen(&self, address: &str) -> impl Future<Output = io::Result<Self::Listener>> + Send;

    /// Connects to `address` (`host:port` or `unix://path`). There is no time limit, so callers need a timeout.
    fn dial(&self, address: &str) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// What to dial for `address` without asking a name server again, in the order of preference.
    fn resolve(&self, address: &str) -> impl Future<Output = io::Result<Vec<String>>> + Send {
        ready(Ok(vec![address.to_owned()]))
    }

    /// The IP addresses of a host.
    fn addresses(&self, _host: &str) -> impl Future<Output = io::Result<Vec<IpAddr>>> + Send {
        ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// The names of the host with an IP address.
    fn names(&self, _address: IpAddr) -> impl Future<Output = io::Result<Vec<String>>> + Send {
        ready(Err(io::ErrorKind::Unsupported.into()))
    }
}

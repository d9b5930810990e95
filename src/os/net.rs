//! TCP sockets.
#![expect(clippy::disallowed_types, reason = "this is the network")]

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::shared_listener::{OpenConnection, Share};
use super::sockets::Sockets;
use super::{ConnectionThreads, OsRuntime, resolver};
use crate::runtime::{Listener, Net, Runtime, Stream};

mod tcp {
    pub use tokio::net::{TcpListener, TcpSocket, TcpStream};
}

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 4096;

/// The network of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsNet;

/// A TCP connection with Nagle's algorithm off.
pub struct OsStream {
    inner: tcp::TcpStream,
    peer: String,
    /// Set for connections of a [`Share`].
    _open: Option<OpenConnection>,
}

/// A listening TCP socket, or one thread's share of the connections of one or more.
pub enum OsListener {
    Socket(tcp::TcpListener),
    Share(Share),
}

impl OsListener {
    /// Lets `threads` share the connections of this socket. Returns a listener for each thread.
    pub fn share(self, threads: &ConnectionThreads) -> io::Result<Vec<OsListener>> {
        let share = match self {
            one if threads.count() == 0 => return Ok(vec![one]),
            OsListener::Socket(socket) => Share::whole(Sockets::from(socket)),
            OsListener::Share(share) => share,
        };
        Ok(share.divide(threads)?.into_iter().map(OsListener::Share).collect())
    }

    /// Listens on the addresses of one host.
    pub(super) async fn bind(addresses: Vec<SocketAddr>) -> io::Result<OsListener> {
        Ok(match Sockets::bind(addresses).await?.into_single() {
            Ok(socket) => OsListener::Socket(socket),
            Err(several) => OsListener::Share(Share::whole(several)),
        })
    }
}

fn stream(inner: tcp::TcpStream, open: Option<OpenConnection>) -> io::Result<OsStream> {
    inner.set_nodelay(true)?;
    // A socket for both versions of IP reports IPv4 addresses in the form of IPv6.
    let peer = inner.peer_addr().map(|peer| SocketAddr::new(peer.ip().to_canonical(), peer.port()));
    let peer = peer.map(|address| address.to_string()).unwrap_or_default();
    Ok(OsStream { inner, peer, _open: open })
}

/// Listens on all addresses of IPv4 and IPv6, as etcd does for `0.0.0.0`. Fails on a machine without IPv6.
fn listen_everywhere(port: u16) -> io::Result<tcp::TcpListener> {
    let socket = tcp::TcpSocket::new_v6()?;
    socket2::SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

impl Net for OsNet {
    type Stream = OsStream;
    type Listener = OsListener;

    async fn listen(&self, address: &str) -> io::Result<OsListener> {
        let wildcard = address.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified());
        if let Some(Ok(socket)) = wildcard.map(|address| listen_everywhere(address.port())) {
            return Ok(OsListener::Socket(socket));
        }
        OsListener::bind(tokio::net::lookup_host(address).await?.collect()).await
    }

    async fn dial(&self, address: &str) -> io::Result<OsStream> {
        let mut addresses: Vec<SocketAddr> = tokio::net::lookup_host(address).await?.collect();
        // Members on `localhost` see each other at 127.0.0.1, as in etcd, and check certificates against that.
        addresses.sort_by_key(|address| address.ip() == Ipv6Addr::LOCALHOST);
        stream(tcp::TcpStream::connect(&addresses[..]).await?, None)
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        Ok(tokio::net::lookup_host((host, 0)).await?.map(|address| address.ip()).collect())
    }

    async fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let name = OsRuntime::spawn_blocking("reverse lookup", move || resolver::name(address));
        Ok(vec![name.await.map_err(io::Error::other)??])
    }
}

impl Listener for OsListener {
    type Stream = OsStream;

    async fn accept(&mut self) -> io::Result<OsStream> {
        match self {
            OsListener::Socket(socket) => stream(socket.accept().await?.0, None),
            OsListener::Share(share) => {
                let (socket, open) = share.accept().await?;
                stream(tcp::TcpStream::from_std(socket)?, Some(open))
            }
        }
    }

    fn local_address(&self) -> String {
        match self {
            OsListener::Socket(socket) => {
                socket.local_addr().map(|address| address.to_string()).unwrap_or_default()
            }
            OsListener::Share(share) => share.local_address(),
        }
    }
}

impl Stream for OsStream {
    fn peer_address(&self) -> String {
        self.peer.clone()
    }
}

impl AsyncRead for OsStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl AsyncWrite for OsStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // Most writes have one buffer, and `write` is cheaper than `writev`.
        match buffers {
            [one] => Pin::new(&mut self.inner).poll_write(cx, one),
            many => Pin::new(&mut self.inner).poll_write_vectored(cx, many),
        }
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}

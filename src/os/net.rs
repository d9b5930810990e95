//! TCP and Unix sockets.
#![expect(clippy::disallowed_types, reason = "this is the network")]

use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::platform::{self, UnixSocket};
use super::shared_listener::{OpenConnection, OsListener};
use super::sockets::Sockets;
use super::{DnsResolver, OsRuntime};
use crate::runtime::{Listener, Net, Runtime, Stream, dial_any};
use crate::types::Url;

mod tcp {
    pub use tokio::net::{TcpListener, TcpSocket, TcpStream};
}

/// Connections that may wait to be accepted.
const BACKLOG: u32 = 4096;
/// Probes of an idle connection, as in etcd. They end one whose other side has vanished, and keep it in a NAT's table.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(30)).with_interval(Duration::from_secs(15));

/// Bytes that a connection reads before the others get their turn. tokio only limits the number of reads, in which a fast
/// sender delivers tens of megabytes. On a member that is short of CPU time, keep-alives would wait for seconds.
pub(super) const TURN_BYTES: usize = 1024 * 1024;

/// The network of the machine.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsNet;

/// A connection. Over TCP, Nagle's algorithm is off.
pub struct OsStream {
    inner: tcp::TcpStream,
    peer: String,
    /// Read since the last turn ended.
    turn_bytes: usize,
    /// Set for accepted connections.
    _open: Option<OpenConnection>,
}

fn stream(inner: tcp::TcpStream, open: Option<OpenConnection>) -> io::Result<OsStream> {
    if SockRef::from(&inner).local_addr()?.is_unix() {
        return Ok(OsStream { inner, peer: "@".to_owned(), turn_bytes: 0, _open: open });
    }
    inner.set_nodelay(true)?;
    SockRef::from(&inner).set_tcp_keepalive(&KEEPALIVE)?;
    // A socket for both versions of IP reports IPv4 addresses in the form of IPv6.
    let peer = inner.peer_addr().map(|peer| SocketAddr::new(peer.ip().to_canonical(), peer.port()));
    let peer = peer.map(|address| address.to_string()).unwrap_or_default();
    Ok(OsStream { inner, peer, turn_bytes: 0, _open: open })
}

/// Listens on all addresses of IPv4 and IPv6, as etcd does for `0.0.0.0`. Fails on a machine without IPv6.
fn listen_everywhere(port: u16) -> io::Result<tcp::TcpListener> {
    let socket = tcp::TcpSocket::new_v6()?;
    SockRef::from(&socket).set_only_v6(false)?;
    socket.set_reuseaddr(platform::NEEDS_REUSE_ADDRESS)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

/// Asks the system's resolver. tokio's function would need a thread of tokio's own pool.
async fn ask_resolver(name: impl ToSocketAddrs + Send + 'static) -> io::Result<Vec<SocketAddr>> {
    let lookup = OsRuntime::spawn_blocking("resolve", move || name.to_socket_addrs().map(Vec::from_iter));
    lookup.await.map_err(io::Error::other)?
}

async fn socket_addresses(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(literal) = address.parse() {
        return Ok(vec![literal]);
    }
    // Only the resolver knows the name of an interface, as in `[fe80::1%eth0]:2380`, and it takes no brackets.
    let bracketed = address.strip_prefix('[').and_then(|rest| rest.split_once("]:"));
    match bracketed.and_then(|(host, port)| Some((host.to_owned(), port.parse::<u16>().ok()?))) {
        Some(host_and_port) => ask_resolver(host_and_port).await,
        None => ask_resolver(address.to_owned()).await,
    }
}

async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = socket_addresses(address).await?;
    // Members on `localhost` see each other at 127.0.0.1, as in etcd, and check certificates against that.
    addresses.sort_by_key(|address| address.ip() == Ipv6Addr::LOCALHOST);
    Ok(addresses)
}

impl Net for OsNet {
    type Stream = OsStream;
    type Listener = OsListener;

    async fn listen(&self, address: &str) -> io::Result<OsListener> {
        if let Url { is_unix: true, place, .. } = Url::of_address(address) {
            return Ok(OsListener::unix(UnixSocket::bind(place)?, address));
        }
        let wildcard = address.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified());
        if let Some(Ok(socket)) = wildcard.map(|address| listen_everywhere(address.port())) {
            return Ok(OsListener::whole(socket.into()));
        }
        Sockets::bind(socket_addresses(address).await?).await.map(OsListener::whole)
    }

    async fn dial(&self, address: &str) -> io::Result<OsStream> {
        if let Url { is_unix: true, place, .. } = Url::of_address(address) {
            return stream(tcp::TcpStream::from_std(platform::dial_unix_socket(place).await?)?, None);
        }
        stream(dial_any::<OsRuntime, _, _, _>(look_up(address).await?, tcp::TcpStream::connect).await?, None)
    }

    async fn resolve(&self, address: &str) -> io::Result<Vec<String>> {
        if Url::of_address(address).is_unix {
            return Ok(vec![address.to_owned()]);
        }
        Ok(look_up(address).await?.iter().map(SocketAddr::to_string).collect())
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        Ok(ask_resolver((host.to_owned(), 0)).await?.iter().map(SocketAddr::ip).collect())
    }

    async fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        DnsResolver::of_system()?.names(address).await
    }
}

impl Listener for OsListener {
    type Stream = OsStream;

    async fn accept(&mut self) -> io::Result<OsStream> {
        let (socket, open) = self.next_connection().await?;
        stream(socket, Some(open))
    }

    fn local_address(&self) -> String {
        self.address.clone()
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
        if self.turn_bytes >= TURN_BYTES {
            self.turn_bytes = 0;
            OsRuntime::yield_to_io(cx);
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        self.turn_bytes += buffer.filled().len() - before;
        Poll::Ready(Ok(()))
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

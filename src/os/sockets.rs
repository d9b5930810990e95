//! The listening sockets of one host name: at most one for IPv4 and one for IPv6, on the same port.
#![expect(clippy::disallowed_types, reason = "this is the network")]

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::task::Poll;

use tokio::net::{TcpListener, TcpStream};

/// At least one socket.
pub struct Sockets {
    all: Vec<TcpListener>,
    /// The socket that was asked last. They take turns, so a busy one does not starve the other.
    turn: usize,
}

impl From<TcpListener> for Sockets {
    fn from(socket: TcpListener) -> Sockets {
        Sockets { all: vec![socket], turn: 0 }
    }
}

impl Sockets {
    /// Binds the first IPv4 address, as etcd does, and the first IPv6 address too where that is possible. Addresses that
    /// the machine does not have are skipped.
    pub async fn bind(mut addresses: Vec<SocketAddr>) -> io::Result<Sockets> {
        addresses.sort_by_key(SocketAddr::is_ipv6);
        let mut sockets = Sockets::from(bind_first(&addresses).await?);
        let bound = sockets.all[0].local_addr()?;
        if let Some(mut address) = addresses.into_iter().find(|other| bound.is_ipv4() && other.is_ipv6()) {
            address.set_port(bound.port());
            match TcpListener::bind(address).await {
                Ok(socket) => sockets.all.push(socket),
                Err(error) if error.kind() == ErrorKind::AddrInUse => {
                    tracing::warn!(%address, "the IPv6 address is in use; listening on {bound} only");
                }
                Err(error) => tracing::debug!(%address, %error, "not listening on IPv6"),
            }
        }
        Ok(sockets)
    }

    /// Detaches the sockets from this thread.
    pub fn into_std(self) -> io::Result<Vec<std::net::TcpListener>> {
        self.all.into_iter().map(TcpListener::into_std).collect()
    }

    /// Attaches the result of [`Sockets::into_std`] to this thread.
    pub fn from_std(all: Vec<std::net::TcpListener>) -> io::Result<Sockets> {
        Ok(Sockets { all: all.into_iter().map(TcpListener::from_std).collect::<io::Result<_>>()?, turn: 0 })
    }

    /// The address of the first socket.
    pub fn local_address(&self) -> String {
        self.all[0].local_addr().map(|address| address.to_string()).unwrap_or_default()
    }

    /// The next connection of any socket.
    pub async fn accept(&mut self) -> io::Result<TcpStream> {
        let accepted = poll_fn(|cx| {
            for _ in 0..self.all.len() {
                self.turn = (self.turn + 1) % self.all.len();
                if let ready @ Poll::Ready(_) = self.all[self.turn].poll_accept(cx) {
                    return ready;
                }
            }
            Poll::Pending
        });
        Ok(accepted.await?.0)
    }
}

/// An address that is in use is an error: clients would reach the other process there.
async fn bind_first(addresses: &[SocketAddr]) -> io::Result<TcpListener> {
    let mut last = io::Error::new(ErrorKind::AddrNotAvailable, "the name has no address");
    for address in addresses {
        // tokio sets SO_REUSEADDR but not SO_REUSEPORT, so a second listener on the port fails.
        match TcpListener::bind(address).await {
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable => last = error,
            result => return result,
        }
    }
    Err(last)
}

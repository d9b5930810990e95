//! A network whose addresses have a scheme: `https://HOST:PORT` is encrypted, `http://HOST:PORT` and `HOST:PORT` are
//! plain. A listener on `https+http://HOST:PORT` accepts both.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::endpoint::Endpoint;
use super::settings::{TlsError, TlsSettings};
use super::stream::SecureStream;
use crate::runtime::{Listener, Net, Runtime, timeout};

/// See the head of this file. Clones share the certificates.
pub struct SecureNet<R: Runtime> {
    net: R::Net,
    endpoint: Arc<Endpoint<R>>,
}

impl<R: Runtime> Clone for SecureNet<R> {
    fn clone(&self) -> Self {
        SecureNet { net: self.net.clone(), endpoint: self.endpoint.clone() }
    }
}

impl<R: Runtime> SecureNet<R> {
    /// Adds TLS to `net`. Reads all files. Errors: a file that is missing or not usable.
    pub fn new(net: R::Net, settings: TlsSettings) -> Result<Self, TlsError> {
        Ok(SecureNet { net, endpoint: Endpoint::open(settings)? })
    }

    /// Listens on `address`, which is one of `all`.
    pub(crate) async fn listen_among(&self, address: &str, all: &[String]) -> io::Result<SecureListener<R>> {
        self.listen(&without_overlap(address, all)).await
    }

    /// Dials. `limit` holds for the connection, but not for the TLS handshake on it, which takes longer on a slow link.
    pub async fn dial_within(&self, address: &str, limit: Duration) -> io::Result<SecureStream<R>> {
        let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "the dial timed out"));
        let dialed = timeout::<R, _>(limit, self.net.dial(split(address).0)).await;
        self.secure(dialed.unwrap_or_else(late)?, address).await
    }

    async fn secure(&self, stream: <R::Net as Net>::Stream, address: &str) -> io::Result<SecureStream<R>> {
        let (address, is_encrypted, _) = split(address);
        if !is_encrypted {
            return Ok(SecureStream::plain(stream));
        }
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        SecureStream::connect(stream, self.endpoint.clone(), host).await
    }
}

/// The address without its scheme, whether it is encrypted, and whether it is plain.
fn split(address: &str) -> (&str, bool, bool) {
    match address.split_once("://") {
        Some(("https", rest)) => (rest, true, false),
        Some(("https+http", rest)) => (rest, true, true),
        Some((_, rest)) => (rest, false, true),
        None => (address, false, true),
    }
}

/// `localhost` stands for both loopback addresses. If `all` lists one of them with the same port, it gets the other.
fn without_overlap(address: &str, all: &[String]) -> String {
    let port = split(address).0.strip_prefix("localhost:").and_then(|port| port.parse::<u16>().ok());
    let listed = all.iter().filter_map(|other| split(other).0.parse::<SocketAddr>().ok());
    let mut same_port = listed.filter(|other| other.port() != 0 && Some(other.port()) == port);
    let remaining = same_port.find_map(|other| match other.ip() {
        IpAddr::V4(Ipv4Addr::LOCALHOST) => Some("[::1]"),
        IpAddr::V6(Ipv6Addr::LOCALHOST) => Some("127.0.0.1"),
        _ => None,
    });
    remaining.map_or_else(|| address.to_owned(), |host| address.replace("localhost", host))
}

impl<R: Runtime> Net for SecureNet<R> {
    type Stream = SecureStream<R>;
    type Listener = SecureListener<R>;

    async fn listen(&self, address: &str) -> io::Result<SecureListener<R>> {
        let (address, is_encrypted, is_plain) = split(address);
        if is_encrypted && self.endpoint.settings.certificate.is_none() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "https needs a certificate"));
        }
        let listener = self.net.listen(address).await?;
        let encrypted = is_encrypted.then(|| self.clone());
        Ok(SecureListener { listener, encrypted, is_plain })
    }

    async fn dial(&self, address: &str) -> io::Result<SecureStream<R>> {
        let stream = self.net.dial(split(address).0).await?;
        self.secure(stream, address).await
    }
}

/// A listener of a [`SecureNet`].
pub struct SecureListener<R: Runtime> {
    listener: <R::Net as Net>::Listener,
    /// `None` if all connections are plain.
    encrypted: Option<SecureNet<R>>,
    is_plain: bool,
}

impl<R: Runtime> SecureListener<R> {
    /// Replaces the socket by listeners that share its connections.
    pub fn share(
        self,
        share: impl FnOnce(<R::Net as Net>::Listener) -> io::Result<Vec<<R::Net as Net>::Listener>>,
    ) -> io::Result<Vec<Self>> {
        let SecureListener { listener, encrypted, is_plain } = self;
        let shares = share(listener)?.into_iter();
        Ok(shares
            .map(|listener| SecureListener { listener, encrypted: encrypted.clone(), is_plain })
            .collect())
    }
}

impl<R: Runtime> Listener for SecureListener<R> {
    type Stream = SecureStream<R>;

    async fn accept(&mut self) -> io::Result<SecureStream<R>> {
        let stream = self.listener.accept().await?;
        Ok(match &self.encrypted {
            None => SecureStream::plain(stream),
            Some(SecureNet { net, endpoint }) => {
                SecureStream::accepted(stream, endpoint.clone(), net.clone(), self.is_plain)
            }
        })
    }

    fn local_address(&self) -> String {
        self.listener.local_address()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_leaves_a_listed_loopback_address_to_its_own_url() {
        for (address, other, bound) in [
            ("https://localhost:1", "[::1]:1", "https://127.0.0.1:1"),
            ("localhost:1", "https://127.0.0.1:1", "[::1]:1"),
            ("localhost:1", "127.0.0.1:2", "localhost:1"),
            ("localhost:1", "127.0.0.2:1", "localhost:1"),
            ("localhost:0", "127.0.0.1:0", "localhost:0"),
            ("127.0.0.1:1", "localhost:1", "127.0.0.1:1"),
        ] {
            assert_eq!(without_overlap(address, &[address.to_owned(), other.to_owned()]), bound);
        }
    }
}

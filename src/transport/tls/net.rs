//! A network whose addresses have a scheme: `https://HOST:PORT` is encrypted, `http://HOST:PORT` and `HOST:PORT` are
//! plain. A listener on `https+http://HOST:PORT` accepts both. Unix sockets have `unix` and `unixs`.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use super::any_host::AnyHost;
use super::endpoint::Endpoint;
use super::settings::{TlsError, TlsSettings};
use super::stream::SecureStream;
use crate::runtime::{Listener, Net, Runtime, dial_any, timeout};
use crate::types::{Security, Url};

/// See the head of this file. Clones share the certificates.
#[derive(Clone)]
pub struct SecureNet<R: Runtime> {
    net: R::Net,
    pub(super) endpoint: Arc<Endpoint<R>>,
}

impl<R: Runtime> SecureNet<R> {
    /// Adds TLS to `net`. Reads all files. Errors: a file that is missing or not usable.
    pub fn new(net: R::Net, settings: TlsSettings) -> Result<Self, TlsError> {
        Ok(SecureNet { net, endpoint: Endpoint::open(settings)? })
    }

    /// Like [`SecureNet::new`], but a change of the CAs or the revocation list also ends open connections that it
    /// would have refused.
    pub(crate) fn revocable(net: R::Net, settings: TlsSettings) -> Result<Self, TlsError> {
        Self::new(net, settings).inspect(|net| net.endpoint.follow_revocations())
    }

    /// Reads the CAs for servers, which a network without a certificate otherwise reads at its first dial.
    pub(crate) fn check_authorities(&self) -> Result<(), TlsError> {
        match self.endpoint.settings.trusted_ca {
            Some(_) => self.endpoint.server_verifier(String::new()).map(drop),
            None => Ok(()),
        }
    }

    /// Listens on `address`, which is one of `all`.
    pub(crate) async fn listen_among(&self, address: &str, all: &[String]) -> io::Result<SecureListener<R>> {
        self.listen(&without_overlap(address, all)).await
    }

    /// Dials. `limit` holds for the connection to each address of the host, but neither for its name server nor for the
    /// TLS handshake, which takes longer on a slow link.
    pub async fn dial_within(&self, address: &str, limit: Duration) -> io::Result<SecureStream<R>> {
        self.secure(self.connect_within(address, limit).await?, Url::of_address(address)).await
    }

    /// The first half of [`SecureNet::dial_within`]. [`SecureNet::secure`] is the second.
    pub(crate) async fn connect_within(
        &self,
        address: &str,
        limit: Duration,
    ) -> io::Result<<R::Net as Net>::Stream> {
        let dial = async |socket: String| {
            let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "the dial timed out"));
            timeout::<R, _>(limit, self.net.dial(&socket)).await.unwrap_or_else(late)
        };
        let sockets = self.net.resolve(&Url::of_address(address).socket()).await?;
        dial_any::<R, _, _, _>(sockets, dial).await
    }

    /// Starts TLS on a connection to `url`, if its scheme asks for it.
    pub(crate) async fn secure(
        &self,
        stream: <R::Net as Net>::Stream,
        url: Url<'_>,
    ) -> io::Result<SecureStream<R>> {
        if !url.has_tls() && self.endpoint.settings.dials_only_tls {
            let reason = format!(
                "{url} is not encrypted, and --listen-peer-urls allows only https; give that member an https peer URL"
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        if !url.has_tls() {
            return Ok(SecureStream::plain(stream));
        }
        SecureStream::connect(stream, self.endpoint.clone(), server_name(url)).await
    }

    /// Dials `address`, but expects the certificate of the server at `meant`.
    pub(crate) async fn dial_instead(&self, address: &str, meant: &str) -> io::Result<SecureStream<R>> {
        self.secure(self.net.dial(&Url::of_address(address).socket()).await?, Url::of_address(meant)).await
    }

    /// The configuration for a library that dials by itself.
    pub(crate) fn client_config_for_any_host(&self) -> Result<rustls::ClientConfig, TlsError> {
        let (endpoint, signatures) = (self.endpoint.clone(), self.endpoint.signature_verifier());
        self.endpoint.client_config_with(Arc::new(AnyHost { endpoint, signatures }))
    }

    /// The same for the simulator, in which such libraries cannot run.
    #[cfg(mutants)]
    pub fn inspect_library_config(&self) -> Result<rustls::ClientConfig, TlsError> {
        self.client_config_for_any_host()
    }
}

/// The name that the certificate of the server at `url` must have. A Unix socket may be named like a host.
pub(crate) fn server_name(url: Url<'_>) -> &str {
    if url.place.contains('/') { "localhost" } else { url.host() }
}

/// `localhost` stands for both loopback addresses. If `all` lists one of them with the same port, it gets the other.
fn without_overlap(address: &str, all: &[String]) -> String {
    let url = Url::of_address(address);
    let port = url.port().filter(|_| url.host() == "localhost" && !url.is_unix);
    let listed = all.iter().filter_map(|other| Url::of_address(other).socket().parse::<SocketAddr>().ok());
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
        let url = Url::of_address(address);
        let (is_encrypted, is_plain) = (url.has_tls(), url.security != Security::Tls);
        if is_encrypted && self.endpoint.settings.certificate.is_none() {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "https needs a certificate"));
        }
        let listener = self.net.listen(&url.socket()).await?;
        let encrypted = is_encrypted.then(|| self.clone());
        Ok(SecureListener { listener, encrypted, is_plain })
    }

    async fn dial(&self, address: &str) -> io::Result<SecureStream<R>> {
        let url = Url::of_address(address);
        self.secure(self.net.dial(&url.socket()).await?, url).await
    }

    async fn addresses(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.net.addresses(host).await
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
    /// Whether it accepts encrypted connections.
    pub(crate) fn is_encrypted(&self) -> bool {
        self.encrypted.is_some()
    }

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

//! A connection that is plain or encrypted.

use std::io::{self, Cursor};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConnection, ServerConnection};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, Chain, Join, ReadBuf, ReadHalf, WriteHalf};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::client_hello::{self, RECORD_HEAD_BYTES};
use super::endpoint::Endpoint;
use super::revocations::{Direction, Standing};
use super::x509::{Certificate, Purpose};
use super::{address, handshake, server_name};
use crate::runtime::{Net, Runtime, Stream, timeout};

/// Time limit of a handshake, as in etcd.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The first byte of an encrypted connection. No plain protocol of this program begins with it.
const HANDSHAKE_RECORD: u8 = 0x16;
/// Bytes of the first read, at most.
const FIRST_BYTES: usize = 1024;

type RawStream<R> = <<R as Runtime>::Net as Net>::Stream;

/// A connection of a [`super::SecureNet`].
pub struct SecureStream<R: Runtime>(State<R>);

enum State<R: Runtime> {
    Plain(RawStream<R>),
    /// Accepted from this address, and without a handshake yet.
    Accepted(String, Option<Box<Accepted<R>>>),
    Encrypted(Box<Encrypted<R>>),
    /// Plain, on a port that also serves encrypted connections.
    Detected(Box<Detected<RawStream<R>>>),
}

type ReadAgain<S> = Chain<Cursor<Vec<u8>>, ReadHalf<S>>;

struct Detected<S> {
    /// The bytes that were read to detect the protocol come first.
    stream: Join<ReadAgain<S>, WriteHalf<S>>,
    address: String,
}

struct Accepted<R: Runtime> {
    stream: RawStream<R>,
    endpoint: Arc<Endpoint<R>>,
    net: R::Net,
    allows_plain: bool,
}

struct Encrypted<R: Runtime> {
    stream: TlsStream<RawStream<R>>,
    /// See [`Stream::user_name`].
    user_name: Option<Arc<str>>,
    /// `None` if a revocation leaves the connection open.
    standing: Option<Arc<Standing>>,
}

impl<R: Runtime> SecureStream<R> {
    pub(super) fn plain(stream: RawStream<R>) -> Self {
        SecureStream(State::Plain(stream))
    }

    /// An accepted connection, whose handshake follows in [`Stream::establish`].
    pub(super) fn accepted(
        stream: RawStream<R>,
        endpoint: Arc<Endpoint<R>>,
        net: R::Net,
        allows_plain: bool,
    ) -> Self {
        let address = stream.peer_address();
        let accepted = Accepted { stream, endpoint, net, allows_plain };
        SecureStream(State::Accepted(address, Some(Box::new(accepted))))
    }

    /// Runs the handshake with the server `host`.
    pub(super) async fn connect(
        stream: RawStream<R>,
        endpoint: Arc<Endpoint<R>>,
        host: &str,
    ) -> io::Result<Self> {
        let encrypted = within_limit::<R, _>(connect(stream, endpoint, host)).await?;
        Ok(SecureStream(State::Encrypted(Box::new(encrypted))))
    }
}

async fn within_limit<R: Runtime, T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out");
    timeout::<R, _>(HANDSHAKE_TIMEOUT, handshake).await.unwrap_or_else(|| Err(late()))
}

async fn connect<R: Runtime>(
    mut stream: RawStream<R>,
    endpoint: Arc<Endpoint<R>>,
    host: &str,
) -> io::Result<Encrypted<R>> {
    let (files, dialled) = (endpoint.clone(), host.to_owned());
    let (config, verifier) =
        endpoint.run_step(move || files.client_config(dialled)).await?.map_err(io::Error::other)?;
    let host = ServerName::try_from(host).map_err(io::Error::other)?.to_owned();
    let session = ClientConnection::new(config.clone(), host.clone()).map_err(io::Error::other)?;
    let session = handshake::run(&endpoint, &mut stream, session, Vec::new()).await;
    let session = session.map_err(|error| verifier.explain(error))?;
    let standing = endpoint.standing(session.peer_certificates(), Purpose::Server, &verifier);
    let stream = TlsConnector::from(config).connect_with(host, stream, |new| *new = session).await?;
    Ok(Encrypted { stream: stream.into(), user_name: None, standing })
}

/// Reads the first record, unless the connection ends before or is not encrypted.
async fn read_first_record(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let is_complete = |bytes: &[u8]| match bytes {
        [HANDSHAKE_RECORD, _, _, high, low, ..] => {
            bytes.len() >= RECORD_HEAD_BYTES + usize::from(u16::from_be_bytes([*high, *low]))
        }
        [] | [HANDSHAKE_RECORD, ..] => false,
        _ => true,
    };
    let mut bytes = Vec::with_capacity(FIRST_BYTES);
    while !is_complete(&bytes) && stream.read_buf(&mut bytes).await? > 0 {}
    Ok(bytes)
}

impl<R: Runtime> Accepted<R> {
    async fn establish(self) -> io::Result<State<R>> {
        let Accepted { mut stream, endpoint, net, allows_plain } = self;
        let mut first_bytes = read_first_record(&mut stream).await?;
        if allows_plain && first_bytes.first() != Some(&HANDSHAKE_RECORD) {
            let address = stream.peer_address();
            let (reader, writer) = tokio::io::split(stream);
            let stream = tokio::io::join(Cursor::new(first_bytes).chain(reader), writer);
            return Ok(State::Detected(Box::new(Detected { stream, address })));
        }
        let hides_name = server_name::hide_invalid(&mut first_bytes);
        let (files, groups) = (endpoint.clone(), client_hello::groups(&first_bytes));
        let (config, verifier) = endpoint
            .run_step(move || files.server_config(hides_name, &groups))
            .await?
            .map_err(io::Error::other)?;
        let session = ServerConnection::new(config.clone()).map_err(io::Error::other)?;
        let session = handshake::run(&endpoint, &mut stream, session, first_bytes).await;
        let session = session.map_err(|error| verifier.explain(error))?;
        let mut user_name = None;
        if let Some(certificate) = session.peer_certificates().and_then(<[CertificateDer<'_>]>::first) {
            let parsed = Certificate::parse(certificate)
                .map_err(|refusal| io::Error::new(io::ErrorKind::InvalidData, refusal.message))?;
            if endpoint.settings.checks_address {
                address::check(&net, &parsed, &stream.peer_address()).await?;
            }
            let is_user = endpoint.settings.client_cert_auth && !parsed.subject.common_name.is_empty();
            user_name = is_user.then(|| parsed.subject.common_name.into());
        }
        let standing = endpoint.standing(session.peer_certificates(), Purpose::Client, &verifier);
        let stream = TlsAcceptor::from(config).accept_with(stream, |new| *new = session).await?;
        Ok(State::Encrypted(Box::new(Encrypted { stream: stream.into(), user_name, standing })))
    }
}

impl<R: Runtime> Stream for SecureStream<R> {
    fn peer_address(&self) -> String {
        match &self.0 {
            State::Plain(stream) => stream.peer_address(),
            State::Accepted(address, _) => address.clone(),
            State::Detected(detected) => detected.address.clone(),
            State::Encrypted(encrypted) => encrypted.stream.get_ref().0.peer_address(),
        }
    }

    async fn establish(&mut self) -> io::Result<()> {
        if let State::Accepted(_, accepted) = &mut self.0
            && let Some(accepted) = accepted.take()
        {
            // Boxed, because most connections are plain.
            self.0 = Box::pin(within_limit::<R, _>(accepted.establish())).await?;
        }
        Ok(())
    }

    fn is_encrypted(&self) -> bool {
        matches!(self.0, State::Encrypted(_))
    }

    fn user_name(&self) -> Option<Arc<str>> {
        match &self.0 {
            State::Encrypted(encrypted) => encrypted.user_name.clone(),
            State::Plain(_) | State::Accepted(..) | State::Detected(_) => None,
        }
    }
}

/// Calls a method of the stream below.
macro_rules! forward {
    ($direction:ident, $stream:ident.$method:ident($cx:ident $(, $argument:expr)*), $before_handshake:expr) => {
        match &mut $stream.get_mut().0 {
            State::Plain(stream) => Pin::new(stream).$method($cx $(, $argument)*),
            State::Encrypted(encrypted) => {
                let Encrypted { stream, standing, .. } = &mut **encrypted;
                let mut poll = |cx: &mut Context<'_>| Pin::new(&mut *stream).$method(cx $(, $argument)*);
                match standing {
                    Some(standing) => standing.guard(Direction::$direction, $cx, poll),
                    None => poll($cx),
                }
            }
            State::Detected(detected) => Pin::new(&mut detected.stream).$method($cx $(, $argument)*),
            State::Accepted(..) => $before_handshake,
        }
    };
}

fn not_established<T>() -> Poll<io::Result<T>> {
    Poll::Ready(Err(io::Error::new(io::ErrorKind::NotConnected, "the TLS handshake has not completed")))
}

impl<R: Runtime> AsyncRead for SecureStream<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        forward!(Read, self.poll_read(cx, buffer), not_established())
    }
}

impl<R: Runtime> AsyncWrite for SecureStream<R> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        forward!(Write, self.poll_write(cx, bytes), not_established())
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        forward!(Write, self.poll_write_vectored(cx, buffers), not_established())
    }

    fn is_write_vectored(&self) -> bool {
        match &self.0 {
            State::Plain(stream) => stream.is_write_vectored(),
            State::Accepted(..) | State::Encrypted(_) => true,
            State::Detected(detected) => detected.stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        forward!(Write, self.poll_flush(cx), not_established())
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        forward!(Write, self.poll_shutdown(cx), Poll::Ready(Ok(())))
    }
}

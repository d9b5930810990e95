//! One client connection: its first bytes tell HTTP/2 from HTTP/1.1.

use std::error::Error;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use tokio::io::AsyncReadExt;

use super::door::{self, MAX_HEAD_BYTES};
use super::h2_connection::{self, SEND_BUFFER_BYTES};
use super::handler::{Client, Handler};
use super::hyper_adapter::{HyperIo, Timer};
use super::long_query::{Filtered, Queries};
use super::request_body::Source;
use super::revocation::{Revocation, Revoked};
use super::rewind::Rewind;
use super::upgrade::Upgrade;
use super::write_batcher::WriteBatcher;
use crate::runtime::channel::oneshot;
use crate::runtime::sync::Mutex;
use crate::runtime::{Either, Runtime, Stream, lock, select, timeout};
use crate::server::ServerOptions;

/// Start of the HTTP/2 preface. No HTTP/1.1 method starts with it.
const HTTP2: &[u8] = b"PRI";
/// Start of a TLS handshake.
const TLS: &[u8] = b"\x16\x03";
/// Time for the last messages of an upgraded connection when the server stops.
const UPGRADED_GRACE: Duration = Duration::from_secs(1);

/// The reason why a connection broke.
pub type ConnectionError = Box<dyn Error + Send + Sync>;

/// Whether the server has refused the client, rather than the client having gone away.
pub fn is_refusal(error: &ConnectionError) -> bool {
    let is_invalid = |error: &io::Error| error.kind() == io::ErrorKind::InvalidData;
    error.downcast_ref().is_some_and(is_invalid)
        || error.downcast_ref().is_some_and(hyper::Error::is_parse)
        || error
            .downcast_ref()
            .is_some_and(|it: &h2::Error| it.is_library() || it.get_io().is_some_and(is_invalid))
}

/// Serves `stream` until the client disconnects. When `stop` completes or its sender is dropped, the
/// connection ends gracefully: it accepts no new requests and finishes the open ones.
pub async fn serve<R: Runtime, S: Stream, H: Handler>(
    stream: S,
    client: Client,
    writes: Arc<WriteBatcher<S>>,
    handler: H,
    options: Arc<ServerOptions>,
    stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError> {
    let memory = client.memory.clone();
    match select(memory.evicted(), serve_any::<R, _, _>(stream, client, writes, handler, options, stop)).await
    {
        Either::First(()) => {
            let reason = "it is unused or holds more than its share of memory; the client must read its \
                          responses, or open fewer streams and watches";
            Err(io::Error::new(io::ErrorKind::InvalidData, reason).into())
        }
        Either::Second(ended) => ended,
    }
}

async fn serve_any<R: Runtime, S: Stream, H: Handler>(
    mut stream: S,
    client: Client,
    writes: Arc<WriteBatcher<S>>,
    handler: H,
    options: Arc<ServerOptions>,
    mut stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError> {
    match select(stream.establish(), &mut stop).await {
        Either::First(established) => established?,
        Either::Second(_) => return Ok(()),
    }
    let handler = if stream.is_encrypted() { handler.for_encrypted() } else { handler };
    let handler = match stream.user_name() {
        None => handler,
        Some(user_name) => handler.for_user(user_name),
    };
    let first_bytes = timeout::<R, _>(options.preface_timeout(), read_first_bytes(&mut stream));
    let first_bytes = match select(first_bytes, &mut stop).await {
        Either::First(Some(first_bytes)) => first_bytes?,
        Either::First(None) | Either::Second(_) => return Ok(()),
    };
    if first_bytes.starts_with(TLS) {
        return Err(
            io::Error::new(io::ErrorKind::InvalidData, "the client uses TLS, and this URL does not").into()
        );
    }
    if first_bytes.starts_with(HTTP2) {
        let stream = Rewind::new(writes.stream(stream), first_bytes);
        return Ok(h2_connection::serve::<R, _, _>(stream, client, handler, &options, stop).await?);
    }
    Ok(serve_http1::<R, _, _>(Rewind::new(stream, first_bytes), client, handler, &options, stop).await?)
}

/// Reads until the bytes are the start of the HTTP/2 preface or differ from it.
async fn read_first_bytes<S: Stream>(stream: &mut S) -> io::Result<Bytes> {
    let mut bytes = BytesMut::with_capacity(HTTP2.len());
    while bytes.len() < HTTP2.len() && HTTP2.starts_with(&bytes) {
        if stream.read_buf(&mut bytes).await? == 0 {
            break;
        }
    }
    Ok(bytes.freeze())
}

async fn serve_http1<R: Runtime, S: Stream, H: Handler>(
    stream: Rewind<S>,
    client: Client,
    handler: H,
    options: &ServerOptions,
    stop: oneshot::Receiver<()>,
) -> Result<(), hyper::Error> {
    // Of the response that is being sent.
    let revoked = Arc::new(Mutex::new(None));
    let upgrade = Arc::new(Mutex::new(None));
    let (sending, upgrading) = (revoked.clone(), upgrade.clone());
    let queries = Queries::new(client.memory.clone());
    let stream = Filtered(stream, queries.clone());
    let service = service_fn(move |mut request: Request<Incoming>| {
        client.usage.begin();
        queries.begin(&mut request);
        let queries = queries.clone();
        let (sending, upgrading) = (sending.clone(), upgrading.clone());
        let response = door::enter(handler.clone(), &client.memory, request.map(Source::Http1));
        async move {
            let mut response = response.map_err(|error| error.text())?.await;
            queries.end();
            let revocation = response.extensions_mut().remove::<Revocation>();
            *lock(&sending) = revocation.and_then(|revocation| revocation.take());
            *lock(&upgrading) = response.extensions_mut().remove::<Upgrade>();
            Ok::<_, &str>(response)
        }
    });
    let mut connection = http1::Builder::new()
        .timer(Timer::<R>::new())
        .header_read_timeout(options.preface_timeout())
        .max_header_size(MAX_HEAD_BYTES)
        .max_buf_size(SEND_BUFFER_BYTES)
        // Without a copy, so that the memory of a response counts until it is sent.
        .writev(true)
        .serve_connection(HyperIo::new(stream), service);
    let mut stop = Some(stop);
    poll_fn(|cx| {
        if stop.as_mut().is_some_and(|stop| stop.poll_unpin(cx).is_ready()) {
            stop = None;
            Pin::new(&mut connection).graceful_shutdown();
        }
        let result = connection.poll_unpin(cx);
        if result.is_pending() && is_revoked(&mut lock(&revoked), cx) { Poll::Ready(Ok(())) } else { result }
    })
    .await?;
    let session = lock(&upgrade).as_ref().and_then(Upgrade::take);
    if let Some((session, stop)) = session.zip(stop) {
        let http1::Parts { io, read_buf, .. } = connection.into_parts();
        let stopped = stop.then(|_| R::sleep(UPGRADED_GRACE));
        select(session(Box::new(Rewind::new(io.into_inner().0, read_buf))), stopped).await;
    }
    Ok(())
}

/// Whether the response must end, and with it the connection.
fn is_revoked(revoked: &mut Option<Revoked>, cx: &mut Context<'_>) -> bool {
    let Some(Poll::Ready(end)) = revoked.as_mut().map(|revoked| revoked.poll_unpin(cx)) else { return false };
    // An error means that all data is sent.
    *revoked = None;
    end.is_ok()
}

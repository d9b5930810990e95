//! One client connection: its first bytes tell HTTP/2 from HTTP/1.1.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::io::AsyncReadExt;

use super::closing::{ConnectionError, closed};
use super::handler::Handler;
use super::rewind::Rewind;
use super::write_batcher::WriteBatcher;
use super::{h1_connection, h2_connection};
use crate::api::ServerOptions;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, Stream, select, timeout};

/// Start of the HTTP/2 preface. No HTTP/1.1 method starts with it.
const HTTP2: &[u8] = b"PRI";
/// Start of a TLS handshake.
const TLS: &[u8] = b"\x16\x03";

/// Serves `stream` until the client disconnects. When `stop` completes or its sender is dropped, the
/// connection ends gracefully: it accepts no new requests and finishes the open ones.
pub async fn serve<R: Runtime, S: Stream, H: Handler>(
    stream: S,
    memory: ClientMemory,
    writes: Arc<WriteBatcher<S>>,
    handler: H,
    options: Arc<ServerOptions>,
    stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError> {
    match select(
        memory.evicted(),
        serve_any::<R, _, _>(stream, memory.clone(), writes, handler, options, stop),
    )
    .await
    {
        Either::First(()) => {
            let reason = "it is unused or holds more than its share of memory; the client must read its \
                          responses, or open fewer streams and watches";
            Err(closed(reason).into())
        }
        Either::Second(ended) => ended,
    }
}

async fn serve_any<R: Runtime, S: Stream, H: Handler>(
    mut stream: S,
    memory: ClientMemory,
    writes: Arc<WriteBatcher<S>>,
    handler: H,
    options: Arc<ServerOptions>,
    mut stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError> {
    match select(stream.establish(), &mut stop).await {
        Either::First(Err(error)) if error.kind() == io::ErrorKind::TimedOut => {
            return Err(closed("the TLS handshake timed out").into());
        }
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
        Either::First(None) => return Err(closed("the client sent no request in time").into()),
        Either::Second(_) => return Ok(()),
    };
    if first_bytes.starts_with(TLS) {
        return Err(closed("the client uses TLS, and this URL does not").into());
    }
    if first_bytes.starts_with(HTTP2) {
        let min_ping_interval = options.min_ping_interval(stream.is_encrypted());
        let stream = Rewind::new(writes.stream(stream), first_bytes);
        return h2_connection::serve::<R, _, _>(stream, memory, handler, &options, min_ping_interval, stop)
            .await;
    }
    h1_connection::serve::<R, _, _>((stream, first_bytes), memory, handler, &options, stop).await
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

//! One HTTP/1.1 connection, served by hyper.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use http::{Request, Response};
use http_body::Body;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;

use super::closing::{ConnectionError, closed};
use super::door::{self, ChargedBody, MAX_HEAD_BYTES};
use super::h1_input::{Input, Requests};
use super::h1_unread::Unread;
use super::h2_connection::SEND_BUFFER_BYTES;
use super::handler::Handler;
use super::request_body::Source;
use super::revocation::{REVOKED, Revocation, Revoked};
use super::rewind::Rewind;
use super::upgrade::Upgrade;
use crate::api::ServerOptions;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::channel::oneshot;
use crate::runtime::sync::Mutex;
use crate::runtime::{Either, Runtime, Stream, lock, select};

/// Time for the last messages of an upgraded connection when the server stops.
const UPGRADED_GRACE: Duration = Duration::from_secs(1);
/// Time for a response whose client has closed its half of the connection, and may be gone.
const HALF_CLOSED_GRACE: Duration = Duration::from_secs(2);
/// Headers of 16 bytes reach this together with [`MAX_HEAD_BYTES`].
const MAX_HEADERS: usize = MAX_HEAD_BYTES / 16;
const NO_MEMORY: &str = "there is no memory for another request";

/// What a connection shares with its requests.
struct Exchange {
    requests: Requests,
    unread: Unread,
    sending: Mutex<Sending>,
    memory: ClientMemory,
}

/// What the connection needs of the response that is being sent.
#[derive(Default)]
struct Sending {
    revoked: Option<Revoked>,
    upgrade: Option<Upgrade>,
    /// It may go on for ever.
    is_stream: bool,
}

/// Serves `stream`, which began with `first_bytes`, until it ends. When `stop` completes or its sender is dropped, the
/// connection ends after its current request.
pub async fn serve<R: Runtime, S: Stream, H: Handler>(
    (stream, first_bytes): (S, Bytes),
    memory: ClientMemory,
    handler: H,
    options: &ServerOptions,
    stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError> {
    let (requests, unread) = (Requests::new(memory.clone()), Unread::default());
    let input = Input::<R, _>::new(stream, first_bytes, requests.clone(), options.preface_timeout());
    let exchange = Arc::new(Exchange { requests, unread, sending: Mutex::default(), memory });
    let (Exchange { requests, unread, sending, .. }, shared) = (&*exchange, exchange.clone());
    let service = service_fn(move |request| respond(shared.clone(), handler.clone(), request));
    let mut connection = builder().serve_connection(TokioIo::new(input), service);
    let (mut stop, mut is_half_closed, mut pause) = (Some(stop), false, None);
    let mut grace = pin!(async { R::sleep(HALF_CLOSED_GRACE).await });
    poll_fn(|cx| {
        if stop.take_if(|stop| stop.poll_unpin(cx).is_ready()).is_some() {
            Pin::new(&mut connection).graceful_shutdown();
        }
        while connection.poll_unpin(cx)?.is_pending() {
            if is_revoked(&mut lock(sending).revoked, cx) {
                return Poll::Ready(Err(ConnectionError::from(closed(REVOKED))));
            }
            unread.discard::<R>(&mut pause, cx);
            if !requests.has_hidden_end() {
                return Poll::Pending;
            }
            if std::mem::replace(&mut is_half_closed, true) {
                let is_stream = lock(sending).is_stream;
                return if is_stream { Poll::Ready(Ok(())) } else { grace.as_mut().poll(cx).map(Ok) };
            }
            Pin::new(&mut connection).graceful_shutdown();
        }
        Poll::Ready(Ok(()))
    })
    .await?;
    let session = lock(sending).upgrade.as_ref().and_then(Upgrade::take);
    if let Some((session, stop)) = session.zip(stop) {
        let http1::Parts { io, read_buf, .. } = connection.into_parts();
        let stopped = stop.then(|_| R::sleep(UPGRADED_GRACE));
        let stream = Rewind::new(io.into_inner().into_rest(), read_buf);
        if let Either::First(ended) = select(session(Box::new(stream)), stopped).await {
            ended?;
        }
    }
    Ok(())
}

/// Begins a request at once, because hyper reads on before it polls the response.
fn respond<H: Handler>(
    exchange: Arc<Exchange>,
    handler: H,
    mut request: Request<Incoming>,
) -> impl Future<Output = io::Result<Response<ChargedBody<H::ResponseBody>>>> + Send {
    exchange.requests.begin(&mut request);
    lock(&exchange.sending).is_stream = false;
    let response = door::enter(handler, &exchange.memory, exchange.unread.lend(request).map(Source::Http1));
    async move {
        let mut response = response.map_err(|_| closed(NO_MEMORY))?.await;
        *lock(&exchange.sending) = Sending {
            revoked: response.extensions_mut().remove().and_then(|it: Revocation| it.take()),
            upgrade: response.extensions_mut().remove(),
            is_stream: response.body().size_hint().exact().is_none(),
        };
        Ok(response)
    }
}

fn builder() -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .header_read_timeout(None)
        .max_headers(MAX_HEADERS)
        .max_header_size(MAX_HEAD_BYTES)
        .max_buf_size(SEND_BUFFER_BYTES)
        // Without a copy, so that the memory of a response counts until it is sent.
        .writev(true);
    builder
}

/// Whether the response must end, and with it the connection.
fn is_revoked(revoked: &mut Option<Revoked>, cx: &mut Context<'_>) -> bool {
    let Some(Poll::Ready(end)) = revoked.as_mut().map(|revoked| revoked.poll_unpin(cx)) else { return false };
    // An error means that all data is sent.
    *revoked = None;
    end.is_ok()
}

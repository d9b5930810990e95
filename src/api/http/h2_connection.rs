//! One HTTP/2 connection: each of its requests runs as a task.
//!
//! That is faster than polling all streams from the connection's task. h2 is used directly because hyper's server adds
//! a wake-up per message on each stream, and hides pings.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use h2::server::{Builder, Connection, SendResponse};
use h2::{Reason, RecvStream};
use http::{Method, Request, Response, StatusCode, header};
use tokio::io::{AsyncRead, AsyncWrite};

use super::closing::{ConnectionError, closed};
use super::door::{self, MAX_HEAD_BYTES};
use super::h2_response::ResponseTask;
use super::h2_rewriter::Rewritten;
use super::handler::Handler;
use super::inbox::{Collecting, inbox};
use super::keepalive::{Keepalive, LastReceived};
use super::ping_enforcer::PingEnforcer;
use super::ping_policy::PingPolicy;
use super::request_body::Source;
use super::turn::Turn;
use crate::api::ServerOptions;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, select, timeout};

/// The most that a connection reads before the tasks of its requests run.
const MAX_TURN_BYTES: usize = 1024 * 1024;
/// Unsent response data that one stream may buffer.
pub const SEND_BUFFER_BYTES: usize = 256 * 1024;
/// Streams that h2 remembers after it has reset them, so that it ignores the frames that were on their way. It answers
/// those of a forgotten stream with another reset, which clients ignore.
const REMEMBERED_RESETS: usize = 256;
const NO_PREFACE: &str = "the HTTP/2 preface did not arrive in time";

/// Serves the connection `stream` until it ends. When `stop` completes or its sender is dropped, the
/// connection accepts no new streams and ends after the open ones.
pub async fn serve<R, S, H>(
    stream: S,
    memory: ClientMemory,
    handler: H,
    options: &ServerOptions,
    min_ping_interval: Option<Duration>,
    mut stop: oneshot::Receiver<()>,
) -> Result<(), ConnectionError>
where
    R: Runtime,
    S: AsyncRead + AsyncWrite + Unpin,
    H: Handler,
{
    let policy = PingPolicy::new(min_ping_interval, R::now());
    let last_received = LastReceived::new();
    let streams = memory.require(0);
    let stream = PingEnforcer::<R, _>::new(stream, policy, last_received.clone(), streams);
    let turn = stream.turn();
    let stream = Rewritten::new(stream, turn.clone());
    let handshake =
        timeout::<R, _>(options.preface_timeout(), builder(options, memory.windows()).handshake(stream));
    let mut connection = match select(handshake, &mut stop).await {
        Either::First(Some(connection)) => connection?,
        Either::First(None) => return Err(closed(NO_PREFACE).into()),
        Either::Second(_) => return Ok(()),
    };
    let shutdowns = FuturesUnordered::<BoxFuture<'static, Shutdown>>::new();
    shutdowns.push(Box::pin(async move {
        let _ = stop.await;
        Shutdown::Graceful
    }));
    if let Some(pings) = connection.ping_pong() {
        let mut keepalive = Keepalive::<R>::new(pings, last_received, options);
        shutdowns
            .push(Box::pin(async move { Shutdown::Immediate(poll_fn(|cx| keepalive.poll_dead(cx)).await) }));
    }
    ServerConnection::<R, _, _> { connection, memory, handler, turn, shutdowns }.await
}

fn builder(options: &ServerOptions, (stream_window, connection_window): (u32, u32)) -> Builder {
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(options.max_concurrent_streams)
        .initial_window_size(stream_window)
        .initial_connection_window_size(connection_window)
        .max_header_list_size(MAX_HEAD_BYTES as u32)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .max_concurrent_reset_streams(REMEMBERED_RESETS)
        // A `Turn` bounds the next three. Each refused request would count towards the first two for good: h2 takes a
        // small frame off its budget only when the frame is read.
        .data_frame_budget(usize::MAX)
        .max_local_error_reset_streams(None)
        .max_pending_accept_reset_streams(usize::MAX);
    builder
}

/// How the server ends a connection.
enum Shutdown {
    /// Accept no new streams, finish the open ones.
    Graceful,
    /// Drop the connection, for this reason.
    Immediate(&'static str),
}

/// A connection after the handshake.
struct ServerConnection<R: Runtime, S, H> {
    connection: Connection<Rewritten<PingEnforcer<R, S>>, Bytes>,
    memory: ClientMemory,
    handler: H,
    turn: Turn,
    /// `FuturesUnordered` polls only the futures that were woken, not all whenever the connection is.
    shutdowns: FuturesUnordered<BoxFuture<'static, Shutdown>>,
}

impl<R: Runtime, S, H: Handler> ServerConnection<R, S, H> {
    /// Starts the task of a request.
    fn start(&self, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
        // A member that was slow finds many requests whose clients have given up.
        if respond.poll_reset(&mut Context::from_waker(Waker::noop())).is_ready() {
            self.memory.note_request();
            return;
        }
        let (head, body) = request.into_parts();
        if head
            .headers
            .get(header::EXPECT)
            .is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"100-continue"))
        {
            let mut go_on = Response::new(());
            *go_on.status_mut() = StatusCode::CONTINUE;
            // The task notices if the stream is gone.
            let _ = respond.send_informational(go_on);
        }
        let (has_body, (body, collector)) = (head.method != Method::HEAD, inbox(body, self.memory.clone()));
        match door::enter(self.handler.clone(), &self.memory, Request::from_parts(head, Source::Http2(body)))
        {
            Ok(response) => {
                let response = ResponseTask::new(response, respond, has_body);
                R::spawn_detached("http", Collecting { response, collector });
            }
            // Tells the client that it may send the request again.
            Err(_) => respond.send_reset(Reason::REFUSED_STREAM),
        }
    }
}

impl<R, S, H> Future for ServerConnection<R, S, H>
where
    R: Runtime,
    S: AsyncRead + AsyncWrite + Unpin,
    H: Handler,
{
    type Output = Result<(), ConnectionError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        this.turn.begin(this.memory.read_ahead_bytes().min(MAX_TURN_BYTES));
        loop {
            while let Poll::Ready(accepted) = this.connection.poll_accept(cx) {
                let Some(accepted) = accepted else { return Poll::Ready(Ok(())) };
                let (request, respond) = accepted?;
                this.start(request, respond);
            }
            // Keepalive is checked only after reading, because received frames may have waited unread for longer
            // than its timeout.
            match ready!(this.shutdowns.poll_next_unpin(cx)) {
                Some(Shutdown::Graceful) => this.connection.graceful_shutdown(),
                Some(Shutdown::Immediate(reason)) => return Poll::Ready(Err(closed(reason).into())),
                None => return Poll::Pending,
            }
        }
    }
}

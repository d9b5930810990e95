//! One HTTP/2 connection: each of its requests runs as a task.
//!
//! That is faster than polling all streams from the connection's task. h2 is used directly because hyper's server adds
//! a wake-up per message on each stream, and hides pings.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use h2::Reason;
use h2::server::{Builder, Connection};
use http::Request;
use tokio::io::{AsyncRead, AsyncWrite};

use super::authority::AnyAuthority;
use super::door::{self, MAX_HEAD_BYTES};
use super::h2_response::ResponseTask;
use super::handler::{Client, Handler};
use super::inbox::{Collecting, inbox};
use super::keepalive::{Keepalive, LastReceived};
use super::ping_enforcer::PingEnforcer;
use super::ping_policy::PingPolicy;
use super::request_body::Source;
use super::turn::Turn;
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, select, timeout};
use crate::server::ServerOptions;

/// The most that a connection reads before the tasks of its requests run.
const MAX_TURN_BYTES: usize = 1024 * 1024;
/// Approximate memory of an unread DATA frame with a small message.
const SMALL_FRAME_COST_BYTES: usize = 256;
/// The smallest message on client streams: a gRPC prefix and one small field.
const SMALL_MESSAGE_BYTES: usize = 7;
/// h2's own limit on small unread DATA frames, so high that regular clients use up their turn first. Frames
/// stay in h2 only until the task of their request runs, see [`inbox`].
const DATA_FRAME_BUDGET_BYTES: usize = MAX_TURN_BYTES / SMALL_MESSAGE_BYTES * SMALL_FRAME_COST_BYTES;
/// Unsent response data that one stream may buffer.
pub const SEND_BUFFER_BYTES: usize = 256 * 1024;
/// Streams that a client may reset before they are accepted. Above this the connection ends, which stops a "rapid
/// reset" attack. Clients that cancel many requests at once stay below.
const MAX_PENDING_RESETS: usize = 1024;

/// Serves the connection `stream` until it ends. When `stop` completes or its sender is dropped, the
/// connection accepts no new streams and ends after the open ones.
pub async fn serve<R, S, H>(
    stream: S,
    client: Client,
    handler: H,
    options: &ServerOptions,
    mut stop: oneshot::Receiver<()>,
) -> Result<(), h2::Error>
where
    R: Runtime,
    S: AsyncRead + AsyncWrite + Unpin,
    H: Handler,
{
    let policy = PingPolicy::new(Duration::from_millis(options.keep_alive_min_time_ms));
    let last_received = LastReceived::new();
    let streams = client.memory.require(0);
    let stream = PingEnforcer::<R, _>::new(stream, policy, last_received.clone(), streams);
    let (turn, stream) = (stream.turn(), AnyAuthority::new(stream));
    let handshake = timeout::<R, _>(
        options.preface_timeout(),
        builder(options, client.memory.windows()).handshake(stream),
    );
    let mut connection = match select(handshake, &mut stop).await {
        Either::First(Some(connection)) => connection?,
        Either::First(None) | Either::Second(_) => return Ok(()),
    };
    let shutdowns = FuturesUnordered::<BoxFuture<'static, Shutdown>>::new();
    shutdowns.push(Box::pin(async move {
        let _ = stop.await;
        Shutdown::Graceful
    }));
    if let Some(pings) = connection.ping_pong() {
        let mut keepalive = Keepalive::<R>::new(pings, last_received, options);
        shutdowns.push(Box::pin(async move {
            poll_fn(|cx| keepalive.poll_dead(cx)).await;
            Shutdown::Immediate
        }));
    }
    ServerConnection::<R, _, _> { connection, client, handler, turn, shutdowns }.await
}

fn builder(options: &ServerOptions, (stream_window, connection_window): (u32, u32)) -> Builder {
    let mut builder = Builder::new();
    builder
        .max_concurrent_streams(options.max_concurrent_streams)
        .initial_window_size(stream_window)
        .initial_connection_window_size(connection_window)
        .max_header_list_size(MAX_HEAD_BYTES as u32)
        .data_frame_budget(DATA_FRAME_BUDGET_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .max_pending_accept_reset_streams(MAX_PENDING_RESETS);
    builder
}

/// How the server ends a connection.
enum Shutdown {
    /// Accept no new streams, finish the open ones.
    Graceful,
    /// Drop the connection, because the client did not answer a keepalive ping.
    Immediate,
}

/// A connection after the handshake.
struct ServerConnection<R: Runtime, S, H> {
    connection: Connection<AnyAuthority<PingEnforcer<R, S>>, Bytes>,
    client: Client,
    handler: H,
    turn: Turn,
    /// `FuturesUnordered` polls only the futures that were woken, not all whenever the connection is.
    shutdowns: FuturesUnordered<BoxFuture<'static, Shutdown>>,
}

impl<R, S, H> Future for ServerConnection<R, S, H>
where
    R: Runtime,
    S: AsyncRead + AsyncWrite + Unpin,
    H: Handler,
{
    type Output = Result<(), h2::Error>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        this.turn.begin(this.client.memory.read_ahead_bytes().min(MAX_TURN_BYTES));
        loop {
            while let Poll::Ready(accepted) = this.connection.poll_accept(cx) {
                let Some(accepted) = accepted else { return Poll::Ready(Ok(())) };
                let (request, mut respond) = accepted?;
                this.client.usage.begin();
                let (head, body) = request.into_parts();
                let (body, collector) = inbox(body, this.client.memory.clone());
                let request = Request::from_parts(head, Source::Http2(body));
                match door::enter(this.handler.clone(), &this.client.memory, request) {
                    Ok(response) => {
                        let response = ResponseTask::new(response, respond);
                        R::spawn_detached("http", Collecting { response, collector });
                    }
                    // Tells the client that it may send the request again.
                    Err(_) => respond.send_reset(Reason::REFUSED_STREAM),
                }
            }
            // Keepalive is checked only after reading, because received frames may have waited unread for longer
            // than its timeout.
            match ready!(this.shutdowns.poll_next_unpin(cx)) {
                Some(Shutdown::Graceful) => this.connection.graceful_shutdown(),
                Some(Shutdown::Immediate) => return Poll::Ready(Ok(())),
                None => return Poll::Pending,
            }
        }
    }
}

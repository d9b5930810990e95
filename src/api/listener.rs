//! Accepts client connections and ends them gracefully when the member stops.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::ServerOptions;
use super::http::handler::Handler;
use super::http::write_batcher::WriteBatcher;
use super::http::{closing, connection};
use super::monitoring_port::MonitoringPort;
use super::plain_http::PlainHttp;
use super::spans::Spans;
use crate::node::Node;
use crate::node::sharing::budgets::{Budgets, ClientMemory};
use crate::runtime::channel::{oneshot, watch};
use crate::runtime::connections::{Connections, Usage};
use crate::runtime::{ConnectionErrors, Either, Listener, Runtime, Stream, select, timeout, yield_to_io};
use crate::transport::pages::Pages;

/// Time for all connections to end when the member stops. Covers the transfer of leadership, open requests
/// and the last responses to watchers.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(8);
/// Pause after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Pause while a connection that has given way closes on another thread.
const CLOSING_PAUSE: Duration = Duration::from_millis(1);

/// Serves the clients of `listener` until the node stops, with a span for each call.
pub async fn serve<R: Runtime, L: Listener>(
    node: Node<R>,
    listener: L,
    options: ServerOptions,
    spans: Option<Spans>,
) {
    let _serving = node.delay_stop();
    let handler = PlainHttp::new(&node, spans, &options);
    let number = || node.number_connection();
    serve_with::<R, _, _>(handler, node.budgets(), number, node.stopping(), listener, options).await;
}

/// Serves metrics and health checks alone on `listener` until the node stops, and the `early` pages as long as there are
/// any. `node` is empty while it opens.
pub async fn serve_monitoring<R: Runtime, L: Listener>(
    node: watch::Receiver<Option<Node<R>>>,
    early: watch::Receiver<Option<Pages>>,
    listener: L,
    options: ServerOptions,
) {
    let handler = MonitoringPort::new(node.clone(), early, &options);
    let number = || node.borrow().as_ref().map_or(0, Node::number_connection);
    let opened = handler.clone().node();
    let stopping = async {
        if let Some(node) = opened.await {
            node.stopping().await;
        }
    };
    serve_with::<R, _, _>(handler, &Budgets::smallest(), number, stopping, listener, options).await;
}

async fn serve_with<R: Runtime, L: Listener, H: Handler>(
    handler: H,
    budgets: &Budgets,
    number_connection: impl Fn() -> u64,
    stopping: impl Future<Output = ()>,
    mut listener: L,
    options: ServerOptions,
) {
    let options = Arc::new(options);
    let writes = WriteBatcher::new();
    let batcher = Arc::clone(&writes);
    // Canceled when this function returns: no connection is left then.
    let _batcher = R::spawn("write batcher", async move { match batcher.run().await {} });
    // Each connection holds the sender that ends it gracefully when it is dropped. They have no common channel,
    // because HTTP/1.1 connections poll the receiver at every wake.
    let mut connections = Connections::<oneshot::Sender<()>>::new(usize::MAX);
    // All listeners and threads of a member draw on one limit.
    budgets.limit_sockets(options.max_connections);
    let refusals = Arc::new(ConnectionErrors::default());
    let mut stopping = pin!(stopping);
    loop {
        match select(stopping.as_mut(), connections.accept(accept::<R, _>(&mut listener, budgets))).await {
            Either::First(()) => break,
            Either::Second(Ok(stream)) => {
                let Some(memory) = admit::<R, _>(budgets, number_connection(), &mut connections) else {
                    continue;
                };
                let ((stop, stopped), writes) = (oneshot::channel(), writes.clone());
                let (address, refusals) = (stream.peer_address(), refusals.clone());
                let (handler, options) =
                    (handler.for_connection(memory.origin().connection, &address), options.clone());
                let connection =
                    connection::serve::<R, _, _>(stream, memory, writes, handler, options, stopped);
                let task = R::spawn("client connection", async move {
                    if let Some(reason) = connection.await.err().and_then(|error| closing::reason(&*error)) {
                        refusals.report::<R>("rejected a client connection", &address, &reason);
                    }
                });
                connections.add(task, Usage::default(), stop);
                // A connection that has given way frees its memory only when it runs.
                if budgets.is_short_of_connections() {
                    yield_to_io::<R>().await;
                }
            }
            Either::Second(Err(error)) => {
                connections.report::<R>(&error);
                R::sleep(ACCEPT_RETRY_PAUSE).await;
            }
        }
    }
    drop(listener);
    connections.release();
    if timeout::<R, _>(DRAIN_TIMEOUT, connections.all_ended()).await.is_none() {
        tracing::info!("closing the client connections whose requests outlast the stop");
    }
}

/// The memory of a new connection, unless it is turned away.
fn admit<R: Runtime, T: Unpin>(
    budgets: &Budgets,
    number: u64,
    connections: &mut Connections<T>,
) -> Option<ClientMemory> {
    let (is_full, memory) = (budgets.is_at_max_connections(), budgets.admit(number).ok());
    if is_full {
        connections
            .report::<R>(&format_args!("too many connections: the limit is {}", budgets.max_connections()));
    } else if memory.is_none() {
        connections.report::<R>(&"the memory for connections is used up");
    }
    memory
}

/// The next connection, once there is an open file for it.
async fn accept<R: Runtime, L: Listener>(listener: &mut L, budgets: &Budgets) -> io::Result<L::Stream> {
    while budgets.has_too_many_sockets() {
        R::sleep(CLOSING_PAUSE).await;
    }
    listener.accept().await
}

//! Calls of the gateway over a WebSocket, which browsers need for streams. Each message is one JSON object.

use std::future::{Future, pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt, stream};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tokio::io::{AsyncRead, Join, ReadBuf, ReadHalf, WriteHalf};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tonic::body::Body;

use super::json_requests::max_json_bytes;
use crate::node::Node;
use crate::node::sharing::Origin;
use crate::runtime::channel::mpsc;
use crate::runtime::{Runtime, select};
use crate::server::grpc::partial_request::PartialRequest;
use crate::server::http::request_body::RequestBody;
use crate::server::http::revocation::Revocation;
use crate::server::http::upgrade::{Upgrade, Upgraded};

const READ_BYTES: usize = 4096;

type Socket = WebSocketStream<Join<Counted, WriteHalf<Box<dyn Upgraded>>>>;

/// Whether the client asks for a WebSocket.
pub fn is_asked_for(request: &Request<RequestBody>) -> bool {
    let upgrade = request.headers().get(header::UPGRADE);
    request.version() == Version::HTTP_11
        && upgrade.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// The response to the handshake. `serve` answers the request that the messages make up; unless `takes_stream`, that is
/// the first message.
pub fn accept<R: Runtime, F: Future<Output = Response<Body>> + Send>(
    node: Node<R>,
    request: Request<RequestBody>,
    takes_stream: bool,
    serve: impl FnOnce(Request<RequestBody>) -> F + Send + 'static,
) -> Response<Body> {
    let mut response = match create_response_with_body(&request, Body::empty) {
        Ok(response) => response,
        Err(error) => {
            let mut refusal = Response::new(Body::new(format!("{error}\n")));
            *refusal.status_mut() = StatusCode::BAD_REQUEST;
            return refusal;
        }
    };
    let (mut parts, body) = request.into_parts();
    let connection = body.connection();
    // Scripts cannot set headers, so they offer the protocols `Bearer` and their token.
    let protocols = parts.headers.get(header::SEC_WEBSOCKET_PROTOCOL).map(HeaderValue::as_bytes);
    let token = protocols.and_then(|it| it.strip_prefix(b"Bearer,")).map(<[u8]>::trim_ascii);
    mutant!(WebSocketTokenIgnored if token.is_some() => let token = Some(&b""[..]));
    if let Some(Ok(token)) = token.map(HeaderValue::from_bytes) {
        parts.headers.insert(header::AUTHORIZATION, token);
        response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("Bearer"));
    }
    parts.method = Method::POST;
    let session = async move |stream: Box<dyn Upgraded>| {
        let ((reader, writer), unfinished) = (tokio::io::split(stream), Arc::default());
        let stream = tokio::io::join(Counted(reader, Arc::clone(&unfinished)), writer);
        let limit = Some(max_json_bytes(&node));
        let config = WebSocketConfig::default().read_buffer_size(READ_BYTES).max_message_size(limit);
        let socket = Socket::from_raw_socket(stream, Role::Server, Some(config.max_frame_size(limit)));
        let (sink, source) = socket.await.split();
        let (sender, mut messages) = mpsc::channel(1);
        let frames = stream::poll_fn(move |cx| messages.poll_recv(cx)).map(|json| Ok(Frame::data(json)));
        let frames = frames.take(if takes_stream { usize::MAX } else { 1 });
        let body = RequestBody::Converted(BodyExt::boxed(StreamBody::new(frames)), connection);
        let responding = async { respond(serve(Request::from_parts(parts, body)).await, sink).await };
        select(receive(&node, Origin { user: 0, connection }, source, &unfinished, sender), responding).await;
    };
    response.extensions_mut().insert(Upgrade::new(Box::new(|stream| Box::pin(session(stream)))));
    response
}

/// Passes the client's messages on until it is gone. `unfinished` bytes have arrived since the last one.
async fn receive<R: Runtime>(
    node: &Node<R>,
    origin: Origin,
    mut source: SplitStream<Socket>,
    unfinished: &AtomicUsize,
    messages: mpsc::Sender<Bytes>,
) {
    loop {
        let mut charge = PartialRequest::default();
        let next = poll_fn(|cx| match (source.poll_next_unpin(cx), unfinished.load(Ordering::Relaxed)) {
            (Poll::Pending, held @ 1..) => {
                charge.poll_refused(node.request_budget(), origin, held, cx).map(|_| None)
            }
            (next, _) => next,
        });
        let Some(Ok(message)) = next.await else { return };
        if message.is_text() || message.is_binary() {
            unfinished.store(0, Ordering::Relaxed);
            // A call that takes no more messages still has to notice the end of the connection.
            let _ = messages.send(message.into_data()).await;
        } else {
            // A ping may come between two parts of a message. Its frame has a head of six bytes.
            let without = |held: usize| Some(held.saturating_sub(message.len() + 6));
            let _ = unfinished.fetch_update(Ordering::Relaxed, Ordering::Relaxed, without);
        }
    }
}

/// Sends each line of the response as a message, then closes the socket.
async fn respond(mut response: Response<Body>, mut sink: SplitSink<Socket, Message>) {
    let revoked = response.extensions_mut().remove::<Revocation>().and_then(|revocation| revocation.take());
    let revoked = async {
        // An error means that all data is sent.
        if !matches!(OptionFuture::from(revoked).await, Some(Ok(_))) {
            pending().await
        }
    };
    let sending = async {
        let (mut line, mut is_open) = (Vec::new(), true);
        while is_open {
            match response.body_mut().frame().await {
                Some(frame) => line.extend_from_slice(frame.ok()?.data_ref()?),
                None => is_open = false,
            }
            if line.pop_if(|last| *last == b'\n').is_some() || !is_open && !line.is_empty() {
                sink.send(Message::text(String::from_utf8(std::mem::take(&mut line)).ok()?)).await.ok()?;
            }
        }
        sink.close().await.ok()
    };
    select(revoked, sending).await;
}

/// Counts the bytes that are read.
struct Counted(ReadHalf<Box<dyn Upgraded>>, Arc<AtomicUsize>);

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.0).poll_read(cx, buffer);
        self.1.fetch_add(buffer.filled().len() - before, Ordering::Relaxed);
        read
    }
}

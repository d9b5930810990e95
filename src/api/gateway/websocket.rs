//! Calls of the gateway over a WebSocket, which browsers need for streams. Each message is one JSON object.

use std::future::{Future, pending};
use std::io;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::{StreamExt, stream};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt, StreamBody};
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};
use tonic::body::Body;

use super::websocket_frames::{Reader, Received, write};
use crate::api::http::closing::closed;
use crate::api::http::door::head_bytes;
use crate::api::http::request_body::RequestBody;
use crate::api::http::revocation::{REVOKED, Revocation};
use crate::api::http::upgrade::{Upgrade, Upgraded};
use crate::runtime::channel::mpsc;
use crate::runtime::{Either, select};

/// Nothing is queued: responses and pongs wait for the socket, and so for each other.
type Writer = tokio::sync::Mutex<WriteHalf<Box<dyn Upgraded>>>;

/// Whether the client asks for a WebSocket.
pub fn is_asked_for(request: &Request<RequestBody>) -> bool {
    let upgrade = request.headers().get(header::UPGRADE);
    request.version() == Version::HTTP_11
        && upgrade.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"))
}

/// The response to the handshake. `serve` answers the request that the messages make up; unless `takes_stream`, that is
/// the first message.
pub fn accept<F: Future<Output = Response<Body>> + Send>(
    max_message_bytes: usize,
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
    let memory = body.memory().clone();
    // The head outlasts the response to the handshake, and so its charge.
    let head = memory.require(head_bytes(&parts.headers));
    // Scripts cannot set headers, so they offer the protocols `Bearer` and their token.
    let protocols = parts.headers.get(header::SEC_WEBSOCKET_PROTOCOL).map(HeaderValue::as_bytes);
    let token = protocols.and_then(|it| it.strip_prefix(b"Bearer,")).map(<[u8]>::trim_ascii);
    if let Some(Ok(token)) = token.map(HeaderValue::from_bytes) {
        parts.headers.insert(header::AUTHORIZATION, token);
        response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("Bearer"));
    }
    parts.method = Method::POST;
    let session = async move |stream: Box<dyn Upgraded>| {
        let (reader, writer) = tokio::io::split(stream);
        let (reader, writer, _head) = (Reader::new(reader, max_message_bytes), Writer::new(writer), head);
        let (sender, mut pieces) = mpsc::channel(1);
        let frames = stream::poll_fn(move |cx| pieces.poll_recv(cx)).map(|json| Ok(Frame::data(json)));
        let request = Request::from_parts(parts, RequestBody::converted(StreamBody::new(frames), memory));
        let responding = async { respond(serve(request).await, &writer).await };
        let (Either::First(ended) | Either::Second(ended)) =
            select(receive(reader, &writer, sender, takes_stream), responding).await;
        ended
    };
    response.extensions_mut().insert(Upgrade::new(Box::new(|stream| Box::pin(session(stream)))));
    response
}

/// Passes the client's messages on as the body of a request, until the client is gone.
async fn receive(
    mut reader: Reader<ReadHalf<Box<dyn Upgraded>>>,
    writer: &Writer,
    body: mpsc::Sender<Bytes>,
    takes_stream: bool,
) -> io::Result<()> {
    // A call that takes no more messages still has to notice the end of the connection.
    let mut body = Some(body);
    loop {
        match (reader.next().await?, &body) {
            (Received::Data(piece), Some(body)) => drop(body.send(piece).await),
            (Received::EndOfMessage, _) if !takes_stream => body = None,
            (Received::Data(_) | Received::EndOfMessage, _) => {}
            (Received::Ping(payload), _) => {
                write(&mut *writer.lock().await, OpCode::Control(Control::Pong), true, &payload).await?;
            }
            (Received::Close(code), _) => return close(writer, &code).await,
        }
    }
}

/// Sends each line of the response as a message, then closes the socket. A large message of a unary call goes in
/// fragments, as it is converted.
async fn respond(mut response: Response<Body>, writer: &Writer) -> io::Result<()> {
    let revoked = response.extensions_mut().remove::<Revocation>().and_then(|revocation| revocation.take());
    let revoked = async {
        // An error means that all data is sent.
        if !matches!(OptionFuture::from(revoked).await, Some(Ok(_))) {
            pending().await
        }
    };
    let sending = async {
        let (body, mut kind) = (response.body_mut(), Data::Text);
        while let Some(frame) = body.frame().await {
            let data = frame.ok()?.into_data().ok()?;
            let line = data.strip_suffix(b"\n");
            let is_final = line.is_some() || body.is_end_stream();
            write(&mut *writer.lock().await, OpCode::Data(kind), is_final, line.unwrap_or(&data))
                .await
                .ok()?;
            kind = if is_final { Data::Text } else { Data::Continue };
        }
        if kind == Data::Continue {
            write(&mut *writer.lock().await, OpCode::Data(kind), true, &[]).await.ok()?;
        }
        close(writer, &[]).await.ok()
    };
    match select(revoked, sending).await {
        Either::First(()) => Err(closed(REVOKED)),
        Either::Second(_) => Ok(()),
    }
}

async fn close(writer: &Writer, code: &[u8]) -> io::Result<()> {
    let mut writer = writer.lock().await;
    write(&mut *writer, OpCode::Control(Control::Close), true, code).await?;
    writer.shutdown().await
}

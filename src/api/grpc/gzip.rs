//! Requests whose messages are compressed. Responses never are, which gRPC allows.

use std::io::Read;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http::{HeaderName, Request};
use http_body::{Body, Frame};
use tonic::Status;

use super::framing::{PREFIX_BYTES, message_prefix};
use super::message_reader::MessageReader;
use super::metadata::optional_header;
use super::request_buffer::RequestBuffer;
use super::status::{max_message_bytes, status};
use crate::api::http::request_body::{BodyError, RequestBody};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};

static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

/// Largest message that is decompressed in its own task. A few bytes can ask for megabytes of work, which would hold up
/// heartbeats, so larger ones take turns with expensive reads.
const DIRECT_BYTES: usize = 16 * 1024;

/// `request` with plain messages.
pub fn decompressed<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Request<RequestBody> {
    if optional_header(request.headers(), &ENCODING).is_none_or(|encoding| encoding != "gzip") {
        return request;
    }
    let (mut parts, body) = request.into_parts();
    parts.headers.remove(&ENCODING);
    let memory = body.memory().clone();
    let messages = MessageReader::new(body, memory.origin(), max_message_bytes(node)).accepting_compressed();
    let body = Decompressed { node: node.clone(), memory: memory.clone(), messages, slow: None };
    Request::from_parts(parts, RequestBody::converted(body, memory))
}

/// Its errors are statuses.
struct Decompressed<R: Runtime> {
    node: Node<R>,
    memory: ClientMemory,
    messages: MessageReader,
    /// The decompression of a large message. The lock only makes it `Sync`.
    slow: Option<Mutex<BoxFuture<'static, Result<Bytes, Status>>>>,
}

/// The plain form of a compressed message, with its prefix. `None` if it is larger than `max_bytes`.
fn inflate(message: &[u8], max_bytes: usize, memory: &ClientMemory) -> Result<Option<Bytes>, Status> {
    let (mut plain, end) = (RequestBuffer::new(memory, memory.origin()), PREFIX_BYTES + max_bytes);
    plain.extend(&[0; PREFIX_BYTES], end)?;
    let (mut decoder, mut piece) = (MultiGzDecoder::new(&message[PREFIX_BYTES..]), [0; 16 * 1024]);
    let failed = |error| Status::internal(format!("grpc: failed to decompress the message: {error}"));
    while let length @ 1.. = decoder.read(&mut piece).map_err(failed)? {
        let total = plain.bytes().len() + length;
        if total > end {
            return Ok(None);
        }
        plain.extend(&piece[..length], end)?;
    }
    let prefix = message_prefix(plain.bytes().len() - PREFIX_BYTES);
    plain.bytes_mut()[..PREFIX_BYTES].copy_from_slice(&prefix);
    plain.finish().map(Some)
}

async fn inflate_slowly<R: Runtime>(
    node: Node<R>,
    memory: ClientMemory,
    message: Bytes,
) -> Result<Bytes, Status> {
    let context = RequestContext { connection: memory.origin().connection, ..RequestContext::default() };
    let max_bytes = max_message_bytes(&node);
    let plain = node.read_slowly(context, move || inflate(&message, max_bytes, &memory)).await;
    plain.map_err(status)??.ok_or_else(|| {
        let text = format!("grpc: received message after decompression larger than max {max_bytes}");
        Status::resource_exhausted(text)
    })
}

impl<R: Runtime> Body for Decompressed<R> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        loop {
            if let Some(slow) = &this.slow {
                let plain = ready!(lock(slow).poll_unpin(cx));
                this.slow = None;
                return Poll::Ready(Some(Ok(Frame::data(plain?))));
            }
            let Some(message) = ready!(this.messages.poll_next(cx))? else { return Poll::Ready(None) };
            let plain = match (message[0], message.len()) {
                (0, _) => Some(message.clone()),
                (_, ..=DIRECT_BYTES) => inflate(&message, DIRECT_BYTES, &this.memory)?,
                _ => None,
            };
            if let Some(plain) = plain {
                return Poll::Ready(Some(Ok(Frame::data(plain))));
            }
            this.slow =
                Some(Mutex::new(inflate_slowly(this.node.clone(), this.memory.clone(), message).boxed()));
        }
    }
}

//! Response bodies of any size, encoded one chunk at a time as the connection accepts them.
//!
//! The memory of a response is bounded: one chunk, the unsent bytes of its stream (`SEND_BUFFER_BYTES`) and,
//! for responses of medium size, references to the records. It is charged to the member's read budget until
//! the last chunk is written or dropped. Other tasks run after each chunk. A client that does not read loses its
//! response when the time for it is over, or when other clients need the memory.

use std::convert::Infallible;
use std::iter::Peekable;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::vec;

use bytes::Bytes;
use http::Response;
use http_body::Frame;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::framing::{MAX_SENT_BYTES, message_prefix, response_too_large};
use super::response::{encoded_response, grpc_response, ok_trailers, trailers, unary_response};
use super::status::status;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::account::guarded;
use crate::node::sharing::budget::{Permit, Revoked};
use crate::runtime::Runtime;
use crate::server::convert::response_encoder::{Encoded, KVS, Segment, put_record};
use crate::server::http::SEND_BUFFER_BYTES;
use crate::server::http::door::{Prepaid, SMALL_BYTES};
use crate::server::http::revocation::Revocation;

/// Target size of a chunk. A record is never split, so a large one makes a larger chunk.
const CHUNK_BYTES: usize = 32 * 1024;
/// Bytes that a response holds in chunks: the stream's unsent bytes, the chunk that waits for capacity, and
/// the chunk that is being encoded.
pub const MAX_CHUNKED_BYTES: usize = SEND_BUFFER_BYTES + 2 * CHUNK_BYTES;

/// Produces the messages of a server stream while they are sent.
pub trait MessageSource: Send + Unpin + 'static {
    /// Does a bounded amount of work.
    fn step(&mut self) -> SourceStep;
}

/// The result of [`MessageSource::step`].
pub enum SourceStep {
    /// The next message is not complete yet.
    Working,
    /// The next message.
    Message(Encoded),
    /// There are no more messages.
    End,
    /// The response ends with this error.
    Failed(Status),
}

/// The source of a unary response: its only message is given to [`ChunkedBody::new`].
struct NoMoreMessages;

impl MessageSource for NoMoreMessages {
    fn step(&mut self) -> SourceStep {
        SourceStep::End
    }
}

/// A response with the one message `message`. Errors: ResourceExhausted if the message is too large to send
/// or the read budget is exhausted.
pub fn chunked_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    message: Encoded,
) -> Result<Response<Body>, Status> {
    if message.length > MAX_SENT_BYTES {
        return Err(response_too_large(message.length));
    }
    let held_bytes =
        message.held_bytes() + message.length.min(MAX_CHUNKED_BYTES + long_chunk_bytes(&message));
    let (permit, revoked) = node.take_read_budget(context.origin(), held_bytes).map_err(status)?;
    Ok(revocable(ChunkedBody::<R, _>::new(permit, held_bytes, Some(message), NoMoreMessages), revoked))
}

/// What large records add to [`MAX_CHUNKED_BYTES`]: one in the stream, and one that waits for capacity.
fn long_chunk_bytes(message: &Encoded) -> usize {
    2 * message.largest_record().saturating_sub(CHUNK_BYTES / 2)
}

/// A response with a message that may be large. Errors as [`chunked_response`].
pub fn sized_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    message: &impl Message,
) -> Result<Response<Body>, Status> {
    match message.encoded_len() {
        ..=SMALL_BYTES => Ok(unary_response(message)),
        _ => bytes_response(node, context, message.encode_to_vec()),
    }
}

/// The same for an encoded message without its prefix.
pub fn bytes_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    message: Vec<u8>,
) -> Result<Response<Body>, Status> {
    match message.len() {
        length @ ..=SMALL_BYTES => Ok(encoded_response([&message_prefix(length), &message[..]].concat())),
        length => {
            chunked_response(node, context, Encoded { length, segments: vec![Segment::Bytes(message)] })
        }
    }
}

/// A response with all messages of `source`, which itself holds `held_bytes`. Errors: ResourceExhausted if
/// the read budget is exhausted.
pub fn streaming_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    source: impl MessageSource,
    held_bytes: usize,
) -> Result<Response<Body>, Status> {
    let held_bytes = held_bytes + MAX_CHUNKED_BYTES;
    let (permit, revoked) = node.take_read_budget(context.origin(), held_bytes).map_err(status)?;
    Ok(revocable(ChunkedBody::<R, _>::new(permit, held_bytes, None, source), revoked))
}

/// A response whose stream is reset when its permit is revoked.
fn revocable<R: Runtime, M: MessageSource>(body: ChunkedBody<R, M>, revoked: Revoked) -> Response<Body> {
    let mut response = grpc_response(body);
    response.extensions_mut().insert(Revocation::new(revoked));
    response.extensions_mut().insert(Prepaid);
    response
}

struct ChunkedBody<R, M> {
    runtime: PhantomData<fn() -> R>,
    /// `None` after the last chunk.
    permit: Option<Arc<Permit>>,
    /// The size of the permit, without the messages of `source`.
    held_bytes: usize,
    /// The unsent rest of the current message.
    segments: Peekable<vec::IntoIter<Segment>>,
    source: M,
    /// Other tasks run before the next chunk is encoded.
    must_yield: bool,
    is_ended: bool,
}

impl<R: Runtime, M: MessageSource> ChunkedBody<R, M> {
    fn new(permit: Permit, held_bytes: usize, first: Option<Encoded>, source: M) -> Self {
        ChunkedBody {
            runtime: PhantomData,
            permit: Some(Arc::new(permit)),
            held_bytes,
            segments: first.map_or_else(Vec::new, prefixed_segments).into_iter().peekable(),
            source,
            must_yield: false,
            is_ended: false,
        }
    }

    /// Encodes the next chunk of the current message. Empty at the end of the message.
    fn next_chunk(&mut self) -> Vec<u8> {
        let mut chunk = Vec::new();
        let full_bytes = if buggify!("short response chunk") { 1 } else { CHUNK_BYTES };
        while chunk.len() < full_bytes
            && let Some(segment) = self.segments.peek_mut()
        {
            let has_more = encode_segment(segment, &mut chunk, full_bytes);
            if !has_more {
                self.segments.next();
            }
        }
        chunk
    }
}

/// The segments of `message` behind its gRPC prefix.
fn prefixed_segments(message: Encoded) -> Vec<Segment> {
    let mut segments = message.segments;
    let prefix = message_prefix(message.length);
    match segments.first_mut() {
        Some(Segment::Bytes(bytes)) => drop(bytes.splice(..0, prefix)),
        _ => segments.insert(0, Segment::Bytes(prefix.to_vec())),
    }
    segments
}

/// Moves data from `segment` to `chunk` until the chunk has `full_bytes`. Returns whether the segment has more.
fn encode_segment(segment: &mut Segment, chunk: &mut Vec<u8>, full_bytes: usize) -> bool {
    match segment {
        Segment::Bytes(bytes) => {
            chunk.append(bytes);
            false
        }
        Segment::Records(field, shown, records) => {
            while chunk.len() < full_bytes
                && let Some(record) = records.next()
            {
                put_record(*field, &record, *shown, chunk);
            }
            records.len() > 0
        }
        Segment::Range(shown, range) => range.step(|record| {
            put_record(KVS, record, *shown, chunk);
            chunk.len() < full_bytes
        }),
    }
}

impl<R: Runtime, M: MessageSource> http_body::Body for ChunkedBody<R, M> {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if self.is_ended {
            return Poll::Ready(None);
        }
        if !std::mem::take(&mut self.must_yield) {
            let bytes = self.next_chunk();
            if !bytes.is_empty() {
                // The connection has accepted the chunk before this one.
                self.permit.iter().for_each(|permit| permit.touch());
                self.must_yield = self.segments.peek().is_some();
                mutant!(ReadBudgetLost => std::mem::forget(self.permit.clone()));
                return Poll::Ready(Some(Ok(Frame::data(guarded(bytes, self.permit.clone())))));
            }
            match self.source.step() {
                SourceStep::Working => {}
                SourceStep::Message(message) => {
                    let bytes = self.held_bytes
                        + message.held_bytes().saturating_sub(CHUNK_BYTES)
                        + long_chunk_bytes(&message);
                    if let Some(Err(error)) = self.permit.as_ref().map(|permit| permit.resize(bytes)) {
                        (self.is_ended, self.permit) = (true, None);
                        return Poll::Ready(Some(Ok(trailers(&status(error)))));
                    }
                    self.segments = prefixed_segments(message).into_iter().peekable();
                }
                SourceStep::End => {
                    self.is_ended = true;
                    self.permit = None;
                    return Poll::Ready(Some(Ok(ok_trailers())));
                }
                SourceStep::Failed(status) => {
                    (self.is_ended, self.permit) = (true, None);
                    return Poll::Ready(Some(Ok(super::response::trailers(&status))));
                }
            }
        }
        R::yield_to_io(cx);
        Poll::Pending
    }

    fn is_end_stream(&self) -> bool {
        self.is_ended
    }
}

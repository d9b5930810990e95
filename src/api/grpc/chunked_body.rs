//! Response bodies of any size, encoded one chunk at a time as the connection accepts them.
//!
//! The memory of a response is bounded: one chunk, the unsent bytes of its stream (`SEND_BUFFER_BYTES`) and,
//! for responses of medium size, references to the records. Values on the disk are read in batches. It is charged to the member's read budget until
//! the last chunk is written or dropped. Other tasks run after each chunk. A client that does not read loses its
//! response when the time for it is over, or when other clients need the memory.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use http::Response;
use http_body::Frame;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::chunk_encoder::ChunkEncoder;
use super::framing::{MAX_SENT_BYTES, PREFIX_BYTES, message_prefix, response_too_large};
use super::response::{encoded_response, grpc_response, ok_trailers, trailers, unary_response};
use super::status::{status, value_status, value_status_after_write};
use crate::node::api::RequestContext;

use crate::api::convert::response_encoder::{Encoded, Segment};
use crate::api::http::SEND_BUFFER_BYTES;
use crate::api::http::door::SMALL_BYTES;
use crate::api::http::paid::{Paid, paid};
use crate::api::http::revocation::Revocation;
use crate::node::sharing::budget::{Permit, Revoked};
use crate::node::{Caching, Node, ReadTurn, ValueError};
use crate::runtime::Runtime;
use crate::types::{Hold, KeyValue, Steps};

/// Target size of a chunk. A record is never split, so a large one makes a larger chunk.
const CHUNK_BYTES: usize = 32 * 1024;
/// Bytes that a response holds in chunks: the stream's unsent bytes, the chunk that waits for capacity, and
/// the chunk that is being encoded.
pub const MAX_CHUNKED_BYTES: usize = SEND_BUFFER_BYTES + 2 * CHUNK_BYTES;
/// Values that are read from the disk at a time, if the budget has room. Otherwise they are read one by one.
const BATCH_BYTES: usize = 256 * 1024;

/// Produces the messages of a server stream while they are sent.
pub trait MessageSource: Send + Unpin + 'static {
    /// Ready when the next step can be taken. An error ends the response.
    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }
    /// Does a bounded amount of work.
    fn step(&mut self) -> SourceStep;
    /// Takes the loaded copies of the records of [`SourceStep::Needs`].
    fn supply(&mut self, _loaded: Vec<KeyValue>) {}
}

/// The result of [`MessageSource::step`].
pub enum SourceStep {
    /// The next message is not complete yet.
    Working,
    /// It needs the values of these records, which stay out of the cache.
    Needs(Vec<KeyValue>),
    /// The next message.
    Message(Encoded),
    /// There are no more messages.
    End,
    /// The response ends with this error.
    Failed(Status),
}

/// The source of a unary response: its only message is given to [`ChunkedBody::new`].
struct NoMoreMessages {
    _hold: Hold,
}

impl MessageSource for NoMoreMessages {
    fn step(&mut self) -> SourceStep {
        SourceStep::End
    }
}

/// A response with the one message `message`, whose values `hold` keeps. Errors: ResourceExhausted if the message is
/// too large to send or the read budget is exhausted.
pub fn chunked_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    hold: Hold,
    message: Encoded,
) -> Result<Response<Body>, Status> {
    one_message(node, context, hold, message, value_status)
}

/// The same for a write that has been applied.
pub fn write_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    hold: Hold,
    message: Encoded,
) -> Result<Response<Body>, Status> {
    one_message(node, context, hold, message, value_status_after_write)
}

fn one_message<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    hold: Hold,
    message: Encoded,
    value_status: fn(ValueError) -> Status,
) -> Result<Response<Body>, Status> {
    let held_bytes =
        message.held_bytes() + message.length.min(MAX_CHUNKED_BYTES + long_chunk_bytes(&message));
    let taken = match message.length {
        ..=MAX_SENT_BYTES => node.take_read_budget(context.origin(), held_bytes).map_err(status),
        length => Err(response_too_large(length)),
    };
    let (permit, revoked) = match taken {
        Ok(taken) => taken,
        Err(refused) => {
            discard(node, ChunkEncoder::new(Encoded { length: 0, ..message }));
            return Err(refused);
        }
    };
    let mut body = ChunkedBody::new(node, context, permit, held_bytes, NoMoreMessages { _hold: hold });
    body.value_status = value_status;
    body.begin(message);
    Ok(revocable(body, revoked))
}

/// Frees the unsent rest of a message.
fn discard<R: Runtime>(node: &Node<R>, encoder: ChunkEncoder) {
    if encoder.records() >= Steps::LONG {
        node.view().disposal().free(encoder);
    }
}

/// What large records add to [`MAX_CHUNKED_BYTES`]: one in the stream, and one that waits for capacity.
fn long_chunk_bytes(message: &Encoded) -> usize {
    2 * message.largest.saturating_sub(CHUNK_BYTES / 2)
}

/// A response with a message that may be large. Errors as [`chunked_response`].
pub fn sized_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    message: &impl Message,
) -> Result<Response<Body>, Status> {
    match message.encoded_len() {
        ..=SMALL_BYTES => Ok(unary_response(message)),
        length => written_response(node, context, length, |buffer| message.encode_raw(buffer)),
    }
}

/// The same for an encoded message without its prefix.
pub fn bytes_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    message: &[u8],
) -> Result<Response<Body>, Status> {
    match message.len() {
        length @ ..=SMALL_BYTES => Ok(encoded_response([&message_prefix(length)[..], message].concat())),
        length => written_response(node, context, length, |buffer| buffer.extend_from_slice(message)),
    }
}

/// A message that is encoded in pieces, so that sending it copies little at a time.
pub struct List(Encoded);

impl List {
    pub fn of(message: &impl Message) -> List {
        let encoded = message.encode_to_vec();
        let segments = encoded.chunks(CHUNK_BYTES).map(|piece| Segment::Bytes(piece.to_vec())).collect();
        List(Encoded { length: encoded.len(), largest: 0, segments })
    }
}

/// The same for such a message.
pub fn list_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    List(message): List,
) -> Result<Response<Body>, Status> {
    match &message.segments[..] {
        [Segment::Bytes(bytes)] => bytes_response(node, context, bytes),
        _ => charged_response(node, context, message.length, || message),
    }
}

/// A response with a message of `length` bytes, which `write` appends once they are charged.
fn written_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    length: usize,
    write: impl FnOnce(&mut Vec<u8>),
) -> Result<Response<Body>, Status> {
    charged_response(node, context, length, || {
        let mut buffer = Vec::with_capacity(PREFIX_BYTES + length);
        write(&mut buffer);
        Encoded { length, largest: 0, segments: vec![Segment::Bytes(buffer)] }
    })
}

fn charged_response<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    length: usize,
    encode: impl FnOnce() -> Encoded,
) -> Result<Response<Body>, Status> {
    if length > MAX_SENT_BYTES {
        return Err(response_too_large(length));
    }
    let (permit, revoked) = node.take_read_budget(context.origin(), length).map_err(status)?;
    let mut body = ChunkedBody::new(node, context, permit, length, NoMoreMessages { _hold: Hold::default() });
    body.begin(encode());
    Ok(revocable(body, revoked))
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
    Ok(revocable(ChunkedBody::new(node, context, permit, held_bytes, source), revoked))
}

/// A response whose stream is reset when its permit is revoked.
fn revocable<R: Runtime, M: MessageSource>(body: ChunkedBody<R, M>, revoked: Revoked) -> Response<Body> {
    let mut response = paid(body, grpc_response);
    response.extensions_mut().insert(Revocation::new(revoked));

    response
}

/// Who gets the values that are being loaded.
#[derive(Clone, Copy)]
enum Purpose {
    Encoder,
    Source,
    /// They are known to be lost. A client receives that error only if no part of the message precedes it.
    Nobody,
}

struct ChunkedBody<R: Runtime, M> {
    node: Node<R>,
    context: RequestContext,
    /// `None` after the last chunk.
    permit: Option<Arc<Permit>>,
    /// The size of the permit without the messages of `source`, and with the current one.
    held_bytes: usize,
    message_bytes: usize,
    /// The length of all messages so far.
    response_bytes: usize,
    encoder: ChunkEncoder,
    source: M,
    loading: Option<(Purpose, Loading)>,
    /// The end of the response if that fails.
    value_status: fn(ValueError) -> Status,
    /// Other tasks run before the next chunk is encoded.
    must_yield: bool,
    turn: Option<ReadTurn>,
}

enum Next {
    Chunk(Vec<u8>),
    /// Other tasks run first.
    Yield,
    End,
}

type Loading = BoxFuture<'static, Result<Vec<KeyValue>, ValueError>>;

impl<R: Runtime, M: MessageSource> ChunkedBody<R, M> {
    fn new(node: &Node<R>, context: RequestContext, permit: Permit, held_bytes: usize, source: M) -> Self {
        ChunkedBody {
            node: node.clone(),
            context,
            permit: Some(Arc::new(permit)),
            held_bytes,
            message_bytes: held_bytes,
            response_bytes: 0,
            encoder: ChunkEncoder::default(),
            source,
            loading: None,
            value_status,
            must_yield: false,
            turn: None,
        }
    }

    fn begin(&mut self, message: Encoded) {
        self.response_bytes += message.length;
        let lost = self.node.known_lost(message.records());
        if !lost.is_empty() {
            self.load(Purpose::Nobody, lost);
        }
        self.encoder = ChunkEncoder::new(message);
    }

    fn load(&mut self, purpose: Purpose, records: Vec<KeyValue>) {
        let (node, context) = (self.node.clone(), self.context);
        let caching = match purpose {
            Purpose::Source => Caching::Bypass,
            Purpose::Encoder | Purpose::Nobody => node.caching_for(self.response_bytes),
        };
        self.loading =
            Some((purpose, Box::pin(async move { node.load_values(&records, caching, context).await })));
    }

    fn poll_chunk(&mut self, permit: &Permit, cx: &mut Context<'_>) -> Poll<Result<Next, Status>> {
        loop {
            if let Some((purpose, loading)) = &mut self.loading {
                let loaded = ready!(loading.as_mut().poll(cx)).map_err(self.value_status)?;
                match purpose {
                    Purpose::Encoder => self.encoder.supply(loaded),
                    Purpose::Source => self.source.supply(loaded),
                    Purpose::Nobody => {}
                }
                self.loading = None;
            }
            match self.encoder.next_chunk(if buggify!("short response chunk") { 1 } else { CHUNK_BYTES }) {
                Ok(chunk) if chunk.is_empty() && self.encoder.has_more() => {
                    return Poll::Ready(Ok(Next::Yield));
                }
                Ok(chunk) if chunk.is_empty() => {
                    ready!(self.source.poll_ready(cx))?;
                    return Poll::Ready(self.step_source(permit));
                }
                Ok(chunk) => return Poll::Ready(Ok(Next::Chunk(chunk))),
                Err(missing) => {
                    let has_room = self.encoder.has_values()
                        && permit.resize_if_free(self.message_bytes + BATCH_BYTES).is_ok();
                    let batch =
                        self.encoder.batch(missing, if has_room { knob!(BATCH_BYTES, 100) } else { 0 });
                    self.load(Purpose::Encoder, batch);
                }
            }
        }
    }

    fn step_source(&mut self, permit: &Permit) -> Result<Next, Status> {
        match self.source.step() {
            SourceStep::Working => {}
            SourceStep::Needs(records) => self.load(Purpose::Source, records),
            SourceStep::Message(message) => {
                self.message_bytes = self.held_bytes
                    + message.held_bytes().saturating_sub(CHUNK_BYTES)
                    + long_chunk_bytes(&message);
                permit.resize(self.message_bytes).map_err(status)?;
                self.begin(message);
            }
            SourceStep::End => return Ok(Next::End),
            SourceStep::Failed(status) => return Err(status),
        }
        Ok(Next::Yield)
    }
}

impl<R: Runtime, M> Drop for ChunkedBody<R, M> {
    fn drop(&mut self) {
        discard(&self.node, std::mem::take(&mut self.encoder));
    }
}

impl<R: Runtime, M: MessageSource> http_body::Body for ChunkedBody<R, M> {
    type Data = Paid;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Paid>, Infallible>>> {
        let Some(permit) = self.permit.clone() else { return Poll::Ready(None) };
        loop {
            if std::mem::take(&mut self.must_yield) {
                self.turn = Some(self.node.turn());
            }
            if let Some(turn) = &mut self.turn {
                let _ = ready!(Pin::new(turn).poll(cx));
                self.turn = None;
            }
            match ready!(self.poll_chunk(&permit, cx)) {
                Ok(Next::Chunk(bytes)) => {
                    // The connection has accepted the chunk before this one.
                    permit.touch();
                    self.must_yield = self.encoder.has_more();
                    return Poll::Ready(Some(Ok(Frame::data(Paid::by_permit(bytes, permit)))));
                }
                Ok(Next::Yield) => self.must_yield = true,
                end => {
                    self.permit = None;
                    return Poll::Ready(Some(Ok(
                        end.map_or_else(|status| trailers(&status), |_| ok_trailers())
                    )));
                }
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.permit.is_none()
    }
}

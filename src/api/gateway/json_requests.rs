//! The JSON objects in the body of a request, as gRPC messages.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame};
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor};
use tonic::{Code, Status};

use super::object_end::ObjectEnd;
use crate::api::grpc::framing::{PREFIX_BYTES, message_prefix, request_canceled};
use crate::api::grpc::message_reader::split_off_start;
use crate::api::grpc::request_buffer::RequestBuffer;
use crate::api::grpc::status::max_message_bytes;
use crate::api::http::request_body::{BodyError, RequestBody};
use crate::node::Node;
use crate::runtime::Runtime;

/// Largest JSON of a message, as a multiple of the largest message. Base64 takes 4/3.
const JSON_SIZE_FACTOR: usize = 2;

/// Largest [`ObjectEnd::cost`] for each operation that a transaction may have. A put costs about 25.
const COST_PER_OPERATION: usize = 2048;

/// Largest JSON of a message.
pub fn max_json_bytes<R: Runtime>(node: &Node<R>) -> usize {
    JSON_SIZE_FACTOR * max_message_bytes(node)
}

/// Reads messages with the type `message` from a body.
pub struct JsonRequests {
    body: RequestBody,
    message: MessageDescriptor,
    /// Received and not looked at yet.
    unread: Bytes,
    /// The start of an object.
    buffer: RequestBuffer,
    object_end: ObjectEnd,
    max_bytes: usize,
    max_cost: usize,
    /// Memory that the request holds besides the buffer. `None` in a stream after its first message: the client may
    /// pause between messages.
    held_bytes: Option<usize>,
}

impl JsonRequests {
    pub fn new<R: Runtime>(node: &Node<R>, body: RequestBody, message: MessageDescriptor) -> Self {
        JsonRequests {
            message,
            unread: Bytes::new(),
            buffer: RequestBuffer::new(body.memory(), body.memory().origin()),
            object_end: ObjectEnd::default(),
            max_bytes: max_json_bytes(node),
            max_cost: node.config().max_txn_ops.max(1).saturating_mul(COST_PER_OPERATION),
            held_bytes: Some(0),
            body,
        }
    }

    /// The first message with its gRPC prefix. As in etcd, a body without one is the empty message.
    ///
    /// Errors: InvalidArgument for malformed JSON, ResourceExhausted for a message above the limit, Cancelled if
    /// the client disconnects, TooManyRequests and Timeout if the body arrives too slowly.
    pub async fn first(&mut self) -> Result<Bytes, Status> {
        let first = poll_fn(|cx| self.poll_next(cx)).await?;
        self.held_bytes = None;
        Ok(first.unwrap_or_else(|| Bytes::copy_from_slice(&message_prefix(0))))
    }

    /// Reads the rest of the body, which etcd ignores, while the message `first` waits. Errors as
    /// [`JsonRequests::first`].
    pub async fn skip_rest(mut self, first: &Bytes) -> Result<(), Status> {
        self.held_bytes = Some(first.len());
        poll_fn(|cx| {
            loop {
                self.unread = Bytes::new();
                match self.poll_receive(cx) {
                    Poll::Ready(Ok(true)) => {}
                    other => return other.map_ok(drop),
                }
            }
        })
        .await
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            let end = self.object_end.find(&self.unread);
            let piece = split_off_start(&mut self.unread, end.unwrap_or(usize::MAX));
            if self.buffer.bytes().len() + piece.len() > self.max_bytes {
                let text = format!("the JSON request is larger than {} bytes", self.max_bytes);
                return Poll::Ready(Err(Status::resource_exhausted(text)));
            }
            if self.object_end.cost > self.max_cost {
                let text = "the JSON request has too many values; split it, or raise --max-txn-ops";
                return Poll::Ready(Err(Status::resource_exhausted(text)));
            }
            self.buffer.extend(&piece, self.max_bytes)?;
            // An incomplete object is converted too, which says what is missing.
            if end.is_some() || !ready!(self.poll_receive(cx))? {
                self.object_end = ObjectEnd::default();
                let json = self.buffer.finish()?;
                return Poll::Ready(
                    (!json.trim_ascii_start().is_empty()).then(|| self.convert(&json)).transpose(),
                );
            }
        }
    }

    /// Receives `unread`. False at the end of the body.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, Status>> {
        match Pin::new(&mut self.body).poll_frame(cx) {
            Poll::Pending
                if self.held_bytes.is_none() && self.buffer.bytes().trim_ascii_start().is_empty() =>
            {
                self.buffer.clear();
                Poll::Pending
            }
            Poll::Pending => self.buffer.poll_refused(self.held_bytes.unwrap_or(0), cx).map(Err),
            Poll::Ready(None) => Poll::Ready(Ok(false)),
            Poll::Ready(Some(Err(_))) => Poll::Ready(Err(request_canceled())),
            Poll::Ready(Some(Ok(frame))) => {
                self.unread = frame.into_data().unwrap_or_default();
                Poll::Ready(Ok(true))
            }
        }
    }

    fn convert(&mut self, json: &[u8]) -> Result<Bytes, Status> {
        let (mut json, message) = (serde_json::Deserializer::from_slice(json), self.message.clone());
        let options = DeserializeOptions::new().deny_unknown_fields(false);
        let message =
            DynamicMessage::deserialize_with_options(message, &mut json, &options).map_err(|error| {
                Status::invalid_argument(format!(
                    "the body is not a valid {}: {error}",
                    self.message.full_name()
                ))
            })?;
        let length = message.encoded_len();
        self.buffer.fill(PREFIX_BYTES + length, |bytes| {
            // A length beyond four bytes is refused like any other that is too large.
            bytes.extend_from_slice(&message_prefix(length));
            message.encode_raw(bytes);
        })?;
        self.buffer.finish()
    }
}

/// The body of a gRPC request: a first message, and those that follow in a stream. As in etcd, the stream ends
/// without an error at a message that cannot be read.
pub struct ConvertedBody {
    pub first: Option<Bytes>,
    pub rest: Option<JsonRequests>,
}

impl Body for ConvertedBody {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        if let Some(first) = this.first.take() {
            return Poll::Ready(Some(Ok(Frame::data(first))));
        }
        let Some(rest) = &mut this.rest else { return Poll::Ready(None) };
        let end = match ready!(rest.poll_next(cx)) {
            Ok(Some(message)) => return Poll::Ready(Some(Ok(Frame::data(message)))),
            // Over HTTP/1.1 nothing else tells a watch that its client is gone.
            Err(gone) if gone.code() == Code::Cancelled => Some(Err(gone.into())),
            Ok(None) | Err(_) => None,
        };
        this.rest = None;
        Poll::Ready(end)
    }
}

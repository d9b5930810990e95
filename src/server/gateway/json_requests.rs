//! The JSON objects in the body of a request, as gRPC messages.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body::{Body, Frame};
use prost::Message;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor};
use tonic::{Code, Status};

use super::object_end::ObjectEnd;
use crate::node::Node;
use crate::node::sharing::Origin;
use crate::node::sharing::budget::Budget;
use crate::runtime::Runtime;
use crate::server::grpc::framing::{PREFIX_BYTES, message_prefix, request_canceled};
use crate::server::grpc::partial_request::PartialRequest;
use crate::server::grpc::status::max_message_bytes;
use crate::server::http::request_body::{BodyError, RequestBody};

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
    /// Received and not converted yet.
    buffer: BytesMut,
    object_end: ObjectEnd,
    max_bytes: usize,
    max_cost: usize,
    /// Memory that the request holds besides the buffer. `None` in a stream after its first message: the client may
    /// pause between messages.
    held_bytes: Option<usize>,
    budget: Budget,
    origin: Origin,
    charge: PartialRequest,
}

impl JsonRequests {
    pub fn new<R: Runtime>(node: &Node<R>, body: RequestBody, message: MessageDescriptor) -> Self {
        JsonRequests {
            message,
            buffer: BytesMut::new(),
            object_end: ObjectEnd::default(),
            max_bytes: max_json_bytes(node),
            max_cost: node.config().max_txn_ops.max(1).saturating_mul(COST_PER_OPERATION),
            held_bytes: Some(0),
            budget: node.request_budget().clone(),
            origin: Origin { user: 0, connection: body.connection() },
            charge: PartialRequest::default(),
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
                self.buffer = BytesMut::new();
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
            let end = self.object_end.find(&self.buffer);
            if self.object_end.cost > self.max_cost {
                let text = "the JSON request has too many values; split it, or raise --max-txn-ops";
                return Poll::Ready(Err(Status::resource_exhausted(text)));
            }
            if let Some(end) = end {
                let json = self.buffer.split_to(end);
                if self.buffer.len() < end {
                    // The rest would keep the memory of the message.
                    self.buffer = BytesMut::from(&self.buffer[..]);
                }
                self.object_end = ObjectEnd::default();
                self.charge.complete();
                return Poll::Ready(self.convert(&json).map(Some));
            }
            match self.poll_receive(cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Err(refused)) => return Poll::Ready(Err(refused)),
                Poll::Ready(Ok(true)) => {}
                Poll::Ready(Ok(false)) if self.buffer.iter().all(u8::is_ascii_whitespace) => {
                    return Poll::Ready(Ok(None));
                }
                // Says what is missing.
                Poll::Ready(Ok(false)) => return Poll::Ready(self.convert(&self.buffer).map(Some)),
            }
        }
    }

    /// Appends the next data to the buffer. False at the end of the body.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, Status>> {
        match Pin::new(&mut self.body).poll_frame(cx) {
            Poll::Pending if self.held_bytes.is_none() && self.buffer.trim_ascii_start().is_empty() => {
                (self.buffer, self.object_end) = Default::default();
                Poll::Pending
            }
            Poll::Pending => {
                let held_bytes = self.held_bytes.unwrap_or(0) + self.buffer.len();
                self.charge.poll_refused(&self.budget, self.origin, held_bytes, cx).map(Err)
            }
            Poll::Ready(None) => Poll::Ready(Ok(false)),
            Poll::Ready(Some(Err(_))) => Poll::Ready(Err(request_canceled())),
            Poll::Ready(Some(Ok(frame))) => {
                let data = frame.into_data().unwrap_or_default();
                let length = self.buffer.len() + data.len();
                if length > self.max_bytes {
                    let text = format!("the JSON request is larger than {} bytes", self.max_bytes);
                    return Poll::Ready(Err(Status::resource_exhausted(text)));
                }
                self.buffer.extend_from_slice(&data);
                Poll::Ready(Ok(true))
            }
        }
    }

    fn convert(&self, json: &[u8]) -> Result<Bytes, Status> {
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
        let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
        // A length beyond four bytes is refused like any other that is too large.
        bytes.extend_from_slice(&message_prefix(length));
        message.encode_raw(&mut bytes);
        Ok(bytes.freeze())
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
            Err(gone) if gone.code() == Code::Cancelled && !mutant!(GatewayWatchOutlivesClient) => {
                Some(Err(gone.into()))
            }
            Ok(None) | Err(_) => None,
        };
        this.rest = None;
        Poll::Ready(end)
    }
}

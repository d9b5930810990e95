//! The messages of a client stream, decoded from the connection's read buffer without a copy.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Buf, Bytes, BytesMut};
use http_body::Body;
use prost::Message;
use tonic::Status;

use super::framing::{PREFIX_BYTES, body_failed, malformed_message, message_length, truncated_message};
use super::partial_request::PartialRequest;
use super::status::max_message_bytes;
use crate::metrics::{Calls, Method};
use crate::node::Node;
use crate::node::sharing::Origin;
use crate::node::sharing::budget::Budget;
use crate::runtime::Runtime;
use crate::server::http::request_body::{BodyError, RequestBody};

/// Reads messages of type `M` from a request body.
pub struct MessageStream<M, B = RequestBody> {
    body: B,
    /// Received and not decoded yet.
    buffer: Bytes,
    /// Largest accepted message (etcd:M7).
    max_bytes: usize,
    budget: Budget,
    origin: Origin,
    charge: PartialRequest,
    /// Counts the messages.
    calls: Option<(Arc<Calls>, Method)>,
    message: PhantomData<fn() -> M>,
}

impl<M: Message + Default> MessageStream<M> {
    /// Reads the messages of a call of the method with this path.
    pub fn new<R: Runtime>(path: &str, body: RequestBody, node: &Node<R>) -> Self {
        let (max_bytes, budget) = (max_message_bytes(node), node.request_budget().clone());
        let origin = Origin { user: 0, connection: body.connection() };
        let calls = Method::find(path).map(|method| (node.metrics().calls.clone(), method));
        MessageStream { calls, ..MessageStream::with_limits(body, max_bytes, budget, origin) }
    }
}

impl<M: Message + Default, B: Body<Data = Bytes, Error: Into<BodyError>> + Unpin> MessageStream<M, B> {
    fn with_limits(body: B, max_bytes: usize, budget: Budget, origin: Origin) -> Self {
        let (buffer, charge) = (Bytes::new(), PartialRequest::default());
        let calls = None;
        MessageStream { body, buffer, max_bytes, budget, origin, charge, calls, message: PhantomData }
    }

    /// The next message; `None` at the end of the stream. Must not be called again after an error.
    ///
    /// Errors: ResourceExhausted for a message above the limit, Unimplemented for a compressed message,
    /// Internal for a malformed or truncated message, Cancelled if the client cancels the request,
    /// TooManyRequests and Timeout if a message arrives too slowly.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<M>, Status>> {
        loop {
            if let Some(message) = self.take_message()? {
                self.charge.complete();
                return Poll::Ready(M::decode(message).map(Some).map_err(malformed_message));
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                if self.buffer.is_empty() {
                    return Poll::Pending;
                }
                let held_bytes = self.buffer.len();
                let refused = self.charge.poll_refused(&self.budget, self.origin, held_bytes, cx);
                return refused.map(Err);
            };
            match frame {
                // Trailers of a request are ignored.
                Some(Ok(frame)) => frame.into_data().map_or((), |data| self.append(data)),
                Some(Err(error)) => return Poll::Ready(Err(body_failed(error.into()))),
                None if self.buffer.is_empty() => return Poll::Ready(Ok(None)),
                None => return Poll::Ready(Err(truncated_message())),
            }
        }
    }

    /// Removes the next message from the buffer. `None` if it is incomplete.
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(length) = message_length(&self.buffer, self.max_bytes)? else { return Ok(None) };
        let end = PREFIX_BYTES + length;
        if self.buffer.len() < end {
            return Ok(None);
        }
        // `split_to` would leave an empty `Bytes` that keeps the connection's read buffer allocated.
        let mut message = match self.buffer.len() == end {
            true => std::mem::take(&mut self.buffer),
            false => self.buffer.split_to(end),
        };
        message.advance(PREFIX_BYTES);
        if let Some((calls, method)) = &self.calls {
            calls.received_message(*method, length);
        }
        Ok(Some(message))
    }

    fn append(&mut self, data: Bytes) {
        if self.buffer.is_empty() {
            self.buffer = data;
        } else {
            let mut joined = BytesMut::from(std::mem::take(&mut self.buffer));
            joined.extend_from_slice(&data);
            self.buffer = joined.freeze();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use etched_proto::etcdserverpb::LeaseKeepAliveRequest;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use tonic::Code;

    use super::*;
    use crate::node::sharing::budget::Limits;
    use crate::server::grpc::framing::message_prefix;
    use crate::tests::block_on;
    use crate::types::Error;

    /// Reads messages of at most 12 bytes from `bytes`, received in frames of `frame_bytes`. Returns their
    /// ids.
    fn read(bytes: &[u8], frame_bytes: usize) -> Result<Vec<i64>, (Code, String)> {
        let frames: Vec<_> = bytes
            .chunks(frame_bytes)
            .map(|data| Ok::<_, Infallible>(Frame::data(Bytes::copy_from_slice(data))))
            .collect();
        let body = StreamBody::new(futures_util::stream::iter(frames));
        let limits = Limits { bytes: 1 << 20, connection_bytes: 1 << 20, error: Error::TooManyRequests };
        let (budget, origin) = (Budget::new(limits), Origin::default());
        let mut messages = MessageStream::<LeaseKeepAliveRequest, _>::with_limits(body, 12, budget, origin);
        let mut ids = Vec::new();
        block_on(async {
            loop {
                match std::future::poll_fn(|cx| messages.poll_next(cx)).await {
                    Ok(Some(message)) => ids.push(message.id),
                    Ok(None) => return Ok(ids),
                    Err(status) => return Err((status.code(), status.message().to_string())),
                }
            }
        })
    }

    fn message(id: i64) -> Vec<u8> {
        let message = LeaseKeepAliveRequest { id };
        let prefix = message_prefix(message.encoded_len());
        [&prefix[..], &message.encode_to_vec()].concat()
    }

    #[test]
    fn messages_may_span_frames() {
        let bytes = [message(7), message(0), message(-1), message(1 << 40)].concat();
        for size in 1..=bytes.len() {
            assert_eq!(read(&bytes, size), Ok(vec![7, 0, -1, 1 << 40]), "frames of {size} bytes");
        }
        assert_eq!(read(&[], 1), Ok(vec![]));
    }

    #[test]
    fn malformed_messages_are_errors() {
        let good = message(7);
        for size in 1..=32 {
            for end in 1..good.len() {
                let (code, text) = read(&[&good[..], &good[..end]].concat(), size).expect_err("truncated");
                assert_eq!(code, Code::Internal, "{text}");
            }
            let fails = |bytes: &[u8], code, text: &str| {
                let (actual, message) = read(bytes, size).expect_err(text);
                assert!(actual == code && message.contains(text), "{actual}: {message}");
            };
            fails(&[1, 0, 0, 0, 0], Code::Unimplemented, "Decompressor is not installed");
            fails(&[2, 0, 0, 0, 0], Code::Internal, "unexpected payload format 2");
            fails(&[0, 0, 0, 0, 13], Code::ResourceExhausted, "larger than max (13 vs. 12)");
            fails(&[0, 0, 0, 0, 1, 0xff], Code::Internal, "error unmarshalling request");
        }
    }
}

//! Requests whose messages are compressed. Responses never are, which gRPC allows.

use std::io::Read;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use flate2::read::MultiGzDecoder;
use http::{HeaderName, Request};
use http_body::{Body, Frame};
use http_body_util::BodyExt;
use tonic::Status;

use super::framing::{PREFIX_BYTES, message_length, message_prefix, truncated_message};
use super::partial_request::PartialRequest;
use super::status::max_message_bytes;
use crate::node::Node;
use crate::node::sharing::Origin;
use crate::node::sharing::budget::Budget;
use crate::runtime::Runtime;
use crate::server::http::request_body::{BodyError, RequestBody};

static ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

/// `request` with plain messages.
pub fn decompressed<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Request<RequestBody> {
    if request.headers().get(&ENCODING).is_none_or(|encoding| encoding != "gzip") {
        return request;
    }
    let (mut parts, body) = request.into_parts();
    parts.headers.remove(&ENCODING);
    let (connection, budget) = (body.connection(), node.request_budget().clone());
    let (received, charge) = Default::default();
    let body = Decompressed { body, received, max_bytes: max_message_bytes(node), budget, charge };
    Request::from_parts(parts, RequestBody::Converted(body.boxed(), connection))
}

/// Its errors are statuses, unless they are those of `body`.
struct Decompressed {
    body: RequestBody,
    received: BytesMut,
    /// Largest message, before and after it is decompressed.
    max_bytes: usize,
    budget: Budget,
    charge: PartialRequest,
}

impl Decompressed {
    /// Removes the next message, if it is complete. Returns it with its prefix.
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(mut prefix) = self.received.first_chunk::<PREFIX_BYTES>().copied() else { return Ok(None) };
        let is_compressed = prefix[0] == 1;
        prefix[0] -= u8::from(is_compressed);
        let end = message_length(&prefix, self.max_bytes)?.map(|length| PREFIX_BYTES + length);
        let Some(end) = end.filter(|end| *end <= self.received.len()) else { return Ok(None) };
        let message = self.received.split_to(end).freeze();
        if self.received.is_empty() {
            // It would keep the memory of the message.
            self.received = BytesMut::new();
        }
        self.charge.complete();
        if !is_compressed {
            return Ok(Some(message));
        }
        let (mut plain, max_bytes) = (vec![0; PREFIX_BYTES], self.max_bytes);
        let read =
            MultiGzDecoder::new(&message[PREFIX_BYTES..]).take(max_bytes as u64 + 1).read_to_end(&mut plain);
        let length = read
            .map_err(|error| Status::internal(format!("grpc: failed to decompress the message: {error}")))?;
        if length > max_bytes || mutant!(LargestGzipMessageRefused if length == max_bytes) {
            let text = format!("grpc: received message after decompression larger than max {max_bytes}");
            return Err(Status::resource_exhausted(text));
        }
        plain[..PREFIX_BYTES].copy_from_slice(&message_prefix(length));
        Ok(Some(plain.into()))
    }
}

impl Body for Decompressed {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let this = self.get_mut();
        loop {
            if let Some(message) = this.take_message()? {
                return Poll::Ready(Some(Ok(Frame::data(message))));
            }
            match (Pin::new(&mut this.body).poll_frame(cx), this.received.len()) {
                (Poll::Ready(Some(frame)), _) => {
                    this.received.extend_from_slice(&frame?.into_data().unwrap_or_default())
                }
                (Poll::Ready(None), 0) => return Poll::Ready(None),
                (Poll::Ready(None), _) => return Poll::Ready(Some(Err(truncated_message().into()))),
                (Poll::Pending, 0) => return Poll::Pending,
                (Poll::Pending, held) => {
                    let origin = Origin { user: 0, connection: this.body.connection() };
                    let refused = this.charge.poll_refused(&this.budget, origin, held, cx);
                    return refused.map(|status| Some(Err(status.into())));
                }
            }
        }
    }
}

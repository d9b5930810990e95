//! gRPC responses, and the body of a response with one message.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, Response, header};
use http_body::Frame;
use prost::Message;
use tonic::Status;
use tonic::body::Body;

use super::framing::{PREFIX_BYTES, message_prefix};

pub(super) static STATUS: HeaderName = HeaderName::from_static("grpc-status");

/// Bytes that a streaming response collects before it emits them. HTTP/2's default frame size.
pub const FRAME_BYTES: usize = 16 * 1024;

/// A successful response with `body`, which must end with trailers.
pub fn grpc_response<B>(body: B) -> Response<Body>
where
    B: http_body::Body<Data = Bytes, Error = Infallible> + Send + 'static,
{
    let mut response = Response::new(Body::new(body));
    // The default capacity takes 600 bytes.
    *response.headers_mut() = HeaderMap::with_capacity(1);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// A successful response with the one message `message`.
pub fn unary_response(message: &impl Message) -> Response<Body> {
    encoded_response(framed(message))
}

/// `message` behind its prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
    bytes.put_slice(&message_prefix(length));
    message.encode_raw(&mut bytes);
    bytes.freeze()
}

/// A successful response with one encoded message. `bytes` starts with the message's prefix.
pub fn encoded_response(bytes: impl Into<Bytes>) -> Response<Body> {
    grpc_response(UnaryResponseBody { bytes: Some(bytes.into()), is_ended: false })
}

/// The trailers of a stream that ends with `status`.
pub fn trailers<T>(status: &Status) -> Frame<T> {
    let mut trailers = HeaderMap::new();
    // Cannot fail: the message is percent-encoded.
    let _ = status.add_header(&mut trailers);
    Frame::trailers(trailers)
}

/// The trailers of a successful response.
pub fn ok_trailers<T>() -> Frame<T> {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(&STATUS, HeaderValue::from_static("0"));
    Frame::trailers(trailers)
}

struct UnaryResponseBody {
    /// The message with its prefix, until it is sent.
    bytes: Option<Bytes>,
    is_ended: bool,
}

impl http_body::Body for UnaryResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(match self.bytes.take() {
            Some(bytes) => Some(Ok(Frame::data(bytes))),
            None if self.is_ended => None,
            None => {
                self.is_ended = true;
                Some(Ok(ok_trailers()))
            }
        })
    }

    fn is_end_stream(&self) -> bool {
        self.is_ended
    }
}

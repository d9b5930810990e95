//! The messages of a client stream, decoded from the connection's read buffer without a copy.

use std::marker::PhantomData;

use std::task::{Context, Poll, ready};

use bytes::Buf;
use prost::Message;
use tonic::Status;

use super::framing::{PREFIX_BYTES, malformed_message};
use super::message_reader::MessageReader;
use super::status::max_message_bytes;
use crate::api::http::request_body::RequestBody;
use crate::metrics::Method;
use crate::node::Node;
use crate::runtime::Runtime;

/// Reads messages of type `M` from a request body.
pub struct MessageStream<M> {
    reader: MessageReader,
    /// Counts a message of this size.
    count: Box<dyn Fn(usize) + Send + Sync>,
    message: PhantomData<fn() -> M>,
}

impl<M: Message + Default> MessageStream<M> {
    /// Reads the messages of a call of the method with this path.
    pub fn new<R: Runtime>(path: &str, body: RequestBody, node: &Node<R>) -> Self {
        let (method, own) = (Method::find(path).expect("a method of the API"), node.clone());
        let count = Box::new(move |bytes| {
            own.metrics().calls.received_message(method, bytes);
            own.note_received(bytes);
        });
        MessageStream { count, ..MessageStream::with_limit(body, max_message_bytes(node)) }
    }

    fn with_limit(body: RequestBody, max_bytes: usize) -> Self {
        let origin = body.memory().origin();
        MessageStream {
            reader: MessageReader::new(body, origin, max_bytes),
            count: Box::new(drop),
            message: PhantomData,
        }
    }

    /// The next message; `None` at the end of the stream. Must not be called again after an error.
    ///
    /// Errors: those of [`MessageReader::poll_next`], and Internal for a malformed message.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<M>, Status>> {
        let Some(mut message) = ready!(self.reader.poll_next(cx))? else { return Poll::Ready(Ok(None)) };
        message.advance(PREFIX_BYTES);
        (self.count)(message.len());
        Poll::Ready(M::decode(message).map(Some).map_err(malformed_message))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use etched_proto::etcdserverpb::LeaseKeepAliveRequest;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use tonic::Code;

    use super::*;
    use crate::api::grpc::framing::message_prefix;
    use crate::node::sharing::budgets::Budgets;
    use crate::tests::block_on;

    /// Reads messages of at most 12 bytes from `bytes`, received in frames of `frame_bytes`. Returns their
    /// ids.
    fn read(bytes: &[u8], frame_bytes: usize) -> Result<Vec<i64>, (Code, String)> {
        let frames: Vec<_> =
            bytes.chunks(frame_bytes).map(|data| Ok(Frame::data(Bytes::copy_from_slice(data)))).collect();
        let body = StreamBody::new(futures_util::stream::iter(frames));
        let body = RequestBody::converted(body, Budgets::smallest().admit(1).expect("an empty budget"));
        let mut messages = MessageStream::<LeaseKeepAliveRequest>::with_limit(body, 12);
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

//! The body of a unary request: one message, decoded from the connection's read buffer without a copy.

use std::future::poll_fn;

use bytes::{Buf, Bytes};
use prost::Message;
use tonic::Status;

use super::framing::{PREFIX_BYTES, malformed_message};
use super::message_reader::MessageReader;
use super::status::{max_message_bytes, status};
use crate::api::http::request_body::RequestBody;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::Origin;
use crate::runtime::{Instant, Runtime, timeout};
use crate::types::Error;

/// The unread body of a unary request.
pub struct UnaryBody {
    body: RequestBody,
    /// The client's deadline.
    deadline: Option<Instant>,
    origin: Origin,
}

impl UnaryBody {
    pub fn new(body: RequestBody, context: &RequestContext) -> Self {
        UnaryBody { body, deadline: context.deadline, origin: context.origin() }
    }

    /// Reads and decodes the message.
    ///
    /// Errors: DeadlineExceeded; ResourceExhausted for a message above the limit, before the message itself is
    /// read; Unimplemented for a compressed message; Internal for anything but one complete message;
    /// TooManyRequests and Timeout if the message arrives too slowly.
    pub async fn read<R: Runtime, M: Message + Default>(self, node: &Node<R>) -> Result<M, Status> {
        M::decode(self.read_encoded(node).await?).map_err(malformed_message)
    }

    /// Reads the message without decoding it.
    pub async fn read_encoded<R: Runtime>(self, node: &Node<R>) -> Result<Bytes, Status> {
        let deadline = self.deadline;
        let reading = self.read_framed(node);
        let bytes = match deadline {
            None => reading.await,
            Some(deadline) => {
                let bytes = timeout::<R, _>(deadline - R::now(), reading).await;
                // A buffered message is read even if the deadline has passed, but its client no longer waits.
                let bytes = bytes.filter(|_| R::now() < deadline);
                bytes.unwrap_or_else(|| Err(status(Error::DeadlineExceeded)))
            }
        };
        let mut bytes = bytes?;
        bytes.advance(PREFIX_BYTES);
        Ok(bytes)
    }

    /// Reads the message with its prefix, and the end of the request. The client's deadline does not count.
    async fn read_framed<R: Runtime>(self, node: &Node<R>) -> Result<Bytes, Status> {
        let mut reader = MessageReader::new(self.body, self.origin, max_message_bytes(node));
        let message = poll_fn(|cx| reader.poll_only(cx)).await?;
        // Read to the end of the stream: a response before END_STREAM would reset the client's stream.
        poll_fn(|cx| reader.poll_end(message.len(), cx)).await?;
        node.metrics().calls.received_request(message.len() - PREFIX_BYTES);
        node.note_received(message.len() - PREFIX_BYTES);
        Ok(message)
    }
}

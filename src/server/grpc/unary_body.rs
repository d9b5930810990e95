//! The body of a unary request: one message, decoded from the connection's read buffer without a copy.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use bytes::{Buf, Bytes};
use http_body::Body;
use prost::Message;
use tonic::Status;

use super::framing::{PREFIX_BYTES, body_failed, malformed_message, message_length, truncated_message};
use super::partial_request::PartialRequest;
use super::status::{max_message_bytes, status};
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::Origin;
use crate::node::sharing::budget::Budget;
use crate::runtime::{Instant, Runtime, timeout};
use crate::server::http::request_body::RequestBody;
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
        M::decode(bytes).map_err(malformed_message)
    }

    /// Reads the message with its prefix, and the end of the request. The client's deadline does not count.
    pub async fn read_framed<R: Runtime>(self, node: &Node<R>) -> Result<Bytes, Status> {
        let (budget, max_bytes) = (node.request_budget(), max_message_bytes(node));
        let (body, origin) = (self.body, self.origin);
        let mut reader = Reader { body, budget, origin, charge: PartialRequest::default() };
        let message = reader.message(max_bytes).await?;
        // Read to the end of the stream: a response before END_STREAM would reset the client's stream.
        match reader.next(message.len()).await? {
            None => {
                node.metrics().calls.received_request(message.len() - PREFIX_BYTES);
                Ok(message)
            }
            Some(_) => Err(more_than_one_message()),
        }
    }
}

struct Reader<'a> {
    body: RequestBody,
    budget: &'a Budget,
    origin: Origin,
    charge: PartialRequest,
}

impl Reader<'_> {
    /// Reads the message with its prefix. Copies only if the message spans several frames.
    async fn message(&mut self, max_bytes: usize) -> Result<Bytes, Status> {
        let first = self.next(0).await?.ok_or_else(truncated_message)?;
        if let Some(length) = message_length(&first, max_bytes)?
            && first.len() == PREFIX_BYTES + length
        {
            return Ok(first);
        }
        // A copy, because `first` keeps the connection's read buffer.
        let mut joined = first.to_vec();
        drop(first);
        loop {
            let end = message_length(&joined, max_bytes)?.map(|length| PREFIX_BYTES + length);
            match end {
                Some(end) if joined.len() == end => return Ok(joined.into()),
                Some(end) if joined.len() > end => return Err(more_than_one_message()),
                _ => {}
            }
            let data = self.next(joined.capacity()).await?.ok_or_else(truncated_message)?;
            let needed = joined.len() + data.len();
            if needed > joined.capacity() {
                // At most twice what has arrived, and in the end exactly the message.
                let capacity = end.map_or(needed, |end| end.min(2 * needed).max(needed));
                joined.reserve_exact(capacity - joined.len());
            }
            joined.extend_from_slice(&data);
        }
    }

    /// The next non-empty data of the body, `None` at its end. Trailers of a request are ignored. `held_bytes`
    /// are in memory meanwhile.
    async fn next(&mut self, held_bytes: usize) -> Result<Option<Bytes>, Status> {
        poll_fn(|cx| {
            loop {
                let frame = match Pin::new(&mut self.body).poll_frame(cx) {
                    Poll::Ready(Some(frame)) => frame.map_err(body_failed)?,
                    Poll::Ready(None) => return Poll::Ready(Ok(None)),
                    Poll::Pending => {
                        let refused = self.charge.poll_refused(self.budget, self.origin, held_bytes, cx);
                        return refused.map(Err);
                    }
                };
                if let Ok(data) = frame.into_data()
                    && !data.is_empty()
                {
                    return Poll::Ready(Ok(Some(data)));
                }
            }
        })
        .await
    }
}

fn more_than_one_message() -> Status {
    Status::internal("the request contains more than one message")
}

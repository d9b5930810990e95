//! Splits a request body into gRPC messages. A message that arrives in one piece is not copied.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::Body;
use tonic::Status;

use super::framing::{PREFIX_BYTES, body_failed, message_length, truncated_message};
use super::request_buffer::RequestBuffer;
use crate::api::http::request_body::RequestBody;
use crate::node::sharing::Origin;

pub struct MessageReader {
    body: RequestBody,
    /// Received and not looked at yet.
    unread: Bytes,
    /// The start of a message.
    buffer: RequestBuffer,
    /// Largest accepted message (etcd:M7).
    max_bytes: usize,
    accepts_compressed: bool,
}

impl MessageReader {
    pub fn new(body: RequestBody, origin: Origin, max_bytes: usize) -> Self {
        let buffer = RequestBuffer::new(body.memory(), origin);
        MessageReader { body, unread: Bytes::new(), buffer, max_bytes, accepts_compressed: false }
    }

    /// Also returns messages with the compression flag.
    pub fn accepting_compressed(self) -> Self {
        MessageReader { accepts_compressed: true, ..self }
    }

    /// The next message with its prefix; `None` at the end of the body. The client may pause between two messages.
    /// Must not be called again after an error.
    ///
    /// Errors: ResourceExhausted for a message above the limit, before the message itself is read; Unimplemented for
    /// a compressed message; Internal for a truncated message; Cancelled if the client cancels the request;
    /// TooManyRequests and Timeout if a message arrives too slowly.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            if let Some(message) = self.take_message()? {
                return Poll::Ready(Ok(Some(message)));
            }
            let is_begun = !self.buffer.bytes().is_empty();
            match self.poll_data(cx)? {
                Poll::Ready(true) => {}
                Poll::Ready(false) if is_begun => return Poll::Ready(Err(truncated_message())),
                Poll::Ready(false) => return Poll::Ready(Ok(None)),
                Poll::Pending if is_begun => return self.buffer.poll_refused(0, cx).map(Err),
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    /// The only message of a request. The time limit applies from now on. Errors: as [`MessageReader::poll_next`],
    /// and Internal without a message.
    pub fn poll_only(&mut self, cx: &mut Context<'_>) -> Poll<Result<Bytes, Status>> {
        match self.poll_next(cx)? {
            Poll::Ready(message) => Poll::Ready(message.ok_or_else(truncated_message)),
            Poll::Pending => self.buffer.poll_refused(0, cx).map(Err),
        }
    }

    /// Waits for the end of the body after [`MessageReader::poll_only`]. Errors: also Internal if more follows.
    pub fn poll_end(&mut self, held_bytes: usize, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        while self.unread.is_empty() {
            match self.poll_data(cx)? {
                Poll::Ready(true) => {}
                Poll::Ready(false) => return Poll::Ready(Ok(())),
                // The message is charged already. Charging it again makes this request the one that gives way.
                Poll::Pending => return self.buffer.poll_refused(held_bytes, cx).map(Err),
            }
        }
        Poll::Ready(Err(Status::internal("the request contains more than one message")))
    }

    /// Receives `unread`. False at the end of the body. Trailers of a request are ignored.
    fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Result<bool, Status>> {
        assert!(self.unread.is_empty(), "no data is skipped");
        let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(cx)) else {
            return Poll::Ready(Ok(false));
        };
        self.unread = frame.map_err(body_failed)?.into_data().unwrap_or_default();
        Poll::Ready(Ok(true))
    }

    /// `None` if `unread` ends before the message does.
    fn take_message(&mut self) -> Result<Option<Bytes>, Status> {
        if self.buffer.bytes().is_empty()
            && let Some(end) = self.end(&self.unread)?.filter(|end| *end <= self.unread.len())
        {
            self.buffer.clear();
            return Ok(Some(split_off_start(&mut self.unread, end)));
        }
        while !self.unread.is_empty() {
            let begun = if self.buffer.bytes().is_empty() { &self.unread } else { self.buffer.bytes() };
            let end = self.end(begun)?.unwrap_or(PREFIX_BYTES);
            let piece = split_off_start(&mut self.unread, end - self.buffer.bytes().len());
            self.buffer.extend(&piece, end)?;
            if self.end(self.buffer.bytes())? == Some(self.buffer.bytes().len()) {
                return self.buffer.finish().map(Some);
            }
        }
        Ok(None)
    }

    /// The length of the message that begins with `bytes`, with its prefix. `None` if the prefix is incomplete.
    fn end(&self, bytes: &[u8]) -> Result<Option<usize>, Status> {
        let Some(mut prefix) = bytes.first_chunk::<PREFIX_BYTES>().copied() else { return Ok(None) };
        if self.accepts_compressed && prefix[0] == 1 {
            prefix[0] = 0;
        }
        Ok(message_length(&prefix, self.max_bytes)?.map(|length| PREFIX_BYTES + length))
    }
}

/// Removes at most `length` bytes. `split_to` would leave an empty `Bytes` that keeps the read buffer allocated.
pub fn split_off_start(bytes: &mut Bytes, length: usize) -> Bytes {
    if length < bytes.len() { bytes.split_to(length) } else { std::mem::take(bytes) }
}

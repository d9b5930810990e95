//! Counts the gRPC calls of clients: how they end, their messages and bytes.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use tonic::body::Body;
use tonic::{Code, Status};

use super::framing::PREFIX_BYTES;
use super::metadata::CLIENT_VERSION;
use super::response::STATUS;
use super::tracking::{outcome, track};
use crate::api::spans::{Span, Spans};
use crate::metrics::Method;
use crate::node::Node;
use crate::node::requests::{Outcome, Tracked};
use crate::runtime::{Instant, Runtime};

/// A call that has begun. If it is dropped before its status is known, its client has given it up.
pub struct CountedCall<R: Runtime> {
    request: Tracked<R>,
    method: Method,
    /// Only with extensive metrics.
    began: Option<Instant>,
    span: Option<Box<Span>>,
    is_ended: bool,
}

impl<R: Runtime> CountedCall<R> {
    /// Counts the start of a call. `None` if there is no such method.
    pub(in crate::api) fn begin<B>(
        node: &Node<R>,
        request: &Request<B>,
        spans: Option<&Spans>,
    ) -> Option<Self> {
        let method = Method::find(request.uri().path())?;
        let metrics = node.metrics();
        let version = request.headers().get(&CLIENT_VERSION).and_then(|value| value.to_str().ok());
        metrics.client_versions.count(version, method.is_stream());
        metrics.calls.started(method);
        let began = metrics.calls.has_times().then(R::now);
        let span = spans.and_then(|spans| spans.begin(request.uri().path(), request.headers()));
        Some(CountedCall { request: track(node, method), method, began, span, is_ended: false })
    }

    /// The handle with which to serve the call.
    pub(in crate::api) fn node(&self) -> &Node<R> {
        self.request.node()
    }

    /// Counts the end of the call if `headers` have its status.
    fn end(&mut self, headers: &HeaderMap) {
        if let Some(status) = headers.get(&STATUS) {
            let code = status.to_str().ok().and_then(|code| code.parse().ok());
            let failure = (code != Some(0)).then(|| Status::from_header_map(headers)).flatten();
            self.request.outcome = failure.as_ref().map_or(Outcome::Succeeded, outcome);
            self.count_end(Some(code.unwrap_or(usize::MAX)));
        }
    }

    fn count_end(&mut self, code: Option<usize>) {
        if !std::mem::replace(&mut self.is_ended, true) {
            self.node().metrics().calls.ended(self.method, code, self.began.map(|began| R::now() - began));
            if let Some(span) = self.span.take() {
                span.end(code.map_or(Code::Cancelled, |code| Code::from_i32(code.try_into().unwrap_or(-1))));
            }
        }
    }
}

impl<R: Runtime> Drop for CountedCall<R> {
    fn drop(&mut self) {
        self.count_end(None);
    }
}

/// The body of a response, which counts what it sends.
pub struct CountedBody<R: Runtime> {
    body: Body,
    /// `None` if the request is no call of a known method.
    call: Option<CountedCall<R>>,
    messages: MessageCount,
    /// Runs while its user is ahead of its rate of bytes.
    pause: Option<Pin<Box<R::Sleep>>>,
}

impl<R: Runtime> CountedBody<R> {
    /// The response to `call`.
    pub fn respond(mut call: Option<CountedCall<R>>, response: Response<Body>) -> Response<Self> {
        if let Some(call) = &mut call {
            call.end(response.headers());
        }
        response.map(|body| CountedBody { body, call, messages: MessageCount::default(), pause: None })
    }
}

impl<R: Runtime> http_body::Body for CountedBody<R> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = &mut *self;
        if let Some(pause) = &mut this.pause {
            ready!(pause.as_mut().poll(cx));
            this.pause = None;
        }
        let frame = ready!(Pin::new(&mut this.body).poll_frame(cx));
        if let (Some(Ok(frame)), Some(call)) = (&frame, &mut this.call) {
            if let Some(data) = frame.data_ref() {
                let (messages, bytes) = this.messages.of(data);
                call.node().metrics().calls.sent(call.method, messages, bytes);
                call.request.sent(bytes);
                this.pause = call.request.pace(bytes).map(|pause| Box::pin(R::sleep_until(R::now() + pause)));
            } else if let Some(trailers) = frame.trailers_ref() {
                call.end(trailers);
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Finds the messages in the data of a stream, whose frames may split them anywhere.
#[derive(Default)]
struct MessageCount {
    /// The part of the current prefix that was in earlier data.
    prefix: [u8; PREFIX_BYTES],
    prefix_bytes: usize,
    /// Bytes of the current message that are still to come.
    missing: usize,
}

impl MessageCount {
    /// The number of messages that begin in `data`, and the bytes of messages in it, without the prefixes.
    fn of(&mut self, mut data: &[u8]) -> (usize, usize) {
        let (mut messages, mut bytes) = (0, 0);
        while !data.is_empty() {
            let part = self.missing.min(data.len());
            (self.missing, bytes) = (self.missing - part, bytes + part);
            data = &data[part..];
            let (from, length) = (self.prefix_bytes, data.len().min(PREFIX_BYTES - self.prefix_bytes));
            self.prefix[from..from + length].copy_from_slice(&data[..length]);
            self.prefix_bytes += length;
            data = &data[length..];
            if self.prefix_bytes == PREFIX_BYTES {
                let [_, length @ ..] = self.prefix;
                (self.missing, self.prefix_bytes) = (u32::from_be_bytes(length) as usize, 0);
                messages += 1;
            }
        }
        (messages, bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::grpc::framing::message_prefix;

    #[test]
    fn messages_are_found_however_they_are_split() {
        let message = |length: usize| [&message_prefix(length)[..], &vec![7; length]].concat();
        let stream = [message(3), message(0), message(0), message(300), message(1)].concat();
        for size in 1..=stream.len() {
            let mut count = MessageCount::default();
            let found = stream.chunks(size).map(|data| count.of(data));
            let total = found.fold((0, 0), |(messages, bytes), (more, of)| (messages + more, bytes + of));
            assert_eq!(total, (5, 304), "frames of {size} bytes");
        }
    }
}

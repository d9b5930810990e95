//! What hyper reads of an HTTP/1.1 connection: [rewritten heads](super::h1_head), each in reads of its own, and bodies as
//! they are.
//!
//! As in Go, a head has a time limit only from its first byte on. hyper's limit would also end idle connections.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use http::{Method, Request, header};
use http_body::Body;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use super::closing::closed;
use super::forward_writes::forward_writes;
use super::h1_body::Missing;
use super::h1_head::Heads;
use super::rewind::Rewind;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};

/// Largest read. hyper's buffer is not charged, and doubles whenever a read fills it.
const READ_BYTES: u64 = 16 * 1024;

/// The state of one connection. Clones share it.
#[derive(Clone)]
pub struct Requests(Arc<Mutex<State>>);

struct State {
    heads: Heads,
    body: Missing,
    /// Whether the end of the input is kept from hyper, which would drop the response. Tools such as `nc` close their
    /// half of the connection once they have sent a request.
    hides_end: bool,
    has_hidden_end: bool,
}

impl Requests {
    pub fn new(memory: ClientMemory) -> Requests {
        let (heads, body) = (Heads::new(memory), Missing::Bytes(0));
        Requests(Arc::new(Mutex::new(State { heads, body, hides_end: false, has_hidden_end: false })))
    }

    /// Call this for each request before hyper reads on.
    pub fn begin<B: Body>(&self, request: &mut Request<B>) {
        let state = &mut *lock(&self.0);
        let upgrade = request.headers().get(header::UPGRADE);
        let is_last = upgrade.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"websocket"));
        state.body = Missing::all(if is_last { Some(u64::MAX) } else { request.body().size_hint().exact() });
        state.hides_end =
            state.body == Missing::Bytes(0) && matches!(*request.method(), Method::GET | Method::HEAD);
        if let Some(query) = state.heads.long_query.take() {
            request.extensions_mut().insert(query);
        }
    }

    /// Whether the client has closed its half of the connection, and hyper does not know.
    pub fn has_hidden_end(&self) -> bool {
        lock(&self.0).has_hidden_end
    }
}

/// The server's end of the connection.
pub struct Input<R: Runtime, S> {
    stream: S,
    requests: Requests,
    /// Received and not looked at yet.
    unread: Bytes,
    /// Ready for hyper.
    part: Bytes,
    head_timeout: Duration,
    /// Whether the time for a head is running. That of the first one does from the start.
    awaits_head: bool,
    /// Set only once a head has to be waited for.
    timer: Option<Pin<Box<R::Sleep>>>,
}

impl<R: Runtime, S> Input<R, S> {
    /// `unread` was the first to arrive on `stream`.
    pub fn new(stream: S, unread: Bytes, requests: Requests, head_timeout: Duration) -> Self {
        Input { stream, requests, unread, part: Bytes::new(), head_timeout, awaits_head: true, timer: None }
    }

    /// The connection, from the first byte that hyper has not read.
    pub fn into_rest(self) -> Rewind<S> {
        Rewind::new(self.stream, [self.part, self.unread].concat().into())
    }

    /// Takes a part of one body or head from the unread bytes.
    fn next_part(&mut self) -> Bytes {
        let state = &mut *lock(&self.requests.0);
        if let length @ 1.. = state.body.take(&self.unread) {
            return self.unread.split_to(length);
        }
        let (mut rest, mut head) = (&self.unread[..], Vec::with_capacity(self.unread.len().min(1024)));
        if state.heads.rewrite(&mut rest, &mut head) {
            (self.awaits_head, self.timer) = (false, None);
        }
        self.awaits_head |= state.heads.is_inside();
        self.unread.advance(self.unread.len() - rest.len());
        head.into()
    }

    fn poll_late_head(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        if !self.awaits_head {
            return Poll::Pending;
        }
        ready!(self.timer.get_or_insert_with(|| Box::pin(R::sleep(self.head_timeout))).as_mut().poll(cx));
        Poll::Ready(closed("the headers of a request did not arrive in time"))
    }
}

impl<R: Runtime, S: AsyncRead + Unpin> AsyncRead for Input<R, S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buffer.filled().len());
        while this.part.is_empty() {
            if !this.unread.is_empty() {
                this.part = this.next_part();
                continue;
            }
            // An idle connection keeps no buffer.
            (this.unread, this.part) = Default::default();
            if Pin::new(&mut (&mut this.stream).take(READ_BYTES)).poll_read(cx, buffer)?.is_pending() {
                return this.poll_late_head(cx).map(Err);
            }
            let (state, received) = (&mut *lock(&this.requests.0), &buffer.filled()[before..]);
            if received.is_empty() {
                state.has_hidden_end = state.hides_end && !this.awaits_head;
                return if state.has_hidden_end { Poll::Pending } else { Poll::Ready(Ok(())) };
            }
            let length = state.body.take(received);
            this.unread = Bytes::copy_from_slice(&received[length..]);
            buffer.set_filled(before + length);
            if length > 0 {
                return Poll::Ready(Ok(()));
            }
        }
        buffer.put_slice(&this.part.split_to(this.part.len().min(buffer.remaining())));
        Poll::Ready(Ok(()))
    }
}

impl<R: Runtime, S: AsyncWrite + Unpin> AsyncWrite for Input<R, S> {
    forward_writes!(stream);
}

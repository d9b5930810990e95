//! One request of an HTTP/2 connection: runs its handler and sends the response.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::{HeaderValue, Response, header};
use http_body::{Body, Frame};
use pin_project_lite::pin_project;

use super::idle_hint::IdleHint;
use super::revocation::{Revocation, Revoked};
use crate::node::sharing::account::guarded;
use crate::runtime::channel::oneshot;

/// Maximum flow-control window reserved before a send. Enough for a small message without starving other
/// streams.
const RESERVED_BYTES: usize = 1024;

pin_project! {
    /// Completes when the response of the handler `F` is sent, or when the client cancels the request. The
    /// handler is dropped then.
    pub struct ResponseTask<F, B> {
        respond: SendResponse<Bytes>,
        has_body: bool,
        #[pin]
        state: State<F, B>,
    }
}

pin_project! {
    #[project = StateProjection]
    enum State<F, B> {
        Handling { #[pin] handler: F },
        Sending { body: BodySender<B> },
        // Keeps a handle of the stream while flow control blocks its last data. Without one, h2 miscounts the
        // stream of an unfinished request when the connection ends, and panics in debug builds.
        Flushing { blocked: oneshot::Receiver<()> },
    }
}

impl<F, B> ResponseTask<F, B>
where
    F: Future<Output = Response<B>>,
    B: Body<Data = Bytes> + Unpin,
{
    /// Without `has_body`, only the headers of the response are sent.
    pub fn new(handler: F, respond: SendResponse<Bytes>, has_body: bool) -> Self {
        ResponseTask { respond, has_body, state: State::Handling { handler } }
    }
}

impl<F, B> Future for ResponseTask<F, B>
where
    F: Future<Output = Response<B>>,
    B: Body<Data = Bytes> + Unpin,
{
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut this = self.project();
        loop {
            match this.state.as_mut().project() {
                StateProjection::Handling { handler } => {
                    let Poll::Ready(response) = handler.poll(cx) else {
                        let reset = this.respond.poll_reset(cx);
                        sometimes!("a client cancels a request before its response", reset.is_ready());
                        return reset.map(drop);
                    };
                    match BodySender::start(response, this.respond, *this.has_body) {
                        Some(body) => this.state.set(State::Sending { body }),
                        None => return Poll::Ready(()),
                    }
                }
                StateProjection::Sending { body } => {
                    // An error means that the client or the connection is gone.
                    let _ = ready!(body.poll(cx));
                    let Some(blocked) = body.blocked.take() else { return Poll::Ready(()) };
                    this.state.set(State::Flushing { blocked });
                }
                StateProjection::Flushing { blocked } => return Pin::new(blocked).poll(cx).map(drop),
            }
        }
    }
}

/// Sends the body of a response whose headers are sent.
struct BodySender<B> {
    body: B,
    stream: SendStream<Bytes>,
    /// The last data of the body. Waits for flow-control capacity.
    unsent: Option<Bytes>,
    /// Completes when the connection drops the latest data that exceeded the flow-control window.
    blocked: Option<oneshot::Receiver<()>>,
    idle_hint: Option<IdleHint>,
    revoked: Option<Revoked>,
    /// The whole body is with the connection, which may still have to send it.
    is_complete: bool,
}

impl<B: Body<Data = Bytes> + Unpin> BodySender<B> {
    /// Sends the headers of `response`. Returns `None` if the response has no body, or if the stream is gone.
    fn start(response: Response<B>, respond: &mut SendResponse<Bytes>, has_body: bool) -> Option<Self> {
        let (mut head, body) = response.into_parts();
        let is_end = !has_body || body.is_end_stream();
        if !body.is_end_stream()
            && let Some(length) = body.size_hint().exact()
        {
            head.headers.entry(header::CONTENT_LENGTH).or_insert_with(|| HeaderValue::from(length));
        }
        let idle_hint = head.extensions.remove();
        let revoked = head.extensions.remove().and_then(|revocation: Revocation| revocation.take());
        match respond.send_response(Response::from_parts(head, ()), is_end) {
            Ok(stream) => {
                let sender = BodySender {
                    body,
                    stream,
                    unsent: None,
                    blocked: None,
                    idle_hint,
                    revoked,
                    is_complete: false,
                };
                (!is_end).then_some(sender)
            }
            Err(_) => {
                respond.send_reset(Reason::INTERNAL_ERROR);
                None
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.idle_hint.as_ref().is_some_and(IdleHint::get)
    }

    /// Completes at the end of the stream. A revocable response lasts until all its data is sent.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        let Some(revoked) = &mut self.revoked else { return self.poll_body(cx) };
        if let Poll::Ready(revoked) = Pin::new(revoked).poll(cx) {
            if revoked.is_ok() {
                self.stream.send_reset(Reason::ENHANCE_YOUR_CALM);
            }
            return Poll::Ready(Ok(()));
        }
        if !self.is_complete {
            ready!(self.poll_body(cx))?;
            self.is_complete = self.body.is_end_stream();
        }
        if self.is_complete { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Completes when the connection has the whole body.
    fn poll_body(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        // While data waited for capacity, the task may have been woken for the body. The body is then polled
        // even if it was idle.
        let mut must_poll_body = self.unsent.is_some();
        loop {
            if self.unsent.is_some() {
                let Some(capacity) = ready!(self.poll_capacity(cx))? else { return Poll::Ready(Ok(())) };
                let is_end = self.body.is_end_stream();
                self.send_unsent(capacity, is_end)?;
                if is_end {
                    return Poll::Ready(Ok(()));
                }
                if self.is_idle() && !must_poll_body {
                    return Poll::Pending;
                }
                must_poll_body = false;
            }
            let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
                return match self.is_idle() {
                    true => Poll::Pending,
                    false => self.stream.poll_reset(cx).map_ok(drop),
                };
            };
            if self.on_frame(frame)? {
                return Poll::Ready(Ok(()));
            }
        }
    }

    fn send_unsent(&mut self, capacity: usize, is_end: bool) -> Result<(), h2::Error> {
        let mut data = self.unsent.take().unwrap_or_default();
        if data.len() > capacity {
            self.stream.reserve_capacity(data.len());
            if data.len() > self.stream.capacity() {
                let (guard, blocked) = oneshot::channel();
                (data, self.blocked) = (guarded(data, guard), Some(blocked));
            }
        }
        self.stream.send_data(data, is_end)
    }

    /// Waits for flow-control capacity. Completes with `None` if the stream is gone.
    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<usize>, h2::Error>> {
        loop {
            if let capacity @ 1.. = self.stream.capacity() {
                return Poll::Ready(Ok(Some(capacity)));
            }
            if ready!(self.stream.poll_capacity(cx)).transpose()?.is_none() {
                return Poll::Ready(Ok(None));
            }
        }
    }

    /// Keeps data as `unsent` and sends anything else. Returns whether the stream has ended.
    fn on_frame(&mut self, frame: Option<Result<Frame<Bytes>, B::Error>>) -> Result<bool, h2::Error> {
        let frame = match frame {
            Some(Ok(frame)) => frame,
            Some(Err(_)) => {
                self.stream.send_reset(Reason::INTERNAL_ERROR);
                return Ok(true);
            }
            None => {
                self.stream.send_data(Bytes::new(), true)?;
                return Ok(true);
            }
        };
        match frame.into_data() {
            Ok(data) if data.is_empty() => Ok(false),
            Ok(data) => {
                // With this task's waker, `reserve_capacity` would wake the task although it is running.
                let mut cx = Context::from_waker(Waker::noop());
                if !self.is_idle() && self.stream.poll_reset(&mut cx)?.is_ready() {
                    return Ok(true);
                }
                // Only now: reserved capacity is taken from the other streams of the connection.
                self.stream.reserve_capacity(data.len().min(RESERVED_BYTES));
                self.unsent = Some(data);
                Ok(false)
            }
            Err(frame) => {
                let Ok(trailers) = frame.into_trailers() else { return Ok(false) };
                self.stream.send_trailers(trailers)?;
                Ok(true)
            }
        }
    }
}

#[cfg(test)]
mod tests;

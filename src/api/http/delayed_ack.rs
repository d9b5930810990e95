//! Sends the acknowledgement of a ping together with the next response, like TCP's delayed ACK.
//!
//! gRPC clients ping after each response to estimate the bandwidth, and the ping arrives with their next request. An
//! acknowledgement of its own would cost a system call here and a wake-up of the client. It goes behind the response,
//! so that the client does not ping again for that one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::AsyncWrite;

use super::frame_parser::HEADER_BYTES;
use crate::runtime::{Instant, Runtime};

/// The longest delay. Far below any keepalive timeout.
const MAX_DELAY: Duration = Duration::from_millis(10);
/// The header of a PING frame with the flag ACK.
const HEADER: [u8; HEADER_BYTES] = [0, 0, 8, 6, 1, 0, 0, 0, 0];
const FRAME_BYTES: usize = HEADER_BYTES + 8;

/// At most one acknowledgement of a connection.
pub struct DelayedAck<R: Runtime> {
    frame: [u8; FRAME_BYTES],
    state: State,
    /// With its deadline. It serves several acknowledgements, because a new timer can cost a system call.
    timer: Option<(Instant, Pin<Box<R::Sleep>>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    /// A request or a message of a stream has arrived since the last write, so the next write is likely to come soon.
    ExpectingResponse,
    /// `frame` waits for another write or for the timer.
    Delayed,
    /// `frame` is sent at the next flush between two frames.
    Due,
    /// The socket has accepted this many bytes of `frame`.
    Sending(usize),
}

impl<R: Runtime> DelayedAck<R> {
    pub fn new() -> Self {
        DelayedAck { frame: [0; FRAME_BYTES], state: State::Idle, timer: None }
    }

    pub fn on_request(&mut self) {
        if self.state == State::Idle {
            self.state = State::ExpectingResponse;
        }
    }

    /// Takes a write that begins with a frame, if it can wait. Returns its length.
    pub fn delay(&mut self, buffers: &[io::IoSlice<'_>]) -> Option<usize> {
        let (first, rest) = buffers.split_first().filter(|_| self.state == State::ExpectingResponse)?;
        let is_ack = first.starts_with(&HEADER) && rest.iter().all(|buffer| buffer.is_empty());
        self.frame = first[..].try_into().ok().filter(|_| is_ack)?;
        self.state = State::Delayed;
        let now = R::now();
        if self.timer.as_ref().is_none_or(|(deadline, _)| *deadline - now < MAX_DELAY / 2) {
            self.timer = Some((now + MAX_DELAY, Box::pin(R::sleep_until(now + MAX_DELAY))));
        }
        Some(FRAME_BYTES)
    }

    /// Notes a write that was not delayed.
    pub fn on_write(&mut self) {
        self.state = match self.state {
            State::Idle | State::ExpectingResponse => State::Idle,
            State::Delayed | State::Due => State::Due,
            State::Sending(_) => unreachable!("no write interrupts a frame"),
        };
    }

    /// Sends the acknowledgement if it is due. `stream` must be between two frames.
    pub fn poll_send<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let is_late = self.state == State::Delayed
            && self.timer.as_mut().is_none_or(|(_, timer)| timer.as_mut().poll(cx).is_ready());
        if is_late {
            self.timer = None;
        }
        if is_late || self.state == State::Due {
            self.state = State::Sending(0);
        }
        self.poll_finish(stream, cx)
    }

    /// Sends the rest of an acknowledgement. Must complete before any other write to `stream`.
    pub fn poll_finish<S: AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while let State::Sending(sent) = self.state {
            self.state = match sent + ready!(Pin::new(&mut *stream).poll_write(cx, &self.frame[sent..]))? {
                FRAME_BYTES => State::Idle,
                same if same == sent => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                more => State::Sending(more),
            };
        }
        Poll::Ready(Ok(()))
    }
}

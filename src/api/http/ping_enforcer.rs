//! Ends the connection of a client that violates the [`PingPolicy`].
//!
//! h2 does not report inbound pings, and the GOAWAY that it sends on request has no debug data. So this
//! stream sits between h2 and the socket, follows the frame headers in both directions, and writes the GOAWAY
//! itself between two frames. It also keeps a flood of frames from holding up other connections, and charges
//! streams from before h2 sees them until their last frame is written.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::closing::closed;
use super::delayed_ack::DelayedAck;
use super::door::REQUEST_BYTES;
use super::frame_parser::{FrameHeader, FrameKind, FrameParser};
use super::keepalive::LastReceived;
use super::ping_policy::PingPolicy;
use super::turn::Turn;
use crate::node::sharing::account::Charge;
use crate::runtime::Runtime;

/// Approximate memory of a closed stream in h2.
const CLOSED_STREAM_BYTES: usize = 512;
/// Requests are charged before they can be refused, and eight bytes of them can cost [`REQUEST_BYTES`]. So a read is at
/// most this part of the memory that the connection has left.
const READ_PART: usize = REQUEST_BYTES / 8;
const MIN_READ_BYTES: usize = 128;
/// With memory for less than such a read, new requests end the turn, so that they are refused before more arrive.
const AMPLE_READ_BYTES: usize = 4096;
const TOO_MANY_PINGS: &str = "too_many_pings: the client must ping less often than --grpc-keepalive-min-time, and \
                              only while it has a call open";
/// Time for the client to disconnect after the GOAWAY. Its data is discarded meanwhile.
const LINGER: Duration = Duration::from_secs(1);
/// GOAWAY on stream 0. The last stream id is the highest possible, because any stream may have been
/// processed. The error code is ENHANCE_YOUR_CALM (11), the debug data is the text that grpc-go's clients
/// look for.
const GO_AWAY: &[u8] = b"\x00\x00\x16\x07\x00\x00\x00\x00\x00\x7f\xff\xff\xff\x00\x00\x00\x0btoo_many_pings";

/// The server's end of an HTTP/2 connection.
pub struct PingEnforcer<R: Runtime, S> {
    stream: S,
    last_received: LastReceived,
    inbound: FrameParser,
    outbound: FrameParser,
    policy: PingPolicy,
    ack: DelayedAck<R>,
    streams: Charge,
    turn: Turn,
    state: State<R>,
}

enum State<R: Runtime> {
    /// The client has not violated the policy.
    Open,
    /// The GOAWAY waits for the end of the frame that h2 is writing.
    FinishingFrame,
    /// Holds the unsent bytes of the GOAWAY.
    SendingGoAway(&'static [u8]),
    /// Discards the client's data until it disconnects, or until the timer ends.
    Lingering(Pin<Box<R::Sleep>>),
}

impl<R: Runtime, S> PingEnforcer<R, S> {
    /// Enforces `policy` on `stream`, and keeps `last_received` and `streams` up to date.
    pub fn new(stream: S, policy: PingPolicy, last_received: LastReceived, streams: Charge) -> Self {
        PingEnforcer {
            stream,
            last_received,
            inbound: FrameParser::with_preface(),
            outbound: FrameParser::default(),
            policy,
            ack: DelayedAck::new(),
            streams,
            turn: Turn::first(),
            state: State::Open,
        }
    }

    /// Reading pauses when this turn is over, until the next one begins.
    pub fn turn(&self) -> Turn {
        self.turn.clone()
    }

    fn on_received(&mut self, bytes: &[u8]) {
        let policy = &mut self.policy;
        let (mut is_allowed, mut frames) = (true, 0);
        self.inbound.parse(bytes, |frame| {
            frames += 1;
            if frame.kind == FrameKind::Ping && !frame.has_flag(FrameHeader::ACK) {
                is_allowed &= policy.allow_ping(R::now());
            } else {
                policy.on_received(frame);
                if frame.stream != 0 && !policy.is_open(frame.stream) {
                    self.turn.count_stray();
                }
            }
            if matches!(frame.kind, FrameKind::Headers | FrameKind::Data) {
                self.ack.on_request();
            }
        });
        self.charge_streams();
        self.turn.count(bytes.len(), frames);
        if frames > 0 {
            self.last_received.set(R::now());
        }
        if !is_allowed && matches!(self.state, State::Open) {
            self.state = match self.outbound.is_between_frames() {
                true => State::SendingGoAway(GO_AWAY),
                false => State::FinishingFrame,
            };
        }
    }

    fn on_sent(&mut self, bytes: &[u8]) {
        let policy = &mut self.policy;
        self.outbound.parse(bytes, |frame| policy.on_sent(frame));
        self.charge_streams();
    }

    fn charge_streams(&mut self) {
        let closed_bytes = self.turn.blocked_strays() * CLOSED_STREAM_BYTES;
        self.streams.require(self.policy.open_streams() * REQUEST_BYTES + closed_bytes);
    }

    /// Notes whether output waits for the socket.
    fn set_blocked(&mut self, is_blocked: bool, cx: &mut Context<'_>) {
        let has_waited = self.turn.waits_for_client();
        if self.turn.set_blocked(is_blocked) != is_blocked {
            self.charge_streams();
        }
        if has_waited && !is_blocked {
            R::yield_to_io(cx);
        }
    }

    /// `result`, with the reason for the GOAWAY in place of any error that follows it.
    fn explained<T>(&self, result: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        result.map_err(|error| if matches!(self.state, State::Open) { error } else { closed(TOO_MANY_PINGS) })
    }
}

impl<R: Runtime, S: AsyncRead + AsyncWrite + Unpin> PingEnforcer<R, S> {
    /// Completes at once while the client is within the policy. Otherwise sends the GOAWAY and completes with
    /// an error when the connection has ended.
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match &mut self.state {
                State::Open => return Poll::Ready(Ok(())),
                // `poll_write` wakes the reader.
                State::FinishingFrame => return Poll::Pending,
                State::SendingGoAway([]) => {
                    self.state = State::Lingering(Box::pin(R::sleep(LINGER)));
                }
                State::SendingGoAway(unsent) => {
                    ready!(self.ack.poll_finish(&mut self.stream, cx))?;
                    let written = ready!(Pin::new(&mut self.stream).poll_write(cx, unsent))?;
                    *unsent = &unsent[written..];
                }
                State::Lingering(timer) => {
                    let mut discarded = [0; 1024];
                    let mut buffer = ReadBuf::new(&mut discarded);
                    let is_over = timer.as_mut().poll(cx).is_ready();
                    let read = Pin::new(&mut self.stream).poll_read(cx, &mut buffer);
                    if is_over || matches!(&read, Poll::Ready(Ok(())) if buffer.filled().is_empty()) {
                        return Poll::Ready(Err(closed(TOO_MANY_PINGS)));
                    }
                    ready!(read)?;
                }
            }
        }
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?;
        if self.turn.is_over() {
            if !self.turn.waits_for_client() {
                R::yield_to_io(cx);
            }
            return Poll::Pending;
        }
        let (old_length, old_streams) = (buffer.filled().len(), self.policy.open_streams());
        let max_bytes = (self.streams.room_bytes() / READ_PART).max(MIN_READ_BYTES);
        if max_bytes < buffer.remaining() {
            let mut part = ReadBuf::new(buffer.initialize_unfilled_to(max_bytes));
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut part))?;
            let length = part.filled().len();
            buffer.advance(length);
        } else {
            ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        }
        self.on_received(&buffer.filled()[old_length..]);
        if max_bytes < AMPLE_READ_BYTES && self.policy.open_streams() > old_streams {
            self.turn.end();
        }
        Poll::Ready(Ok(()))
    }

    fn poll_send(&mut self, cx: &mut Context<'_>, buffers: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        match self.state {
            State::Open => {}
            State::FinishingFrame => {
                let first = buffers.iter().find(|buffer| !buffer.is_empty());
                return self.poll_finish_frame(cx, first.map_or(&[], |buffer| buffer));
            }
            State::SendingGoAway(_) | State::Lingering(_) => {
                if let Poll::Ready(Err(error)) = self.poll_open(cx) {
                    return Poll::Ready(Err(error));
                }
                // Frames behind the GOAWAY are discarded.
                return Poll::Ready(Ok(buffers.iter().map(|buffer| buffer.len()).sum()));
            }
        }
        if let Some(length) = self.outbound.is_between_frames().then(|| self.ack.delay(buffers)).flatten() {
            return Poll::Ready(Ok(length));
        }
        ready!(self.ack.poll_finish(&mut self.stream, cx))?;
        self.ack.on_write();
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(cx, buffers))?;
        let mut left = written;
        for buffer in buffers {
            let sent = &buffer[..left.min(buffer.len())];
            self.on_sent(sent);
            left -= sent.len();
        }
        Poll::Ready(Ok(written))
    }

    fn poll_send_rest(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if matches!(self.state, State::Open) && self.outbound.is_between_frames() {
            ready!(self.ack.poll_send(&mut self.stream, cx))?;
        }
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// Writes the rest of the frame that h2 is writing, and nothing behind it.
    fn poll_finish_frame(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let bytes = &bytes[..self.outbound.missing_bytes().min(bytes.len())];
        let written = ready!(Pin::new(&mut self.stream).poll_write(cx, bytes))?;
        self.on_sent(&bytes[..written]);
        if self.outbound.is_between_frames() {
            self.state = State::SendingGoAway(GO_AWAY);
            // The reader sends the GOAWAY.
            cx.waker().wake_by_ref();
        }
        Poll::Ready(Ok(written))
    }
}

impl<R: Runtime, S: AsyncRead + AsyncWrite + Unpin> AsyncRead for PingEnforcer<R, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = self.poll_receive(cx, buffer);
        self.explained(read)
    }
}

impl<R: Runtime, S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for PingEnforcer<R, S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = self.poll_send(cx, buffers);
        if written.is_pending() {
            self.set_blocked(true, cx);
        }
        self.explained(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = self.poll_send_rest(cx);
        self.set_blocked(flushed.is_pending(), cx);
        self.explained(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::super::turn::FRAMES_A_TURN;
    use super::*;
    use crate::runtime::{timeout, yield_to_io};
    use crate::tests::TestRuntime;
    use crate::tests::block_on;

    fn streams() -> Charge {
        crate::node::sharing::budgets::Budgets::smallest().admit(1).expect("an empty budget").require(0)
    }

    #[test]
    fn go_away_is_one_frame() {
        assert_eq!(GO_AWAY.len(), 9 + 0x16);
        assert_eq!(GO_AWAY[3], 7);
    }

    #[test]
    fn a_flood_of_settings_leaves_other_tasks_their_turn() {
        block_on(async {
            let (near, mut far) = tokio::io::duplex(1 << 20);
            let policy = PingPolicy::new(Some(Duration::from_secs(5)), TestRuntime::now());
            let mut stream =
                PingEnforcer::<TestRuntime, _>::new(near, policy, LastReceived::new(), streams());
            far.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("the preface");
            far.write_all(&b"\0\0\0\x04\0\0\0\0\0".repeat(10_000)).await.expect("settings");
            let read_in_turn = poll_fn(|cx| {
                let mut bytes = 0;
                loop {
                    let mut space = [0; 900];
                    let mut buffer = ReadBuf::new(&mut space);
                    match Pin::new(&mut stream).poll_read(cx, &mut buffer) {
                        Poll::Ready(result) => result.expect("open"),
                        Poll::Pending => return Poll::Ready(bytes),
                    }
                    bytes += buffer.filled().len();
                }
            });
            let bytes = read_in_turn.await;
            assert!((FRAMES_A_TURN * 9..FRAMES_A_TURN * 9 + 1800).contains(&bytes), "{bytes}");
        });
    }

    #[test]
    fn the_network_is_polled_between_the_turns_of_a_flood() {
        block_on(async {
            let (near, mut far) = tokio::io::duplex(1 << 20);
            let policy = PingPolicy::new(Some(Duration::from_secs(5)), TestRuntime::now());
            let mut stream =
                PingEnforcer::<TestRuntime, _>::new(near, policy, LastReceived::new(), streams());
            far.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("the preface");
            far.write_all(&b"\0\0\0\x04\0\0\0\0\0".repeat(100 * FRAMES_A_TURN)).await.expect("settings");
            let reads = Arc::new(AtomicUsize::new(0));
            let counter = reads.clone();
            let _connection = TestRuntime::spawn("connection", async move {
                let (turn, mut space) = (stream.turn(), [0; 2 * FRAMES_A_TURN * 9]);
                poll_fn(|cx| {
                    turn.begin(usize::MAX);
                    while Pin::new(&mut stream).poll_read(cx, &mut ReadBuf::new(&mut space)).is_ready() {
                        counter.fetch_add(1, Ordering::Relaxed);
                    }
                    Poll::<()>::Pending
                })
                .await;
            });
            // Ends with the next poll of the network.
            yield_to_io::<TestRuntime>().await;
            assert_eq!(reads.load(Ordering::Relaxed), 1);
        });
    }

    /// The types of the frames that a client receives after a ping, each with its time in milliseconds. With
    /// `response_ms`, the ping comes with a request whose response takes that long.
    fn frames_after_ping(response_ms: Option<u64>, socket_bytes: usize) -> Vec<(u8, u128)> {
        const PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\x0012345678";
        /// `GET /` on stream 1.
        const REQUEST: &[u8] = b"\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84";
        block_on(async {
            let ((from_client, mut to_server), (mut from_server, to_client)) =
                (tokio::io::duplex(4096), tokio::io::duplex(socket_bytes));
            let (near, policy) =
                (tokio::io::join(from_client, to_client), PingPolicy::new(None, TestRuntime::now()));
            let stream = PingEnforcer::<TestRuntime, _>::new(near, policy, LastReceived::new(), streams());
            let _server = TestRuntime::spawn("server", async move {
                let mut connection = h2::server::handshake(stream).await.expect("a handshake");
                while let Some(Ok((_, mut respond))) = connection.accept().await {
                    TestRuntime::spawn_detached("request", async move {
                        TestRuntime::sleep(Duration::from_millis(response_ms.unwrap_or(0))).await;
                        respond.send_response(http::Response::new(()), true).expect("the stream is open");
                    });
                }
            });
            let mut next_type = async || {
                let mut header = [0; 9];
                from_server.read_exact(&mut header).await.expect("a header");
                let mut payload = vec![0; header[2].into()];
                from_server.read_exact(&mut payload).await.expect("a payload");
                assert!(header[3] != 6 || payload == b"12345678", "the payload of the ping returns");
                header[3]
            };
            let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
            to_server.write_all(preface).await.expect("the preface");
            assert_eq!([next_type().await, next_type().await], [4, 4]);
            let (request, began) = (response_ms.map_or(&[][..], |_| REQUEST), TestRuntime::now());
            to_server.write_all(&[PING, request].concat()).await.expect("the frames");
            let mut frames = Vec::new();
            while let Some(kind) = timeout::<TestRuntime, _>(Duration::from_secs(1), next_type()).await {
                frames.push((kind, (TestRuntime::now() - began).as_millis()));
            }
            frames
        })
    }

    #[test]
    fn a_ping_with_a_request_is_acknowledged_behind_an_early_response() {
        for socket_bytes in [1, 7, 4096] {
            assert_eq!(frames_after_ping(None, socket_bytes), [(6, 0)]);
            assert_eq!(frames_after_ping(Some(3), socket_bytes), [(1, 3), (6, 3)]);
            assert_eq!(frames_after_ping(Some(50), socket_bytes), [(6, 10), (1, 50)]);
        }
    }

    #[test]
    fn a_ping_with_a_message_of_a_stream_is_acknowledged_behind_the_response() {
        const MESSAGE: &[u8] = b"\0\0\x01\0\0\0\0\0\x01m";
        const ACK: &[u8] = b"\0\0\x08\x06\x01\0\0\0\x0012345678";
        block_on(async {
            let (near, mut far) = tokio::io::duplex(4096);
            let policy = PingPolicy::new(None, TestRuntime::now());
            let mut stream =
                PingEnforcer::<TestRuntime, _>::new(near, policy, LastReceived::new(), streams());
            let mut sent = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", MESSAGE].concat();
            far.write_all(&sent).await.expect("a message");
            stream.read_exact(&mut sent).await.expect("the message");
            for frame in [ACK, MESSAGE] {
                stream.write_all(frame).await.expect("written");
                stream.flush().await.expect("flushed");
            }
            let mut received = vec![0; MESSAGE.len() + ACK.len()];
            far.read_exact(&mut received).await.expect("both frames");
            assert_eq!(received, [MESSAGE, ACK].concat());
        });
    }

    #[test]
    fn go_away_waits_for_the_end_of_a_frame() {
        block_on(async {
            let (near, mut far) = tokio::io::duplex(4096);
            let policy = PingPolicy::new(Some(Duration::from_secs(5)), TestRuntime::now());
            let mut stream =
                PingEnforcer::<TestRuntime, _>::new(near, policy, LastReceived::new(), streams());
            let data = b"\x00\x00\x04\x00\x00\x00\x00\x00\x01word";
            stream.write_all(&data[..10]).await.expect("half a frame");
            far.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.expect("the preface");
            far.write_all(&b"\x00\x00\x08\x06\x00\x00\x00\x00\x0012345678".repeat(9))
                .await
                .expect("nine pings");
            // Reads until the frame has to be finished, finishes it, and relies on the wake for the GOAWAY.
            let server = async move {
                let mut is_finished = false;
                poll_fn(|cx| {
                    loop {
                        let mut space = [0; 1024];
                        match Pin::new(&mut stream).poll_read(cx, &mut ReadBuf::new(&mut space)) {
                            Poll::Ready(Ok(())) => {}
                            Poll::Ready(Err(_)) => return Poll::Ready(()),
                            Poll::Pending if is_finished => return Poll::Pending,
                            Poll::Pending => {
                                is_finished = true;
                                let written = Pin::new(&mut stream).poll_write(cx, &data[10..]);
                                assert!(matches!(written, Poll::Ready(Ok(3))));
                                return Poll::Pending;
                            }
                        }
                    }
                })
                .await;
            };
            let client = async move {
                let mut received = vec![0; data.len() + GO_AWAY.len()];
                far.read_exact(&mut received).await.expect("the frame and the GOAWAY");
                received
            };
            let ((), received) = futures_util::join!(server, client);
            assert_eq!(received, [&data[..], GO_AWAY].concat());
        });
    }
}

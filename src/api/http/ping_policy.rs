//! The limit on client pings, as in grpc-go's servers (etcd:M9).
//!
//! A ping is a strike if it follows the last one sooner than the minimum time or, without an open stream,
//! sooner than two hours. HEADERS or DATA from the server reset the strikes and allow one more ping. The
//! third strike ends the connection.
//!
//! Unlike in grpc-go, a ping that is late leaves its time to the next ones. A member that was slow reads several pings at
//! once, and on a quiet connection nothing would ever reset those strikes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::frame_parser::{FrameHeader, FrameKind};
use crate::runtime::Instant;

const MAX_STRIKES: u32 = 2;
/// Minimum time between pings without an open stream.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 3600);
/// The most that late pings leave to later ones.
const MAX_CREDIT: Duration = Duration::from_secs(600);

/// Counts the ping strikes of one client.
pub struct PingPolicy {
    /// Minimum time between pings while a stream is open. `None` if pings are not limited.
    min_time: Option<Duration>,
    open_streams: BTreeSet<u32>,
    newest_stream: u32,
    /// When the last ping was read, and how much earlier it could have been sent without a strike.
    last_ping: Instant,
    credit: Duration,
    strikes: u32,
    /// The server has sent HEADERS or DATA since the last ping, or there was none.
    is_reset: bool,
}

impl PingPolicy {
    /// For a connection that begins `now`.
    pub fn new(min_time: Option<Duration>, now: Instant) -> Self {
        PingPolicy {
            min_time,
            open_streams: BTreeSet::new(),
            newest_stream: 0,
            last_ping: now,
            credit: Duration::ZERO,
            strikes: 0,
            is_reset: true,
        }
    }

    /// The streams that the client has opened, and whose end has not been sent or received.
    pub fn open_streams(&self) -> usize {
        self.open_streams.len()
    }

    /// Whether `stream` is one of them.
    pub fn is_open(&self, stream: u32) -> bool {
        self.open_streams.contains(&stream)
    }

    /// Records a ping. Returns false if it ends the connection.
    pub fn allow_ping(&mut self, now: Instant) -> bool {
        let Some(min_time) = self.min_time else { return true };
        let since_last = now - std::mem::replace(&mut self.last_ping, now) + self.credit;
        self.credit = since_last.saturating_sub(min_time).min(MAX_CREDIT);
        if std::mem::take(&mut self.is_reset) {
            self.strikes = 0;
            return true;
        }
        if since_last < if self.open_streams.is_empty() { IDLE_MIN_TIME } else { min_time } {
            self.strikes += 1;
        }
        self.strikes <= MAX_STRIKES
    }

    /// Records a frame from the client that is not a ping.
    pub fn on_received(&mut self, frame: FrameHeader) {
        match frame.kind {
            // Later HEADERS of a stream are its trailers.
            FrameKind::Headers if frame.stream > self.newest_stream => {
                self.newest_stream = frame.stream;
                self.open_streams.insert(frame.stream);
            }
            FrameKind::Reset => drop(self.open_streams.remove(&frame.stream)),
            _ => {}
        }
    }

    /// Records a frame from the server.
    pub fn on_sent(&mut self, frame: FrameHeader) {
        let is_response = matches!(frame.kind, FrameKind::Headers | FrameKind::Data);
        self.is_reset |= is_response;
        if frame.kind == FrameKind::Reset || (is_response && frame.has_flag(FrameHeader::END_STREAM)) {
            self.open_streams.remove(&frame.stream);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIN_TIME: Duration = Duration::from_secs(5);

    fn at(seconds: u64) -> Instant {
        Instant(0) + Duration::from_secs(seconds)
    }

    fn with_open_stream() -> PingPolicy {
        let mut policy = PingPolicy::new(Some(MIN_TIME), at(0));
        policy.on_received(FrameHeader { kind: FrameKind::Headers, flags: 4, stream: 1 });
        policy
    }

    #[test]
    fn third_strike_ends_the_connection() {
        let mut policy = with_open_stream();
        let pings: Vec<bool> = (0..4).map(|n| policy.allow_ping(at(4 * n))).collect();
        assert_eq!(pings, [true, true, true, false]);
    }

    #[test]
    fn pings_at_the_minimum_time_are_allowed() {
        let mut policy = with_open_stream();
        assert!((0..100).all(|n| policy.allow_ping(at(5 * n))));
    }

    #[test]
    fn pings_that_a_slow_member_reads_late_are_no_strikes() {
        let mut policy = with_open_stream();
        // The client pings every 6 s, and the member reads once a minute.
        assert!((1..1000).all(|n: u64| policy.allow_ping(at((6 * n).next_multiple_of(60)))));
        let flood = (0..1000).take_while(|_| policy.allow_ping(at(1_000_000))).count();
        assert_eq!(flood, 1 + 600 / 5 + 2);
    }

    #[test]
    fn responses_reset_strikes() {
        let mut policy = with_open_stream();
        for n in 0..100 {
            assert!(policy.allow_ping(at(n)));
            if n % 3 == 2 {
                policy.on_sent(FrameHeader { kind: FrameKind::Data, flags: 0, stream: 1 });
            }
        }
    }

    #[test]
    fn minimum_time_without_a_stream_is_two_hours() {
        let mut policy = with_open_stream();
        policy.on_sent(FrameHeader { kind: FrameKind::Headers, flags: FrameHeader::END_STREAM, stream: 1 });
        // The response allows the first ping.
        let pings: Vec<bool> = (0..5).map(|n| policy.allow_ping(at(60 * n))).collect();
        assert_eq!(pings, [true, true, true, false, false]);
    }
}

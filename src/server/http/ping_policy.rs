//! The limit on client pings, as in grpc-go's servers (etcd:M9).
//!
//! A ping is a strike if it follows the last one sooner than the minimum time or, without an open stream,
//! sooner than two hours. HEADERS or DATA from the server reset the strikes and allow one more ping. The
//! third strike ends the connection.

use std::collections::BTreeSet;
use std::time::Duration;

use super::frame_parser::{FrameHeader, FrameKind};
use crate::runtime::Instant;

const MAX_STRIKES: u32 = 2;
/// Minimum time between pings without an open stream.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 3600);

/// Counts the ping strikes of one client.
pub struct PingPolicy {
    /// Minimum time between pings while a stream is open.
    min_time: Duration,
    open_streams: BTreeSet<u32>,
    newest_stream: u32,
    last_ping: Option<Instant>,
    strikes: u32,
    /// The server has sent HEADERS or DATA since the last ping.
    is_reset: bool,
}

impl PingPolicy {
    pub fn new(min_time: Duration) -> Self {
        PingPolicy {
            min_time,
            open_streams: BTreeSet::new(),
            newest_stream: 0,
            last_ping: None,
            strikes: 0,
            is_reset: false,
        }
    }

    /// The streams that the client has opened, and whose end has not been sent or received.
    pub fn open_streams(&self) -> usize {
        self.open_streams.len()
    }

    /// Records a ping. Returns false if it ends the connection.
    pub fn allow_ping(&mut self, now: Instant) -> bool {
        let since_last = self.last_ping.replace(now).map(|last| now - last);
        if std::mem::take(&mut self.is_reset) {
            self.strikes = 0;
            return true;
        }
        let min_time = if self.open_streams.is_empty() { IDLE_MIN_TIME } else { self.min_time };
        if since_last.is_some_and(|since_last| since_last < min_time) {
            self.strikes += 1;
        }
        self.strikes <= MAX_STRIKES || mutant!(ThirdStrikeTolerated if self.strikes == 3)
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
        let mut policy = PingPolicy::new(MIN_TIME);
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

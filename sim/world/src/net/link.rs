//! One direction between two machines.

use crate::rng::{Latency, RandomStream};

/// Delay and faults of one direction.
pub(super) struct Link {
    pub(super) latency: Latency,
    /// The length of the route, which adds to `latency` whatever faults do to that.
    pub(super) distance_ns: u64,
    pub(super) blocked: bool,
    /// Whether SYNs are answered with a reset.
    pub(super) refused: bool,
    /// Chance that a SYN or its acknowledgement is lost.
    pub(super) connect_loss_ppm: u32,
    /// Chance that a segment is lost once. It then holds up the later ones of its connection.
    pub(super) loss_ppm: u32,
    /// Bandwidth; `None` if it is not limited.
    pub(super) bytes_per_second: Option<u64>,
    /// Time at which the last byte was sent, for a limited bandwidth.
    sent_at: u64,
    pub(super) stream: RandomStream,
}

/// Delay on one machine's own loop-back.
const LOOPBACK: Latency = Latency::uniform_us(10, 30);
/// The delay that one busy connection causes in the queue of a link with a limited bandwidth.
const QUEUE_NS: u64 = 200_000_000;
/// Linux's shortest retransmission timeout, which adds to the round trip.
const RETRANSMIT_NS: u64 = 200_000_000;
/// TCP's default segment size. A connection can always send that much.
const SEGMENT_BYTES: usize = 536;

impl Link {
    pub(super) fn new(seed: u64, from: u32, to: u32, latency: Latency) -> Link {
        Link {
            latency: if from == to { LOOPBACK } else { latency },
            distance_ns: 0,
            blocked: false,
            refused: false,
            connect_loss_ppm: 0,
            loss_ppm: 0,
            bytes_per_second: None,
            sent_at: 0,
            stream: RandomStream::new(seed, "net.link", from, to, 0),
        }
    }

    /// The arrival time of a packet that is sent now.
    pub(super) fn arrival(&mut self, now: u64) -> u64 {
        now + self.distance_ns + self.latency.draw(&mut self.stream)
    }

    /// The same for `bytes` bytes, which may have to wait for earlier ones.
    pub(super) fn arrival_of(&mut self, now: u64, bytes: usize) -> u64 {
        let is_lost = self.loss_ppm > 0 && self.stream.chance_ppm(self.loss_ppm);
        let lost_ns = if is_lost { RETRANSMIT_NS + 2 * self.distance_ns } else { 0 };
        let Some(bytes_per_second) = self.bytes_per_second else { return self.arrival(now + lost_ns) };
        self.sent_at = self.sent_at.max(now) + bytes as u64 * 1_000_000_000 / bytes_per_second.max(1);
        self.arrival(self.sent_at + lost_ns)
    }

    /// The bytes that one connection may have on the link. `None` if the bandwidth is not limited.
    pub(super) fn congestion_window(&self) -> Option<usize> {
        let window_ms = (self.distance_ns + QUEUE_NS) / 1_000_000;
        self.bytes_per_second
            .map(|rate| ((rate.saturating_mul(window_ms) / 1000) as usize).max(SEGMENT_BYTES))
    }

    /// Draws whether a SYN or its acknowledgement is lost.
    pub(super) fn loses_attempt(&mut self) -> bool {
        self.stream.chance_ppm(self.connect_loss_ppm)
    }
}

//! Writes to a peer behind a link that may be slow: little data is on its way at a time, and time limits hold for each
//! piece, not for the whole message.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::Duration;

use tokio::io::{AsyncWrite, AsyncWriteExt};

use crate::runtime::{Runtime, timeout};

/// Bytes that the peer must accept within the time limit.
const PIECE_BYTES: usize = 16 * 1024;

/// Writes all of `bytes`. Calls `progressed` each time the peer has received earlier bytes: then it is alive, however
/// slow the link. Errors: also if the peer does not accept a piece within `limit`.
pub(super) async fn write_slowly<R: Runtime, W: AsyncWrite + Unpin>(
    writer: &mut W,
    bytes: &[u8],
    limit: Duration,
    progressed: impl Fn(),
) -> io::Result<()> {
    for piece in bytes.chunks(PIECE_BYTES) {
        // A write waits only for space in the connection's buffer, which earlier bytes leave when they arrive.
        let mut has_waited = false;
        let mut write = pin!(writer.write_all(piece));
        let write = poll_fn(|cx| {
            let written = write.as_mut().poll(cx);
            has_waited |= written.is_pending();
            written
        });
        let stuck = || io::Error::new(io::ErrorKind::TimedOut, "the peer is not accepting data");
        timeout::<R, _>(limit, write).await.unwrap_or_else(|| Err(stuck()))?;
        if has_waited {
            progressed();
        }
    }
    Ok(())
}

/// Length of the first parts.
const SMALLEST_PART: usize = 1024;
/// A link that carries parts of this length quickly gets everything at once.
const LARGEST_PART: usize = 128 * 1024;
/// Data that arrives this much later than the fastest data has waited for earlier data.
const LONG_QUEUE: Duration = Duration::from_millis(200);
/// Data that arrives at most this much later allows larger parts.
const SHORT_QUEUE: Duration = Duration::from_millis(50);

/// The length of the parts that a link carries quickly. Heartbeats on the same way wait for one part at most, and a
/// heartbeat that waits for longer than an election timeout costs the leader its leadership.
pub(super) struct Pace {
    part_bytes: usize,
    /// Shortest time after which the reply to a part or a hello arrived.
    fastest: Duration,
}

impl Pace {
    /// The pace of a new connection whose hello had its reply after `round_trip`.
    pub fn new(round_trip: Duration) -> Pace {
        Pace { part_bytes: SMALLEST_PART, fastest: round_trip }
    }

    /// Whether this much may be sent at once.
    pub fn allows(&self, bytes: usize) -> bool {
        mutant!(SlowLinkFilled => return true);
        bytes <= self.part_bytes || self.part_bytes >= LARGEST_PART
    }

    /// Length of the next part.
    pub fn part_bytes(&self) -> usize {
        self.part_bytes
    }

    /// Notes that a part had its reply after `time`.
    pub fn arrived(&mut self, bytes: usize, time: Duration) {
        self.fastest = self.fastest.min(time);
        let queued = time - self.fastest;
        if queued > LONG_QUEUE {
            sometimes!("a slow link gets smaller parts", self.part_bytes > SMALLEST_PART);
            self.part_bytes = (self.part_bytes / 2).max(SMALLEST_PART);
        } else if queued < SHORT_QUEUE && bytes == self.part_bytes {
            self.part_bytes *= 2;
        }
    }

    /// Notes that the connection has accepted data after `time`. It only waits while its buffer is full.
    pub fn sent(&mut self, time: Duration) {
        if time > LONG_QUEUE {
            sometimes!("a link becomes slow");
            self.part_bytes = SMALLEST_PART;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lengths of the first parts over a link.
    fn parts(bytes_per_second: u32, round_trip: Duration) -> Vec<usize> {
        let mut pace = Pace::new(round_trip);
        let part = |_| {
            let bytes = pace.part_bytes();
            pace.arrived(bytes, round_trip + Duration::from_secs(1) * bytes as u32 / bytes_per_second);
            bytes
        };
        (0..100).map(part).take_while(|bytes| *bytes < LARGEST_PART).collect()
    }

    #[test]
    fn parts_fit_the_link() {
        let slow = parts(3000, Duration::from_millis(1));
        assert!(slow.len() == 100 && slow.iter().all(|bytes| *bytes <= 2 * SMALLEST_PART), "{slow:?}");
        let medium = parts(300_000, Duration::from_millis(1));
        assert!(medium.len() == 100 && medium[10..].iter().all(|bytes| *bytes >= 16 * 1024), "{medium:?}");
        assert_eq!(parts(100_000_000, Duration::from_millis(300)).len(), 7);
    }

    #[test]
    fn a_link_may_become_slow() {
        let mut pace = Pace { part_bytes: LARGEST_PART, fastest: Duration::ZERO };
        pace.sent(Duration::from_millis(1));
        assert!(pace.allows(usize::MAX));
        pace.sent(Duration::from_secs(1));
        assert!(!pace.allows(2000) && pace.allows(1000));
    }
}

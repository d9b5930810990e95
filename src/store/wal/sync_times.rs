//! How long the log's fsyncs have taken lately.

use std::time::Duration;

use crate::runtime::Instant;

/// A larger batch may be slow because of its size.
const SMALL_BATCH_BYTES: usize = 2 << 20;
/// Time for which a single slow fsync counts in an idle log.
const OUTLIER_TIME: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SyncTimes {
    last: Duration,
    previous: Duration,
    ended: Instant,
    /// The time that an fsync takes however little it writes.
    pub floor: Duration,
}

impl SyncTimes {
    pub(super) fn note(&mut self, bytes: usize, took: Duration, now: Instant) {
        let floor = if bytes <= SMALL_BATCH_BYTES { took } else { self.floor.min(took) };
        *self = SyncTimes { last: took, previous: self.last, ended: now, floor };
    }

    /// The time that the next fsync is likely to take.
    pub fn expected(&self, now: Instant) -> Duration {
        if now - self.ended < OUTLIER_TIME { self.last } else { self.last.min(self.previous) }
    }
}

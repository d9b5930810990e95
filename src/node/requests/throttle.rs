//! Limits log lines by topic, in fixed memory, so that a flood from one client rarely hides another.

use std::time::Duration;

use crate::runtime::sync::Mutex;
use crate::runtime::{Instant, lock};

const BUCKETS: usize = 32;
/// Lines of a topic in a row, and the time for each further one.
const BURST: u32 = 20;
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(in crate::node) struct Throttle(Mutex<[Bucket; BUCKETS]>);

#[derive(Default)]
struct Bucket {
    /// When it allows a whole burst again.
    full_at: Instant,
    left_out: u64,
}

impl Throttle {
    /// The number of lines that were left out before this one, or `None` if it is left out too.
    pub(super) fn admit(&self, topic: &[&str], now: Instant) -> Option<u64> {
        let hash = topic.iter().fold(0, |hash, part| crc32c::crc32c_append(hash, part.as_bytes()));
        let bucket = &mut lock(&self.0)[hash as usize % BUCKETS];
        let full_at = bucket.full_at.max(now) + INTERVAL;
        if full_at - now > INTERVAL * BURST {
            bucket.left_out += 1;
            return None;
        }
        bucket.full_at = full_at;
        Some(std::mem::take(&mut bucket.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_hides_no_other_topic() {
        let throttle = Throttle::default();
        let admit = |host, seconds: u64| throttle.admit(&[host], Instant(seconds * 1_000_000_000));
        assert_eq!((0..10_000).filter_map(|_| admit("10.0.0.1", 5)).count(), 20);
        assert_eq!(
            [admit("10.0.0.2", 5), admit("10.0.0.1", 6), admit("10.0.0.1", 6)],
            [Some(0), Some(9980), None]
        );
    }
}

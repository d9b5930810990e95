//! The time of day for decisions about the backup. One reading of the wall clock may be wrong, so it is compared with
//! earlier ones by means of the monotonic clock.

use std::collections::VecDeque;
use std::time::Duration;

use crate::runtime::{Instant, Runtime};

/// Readings that are kept. They span the retention.
const READINGS: u32 = 64;
/// Nothing expires until the clock was watched for this part of the retention, or for [`MAX_TRIAL`].
const TRIAL_PART: u32 = 10;
const MAX_TRIAL: Duration = Duration::from_secs(600);

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub at: Instant,
    pub wall_ns: i128,
}

impl Reading {
    pub fn take<R: Runtime>() -> Reading {
        Reading { at: R::now(), wall_ns: R::wall_time().0 }
    }

    /// What the wall clock shows at the later time `at`, unless it is set meanwhile.
    pub fn carried_to(self, at: Instant) -> i128 {
        self.wall_ns + at.saturating_since(self.at).as_nanos().cast_signed()
    }
}

pub(super) struct Clock {
    retention: Duration,
    began: Instant,
    /// Oldest first, never empty.
    readings: VecDeque<Reading>,
}

impl Clock {
    pub fn new(retention: Duration, first: Reading) -> Clock {
        Clock { retention, began: first.at, readings: VecDeque::from([first]) }
    }

    pub fn set_retention(&mut self, retention: Duration) {
        self.retention = retention;
    }

    pub fn note(&mut self, now: Reading) {
        if self.readings.back().is_none_or(|last| now.at - last.at >= self.retention / READINGS) {
            self.readings.push_back(now);
        }
        if self.readings.len() > READINGS as usize {
            self.readings.pop_front();
        }
    }

    /// A time, in milliseconds since the Unix epoch, that has come by `now` and by most earlier readings.
    pub fn earliest_ms(&self, now: Reading) -> i64 {
        let mut times: Vec<i128> = self.readings.iter().map(|reading| reading.carried_to(now.at)).collect();
        times.sort_unstable();
        let median = times[(times.len() - 1) / 2];
        i64::try_from(median.min(now.wall_ns) / 1_000_000).unwrap_or(i64::MAX)
    }

    /// The time up to which states have expired by clocks that this one is `lead_ms` ahead of.
    pub fn by_majority_ms(&self, now: Reading, lead_ms: i64) -> i64 {
        let time_ms =
            now.wall_ns / 1_000_000 - i128::from(lead_ms) - self.retention.as_millis().cast_signed();
        i64::try_from(time_ms).unwrap_or(i64::MIN)
    }

    /// The time up to which states have expired. `None` while the member has only just started.
    pub fn expired_ms(&self, now: Reading) -> Option<i64> {
        let retention_ms = i64::try_from(self.retention.as_millis()).unwrap_or(i64::MAX);
        let is_watched = now.at - self.began >= MAX_TRIAL.min(self.retention / TRIAL_PART);
        is_watched.then(|| self.earliest_ms(now).saturating_sub(retention_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: i64 = 365 * 24 * 3600;

    /// What has expired after `seconds`, with a retention of 100 s and a clock that is off by `error(second)`.
    fn expired(seconds: i64, error: impl Fn(i64) -> i64) -> Option<i64> {
        let reading = |second: i64| Reading {
            at: Instant::default() + Duration::from_secs(second.cast_unsigned()),
            wall_ns: i128::from(second + error(second)) * 1_000_000_000,
        };
        let mut clock = Clock::new(Duration::from_secs(100), reading(0));
        (1..=seconds).for_each(|second| clock.note(reading(second)));
        clock.expired_ms(reading(seconds)).map(|ms| ms / 1000)
    }

    #[test]
    fn a_wrong_clock_expires_nothing() {
        assert_eq!(expired(500, |_| 0), Some(400));
        assert_eq!(expired(500, |second| if second > 470 { YEAR } else { 0 }), Some(400));
        assert_eq!(expired(500, |second| if (480..483).contains(&second) { -YEAR } else { 0 }), Some(400));
        let wrong_at_start = |second| if second < 3 { YEAR } else { 0 };
        assert_eq!([2, 10].map(|seconds| expired(seconds, wrong_at_start)), [None, Some(-90)]);
        assert_eq!(expired(500, |second| if second < 400 { -YEAR } else { 0 }), Some(400), "a correction");
    }
}

//! Points in time on a node's clocks.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcDateTime};

/// A point on a node's monotonic clock, in nanoseconds since an arbitrary start. Instants of different nodes
/// cannot be compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(pub u64);

impl Instant {
    /// Time passed since `earlier`, zero if `earlier` is later.
    pub fn saturating_since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, rhs: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(rhs.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;
    fn sub(self, rhs: Duration) -> Instant {
        Instant(self.0.saturating_sub(u64::try_from(rhs.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, rhs: Duration) {
        *self = *self - rhs;
    }
}

impl Sub for Instant {
    type Output = Duration;
    fn sub(self, rhs: Instant) -> Duration {
        self.saturating_since(rhs)
    }
}

/// Time of day in nanoseconds since the Unix epoch. It may jump, so timers use [`Instant`].
/// [`Runtime::wall_time`](super::Runtime::wall_time) says what depends on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WallTime(pub i128);

/// RFC 3339 with microseconds, in UTC.
impl fmt::Display for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = UtcDateTime::from_unix_timestamp_nanos(self.0).unwrap_or(UtcDateTime::UNIX_EPOCH);
        let (hour, minute, second, micros) = time.as_hms_micro();
        write!(f, "{}T{hour:02}:{minute:02}:{second:02}.{micros:06}Z", time.date())
    }
}

impl WallTime {
    /// The time that is `milliseconds` after the Unix epoch.
    pub fn from_milliseconds(milliseconds: i64) -> WallTime {
        WallTime(i128::from(milliseconds) * 1_000_000)
    }

    /// Whole milliseconds since the Unix epoch.
    pub fn milliseconds(self) -> i64 {
        i64::try_from(self.0.div_euclid(1_000_000)).unwrap_or(i64::MAX)
    }

    /// Reads a time in the form of RFC 3339, such as `2026-11-24T12:00:00Z` or `2026-11-24T13:00:00.5+01:00`.
    pub fn parse(text: &str) -> Option<WallTime> {
        OffsetDateTime::parse(text, &Rfc3339).ok().map(|time| WallTime(time.unix_timestamp_nanos()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_of_day_are_dates() {
        let times = [
            (0, "1970-01-01T00:00:00.000000Z"),
            (951_782_400_000_001_000, "2000-02-29T00:00:00.000001Z"),
            (1_795_521_600_999_999_000, "2026-11-24T12:00:00.999999Z"),
        ];
        for (nanos, text) in times {
            assert_eq!(WallTime(nanos).to_string(), text);
            assert_eq!(WallTime::parse(text), Some(WallTime(nanos)));
        }
        for days in (-700_000..2_900_000).step_by(997) {
            let time = WallTime(i128::from(days) * 86_400_000_000_000);
            assert_eq!(WallTime::parse(&time.to_string()), Some(time));
        }
        assert_eq!(WallTime::parse("1970-01-01T01:30:00.5+01:00"), Some(WallTime(1_800_500_000_000)));
        for bad in [
            "",
            "now",
            "2026-02-29T00:00:00Z",
            "2026-01-01T00:00:00",
            "2026-01-01T00:00Z",
            "2026-13-01T00:00:00Z",
        ] {
            assert_eq!(WallTime::parse(bad), None, "{bad}");
        }
    }
}

//! The raise of the revision with which a recovered cluster begins (docs/operate/backup.md, "Revision bump").
//!
//! The revision moves to the time in microseconds. No cluster makes a million revisions a second, so revisions never
//! overtake the clock, and each recovery begins above all that earlier ones have used, whatever data it has.

use std::ops::Range;

/// The readings of a clock that may be right: the years 2020 to 2223. JSON tools read numbers exactly up to 2^53, which
/// leaves room for a million billion revisions more.
const PLAUSIBLE_US: Range<u64> = 1_577_836_800_000_000..8_000_000_000_000_000;
/// The least raise when the clock cannot be trusted. A cluster with 1,500 writes a second reaches it in a week.
const BLIND_RAISE: u64 = 1_000_000_000;
/// The part of a wrong clock that is added to that, so that two recoveries of the same data still differ: 12 days.
const BLIND_PERIOD_US: u64 = 1 << 40;
/// No client waits for a revision that is this far ahead.
const DISTANT: i64 = 1_000_000;

/// A raise of the revision, the auth revision and the index of the v2 API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Raise {
    /// The wall clock of the member that has logged it, in microseconds since 1970.
    pub clock_us: u64,
    /// The least amount.
    pub by: u64,
}

impl Raise {
    /// No raise goes further, which is far from an overflow.
    pub const LIMIT: u64 = (i64::MAX / 3).cast_unsigned();

    /// A raise at the time `clock_ns`, in nanoseconds since 1970.
    pub fn at(clock_ns: i128, by: u64) -> Raise {
        Raise { clock_us: u64::try_from(clock_ns / 1000).unwrap_or(0), by }
    }

    /// What `number` is raised to.
    pub fn of(self, number: u64) -> u64 {
        if PLAUSIBLE_US.contains(&self.clock_us) && self.clock_us > number.saturating_add(self.by) {
            return self.clock_us;
        }
        let blind = self.by.max(BLIND_RAISE).saturating_add(self.clock_us % BLIND_PERIOD_US);
        number.saturating_add(blind).min(Raise::LIMIT).max(number)
    }

    /// Whether a client can have `revision` only from another recovery than the one that has led to `current`. That
    /// happens if one of them had a wrong clock, or has kept its revision.
    pub fn is_foreign(revision: i64, current: i64) -> bool {
        PLAUSIBLE_US.contains(&revision.cast_unsigned()) && revision - current > DISTANT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_US: u64 = 1_800_000_000_000_000;
    const SECOND_US: u64 = 1_000_000;

    #[test]
    fn a_right_clock_decides_whatever_the_data() {
        for (number, by) in [(1, 0), (77, BLIND_RAISE), (NOW_US - 1, 0)] {
            assert_eq!(Raise { clock_us: NOW_US, by }.of(number), NOW_US);
        }
    }

    #[test]
    fn two_recoveries_differ_whatever_the_clock() {
        let clocks = [0, 60 * SECOND_US, NOW_US, NOW_US / 2, PLAUSIBLE_US.end, u64::MAX / 2];
        for (number, by) in [(5, 0), (NOW_US + 9, 0), (2 * NOW_US, 0), (NOW_US - 9, 5000), (5, NOW_US)] {
            for clock_us in clocks {
                let [first, second] =
                    [clock_us, clock_us + SECOND_US].map(|clock_us| Raise { clock_us, by }.of(number));
                assert!(
                    first >= number + by.max(1) && second < 1 << 53,
                    "{number} + {by} at {clock_us}: {first}"
                );
                assert!(first.abs_diff(second) >= SECOND_US, "{number} + {by} at {clock_us}");
            }
        }
    }

    #[test]
    fn nothing_overflows_or_goes_back() {
        let raise = Raise { clock_us: u64::MAX, by: u64::MAX };
        assert_eq!([raise.of(1), raise.of(u64::MAX)], [Raise::LIMIT, u64::MAX]);
        assert_eq!(Raise::at(-5_000, 0).of(1), 1 + BLIND_RAISE);
    }
}

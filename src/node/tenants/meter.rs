//! What a limited user has asked of this member lately.

use std::sync::Arc;
use std::time::Duration;

use crate::runtime::sync::Mutex;
use crate::runtime::{Instant, lock};
use crate::types::{UNLIMITED, UserLimits};

/// A user may be ahead of its rate by this much.
const BURST: Duration = Duration::from_secs(1);
/// The bounds of the pause before a refusal. Without it, a client that retries at once would cost more than one that is
/// served.
const SHORTEST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
const SECOND_NS: u64 = 1_000_000_000;

/// One rate. An amount may be spent before it is known to fit, and is then paid off over time.
#[derive(Clone, Copy)]
struct Rate {
    per_second: u64,
    /// When all that was spent is paid off.
    paid_at: Instant,
    /// A second of the clock, and what was spent in it and in the one before.
    second: u64,
    spent: [u64; 2],
}

impl Rate {
    fn new(per_second: u64) -> Rate {
        Rate { per_second, paid_at: Instant(0), second: 0, spent: [0; 2] }
    }

    fn is_exceeded(&self, now: Instant) -> bool {
        self.paid_at - now >= BURST
    }

    fn spend(&mut self, amount: u64, now: Instant) {
        if self.per_second != UNLIMITED {
            let nanoseconds = (u128::from(amount) * u128::from(SECOND_NS)).div_ceil(self.per_second.into());
            let nanoseconds = u64::try_from(nanoseconds).unwrap_or(u64::MAX);
            self.paid_at = Instant(self.paid_at.max(now).0.saturating_add(nanoseconds));
        }
        self.advance(now);
        self.spent[0] = self.spent[0].saturating_add(amount);
    }

    /// Returns what was spent in the last whole second.
    fn advance(&mut self, now: Instant) -> u64 {
        let second = (now.0 / SECOND_NS).max(self.second);
        match second - std::mem::replace(&mut self.second, second) {
            0 => {}
            1 => self.spent = [0, self.spent[0]],
            _ => self.spent = [0; 2],
        }
        self.spent[1]
    }
}

pub(in crate::node) struct Meter {
    /// Of requests and of bytes.
    rates: Mutex<[Rate; 2]>,
    /// The earliest time of the next refusal.
    next_refusal: Mutex<Instant>,
    /// The size of all [`LargeResponse`]s.
    under_way: Mutex<u64>,
    /// Held while keys are examined for the user, so that each scan is paid for before the next one begins.
    pub(super) scanning: tokio::sync::Mutex<()>,
}

/// A response that is being sent at the user's rate.
pub(in crate::node) struct LargeResponse {
    meter: Arc<Meter>,
    bytes: u64,
}

impl Drop for LargeResponse {
    fn drop(&mut self) {
        *lock(&self.meter.under_way) -= self.bytes;
    }
}

impl Meter {
    pub(super) fn new() -> Meter {
        Meter {
            rates: Mutex::new([Rate::new(UNLIMITED); 2]),
            next_refusal: Mutex::new(Instant(0)),
            under_way: Mutex::new(0),
            scanning: Default::default(),
        }
    }

    /// A new rate cancels the debt under the old one.
    pub(super) fn set(&self, limits: UserLimits) {
        for (rate, per_second) in lock(&self.rates).iter_mut().zip([limits.requests, limits.bytes]) {
            if rate.per_second != per_second {
                *rate = Rate::new(per_second);
            }
        }
    }

    /// Counts a request, unless a rate is exceeded.
    pub(super) fn admit(&self, now: Instant) -> bool {
        let mut rates = lock(&self.rates);
        let is_admitted = !rates.iter().any(|rate| rate.is_exceeded(now));
        rates[0].spend(is_admitted.into(), now);
        is_admitted
    }

    /// Counts bytes, unless their rate is exceeded.
    pub(super) fn admit_bytes(&self, bytes: u64, now: Instant) -> bool {
        let rate = &mut lock(&self.rates)[1];
        let is_admitted = !rate.is_exceeded(now);
        rate.spend(if is_admitted { bytes } else { 0 }, now);
        is_admitted
    }

    /// Counts bytes in any case. Returns the time until more may follow.
    pub fn spend_bytes(&self, bytes: u64, now: Instant) -> Duration {
        let rate = &mut lock(&self.rates)[1];
        rate.spend(bytes, now);
        (rate.paid_at - now).saturating_sub(BURST)
    }

    /// Admits the first response of any size, and more while all fit into a burst. They share the rate, so that too many
    /// would all miss their deadlines.
    pub(super) fn begin_response(self: &Arc<Self>, bytes: u64) -> Option<LargeResponse> {
        let burst_bytes = lock(&self.rates)[1].per_second;
        let mut under_way = lock(&self.under_way);
        (*under_way == 0 || *under_way + bytes <= burst_bytes).then(|| {
            *under_way += bytes;
            LargeResponse { meter: self.clone(), bytes }
        })
    }

    /// The time until a request may be refused. Refusals leave one by one, at the pace at which requests were lately
    /// admitted. That slows a flood down, and keeps its retries from coming in waves.
    pub(super) fn pause_before_refusal(&self, now: Instant) -> Duration {
        let admitted = {
            let requests = &mut lock(&self.rates)[0];
            requests.advance(now).max(requests.spent[0])
        };
        let mut next = lock(&self.next_refusal);
        let pause = (*next - now).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        *next = now + pause + Duration::from_nanos(SECOND_NS / admitted.max(1)).min(SHORTEST_PAUSE);
        pause
    }

    pub(super) fn limits_bytes(&self) -> bool {
        lock(&self.rates)[1].per_second != UNLIMITED
    }

    /// The requests and the bytes of the last whole second.
    pub(super) fn recent(&self, now: Instant) -> [u64; 2] {
        lock(&self.rates).each_mut().map(|rate| rate.advance(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Instant {
        Instant(milliseconds * 1_000_000)
    }

    #[test]
    fn a_flood_gets_one_burst_and_then_the_rate() {
        let meter = Meter::new();
        meter.set(UserLimits { requests: 100, ..UserLimits::NONE });
        assert_eq!((0..500).filter(|_| meter.admit(at(5000))).count(), 100);
        assert_eq!((5001..=8000).filter(|ms| meter.admit(at(*ms))).count(), 300);
        assert_eq!([8000, 10_000].map(|ms| meter.recent(at(ms))), [[100, 0], [0, 0]]);
    }

    #[test]
    fn refusals_leave_at_the_pace_of_admitted_requests() {
        let meter = Meter::new();
        let pause = |ms| meter.pause_before_refusal(at(ms)).as_millis();
        assert_eq!([0, 200, 400, 400].map(pause), [200, 200, 200, 400]);
        assert!((0..50).all(|_| meter.admit(at(5000))));
        assert_eq!([5000, 5000, 5010].map(pause), [200, 220, 230]);
        assert_eq!((0..1000).map(|_| pause(5010)).max(), Some(3000));
        assert_eq!(pause(8000), 200);
    }

    #[test]
    fn large_responses_share_one_burst() {
        let meter = Arc::new(Meter::new());
        meter.set(UserLimits { bytes: 1000, ..UserLimits::NONE });
        let admitted =
            |sizes: [u64; 3]| sizes.map(|bytes| meter.begin_response(bytes)).map(|it| it.is_some());
        assert_eq!(admitted([5000, 1, 1]), [true, false, false]);
        assert_eq!(admitted([600, 401, 400]), [true, false, true]);
    }

    #[test]
    fn a_large_response_is_paid_off_before_the_next_request() {
        let (meter, limits) = (Meter::new(), UserLimits { bytes: 1000, ..UserLimits::NONE });
        meter.set(limits);
        assert_eq!(meter.spend_bytes(5000, at(0)), Duration::from_secs(4));
        meter.set(limits);
        assert_eq!([4000, 4001].map(|ms| meter.admit(at(ms))), [false, true]);
        assert_eq!([u64::MAX, 1].map(|bytes| meter.admit_bytes(bytes, at(4001))), [true, false]);
        meter.set(UserLimits { bytes: 2000, ..limits });
        assert!(meter.admit(at(4001)));
    }
}

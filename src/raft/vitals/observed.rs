//! What this member has observed of another one.

use std::collections::VecDeque;
use std::time::Duration;

use crate::runtime::Instant;
use crate::store::codec::vitals::{RoundTrip, Vitals};

const SAMPLES: usize = 5;
/// The uptime that a member needs after one, two, and more restarts in a row. The last also ends the row.
const UPTIMES: [Duration; 3] = [Duration::from_secs(20), Duration::from_secs(120), Duration::from_secs(600)];

pub fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

/// The last few measurements of a delay.
#[derive(Clone, Default)]
pub struct Delays(VecDeque<Duration>);

impl Delays {
    pub fn add(&mut self, delay: Duration) {
        self.0.truncate(SAMPLES - 1);
        self.0.push_front(delay);
    }

    /// The second longest. It shows a member that stalls half of the time, and ignores a single hiccup.
    pub fn usual(&self) -> Duration {
        let mut sorted = Vec::from(self.0.clone());
        sorted.sort_unstable();
        sorted.get(sorted.len().saturating_sub(2)).copied().unwrap_or_default()
    }
}

#[derive(Default)]
pub struct Observed {
    /// `None` until it has reported them.
    pub vitals: Option<Vitals>,
    /// Empty while it is unreachable.
    pub round_trips: Delays,
    /// When the question was sent that it has yet to answer.
    pub asked: Option<Instant>,
    incarnation: u64,
    /// The number of its restarts in a row, and the time of the last.
    restarts: Option<(usize, Instant)>,
}

impl Observed {
    /// `None` while it is unreachable. A question that has waited for `patience` is more than a hiccup.
    pub fn round_trip(&self, now: Instant, patience: Duration) -> Option<RoundTrip> {
        let waited = self.asked.map(|asked| now - asked).filter(|waited| *waited >= patience);
        let (least, usual) = (self.round_trips.0.iter().min()?, self.round_trips.usual());
        Some(RoundTrip { least_us: micros(*least), usual_us: micros(usual.max(waited.unwrap_or_default())) })
    }

    pub fn note_incarnation(&mut self, incarnation: u64, now: Instant) {
        let known = std::mem::replace(&mut self.incarnation, incarnation);
        if known != 0 && incarnation > known {
            let earlier =
                self.restarts.filter(|(_, last)| now - *last < UPTIMES[2]).map_or(0, |(count, _)| count);
            let count = (incarnation - known).saturating_add(earlier as u64).min(UPTIMES.len() as u64);
            self.restarts = Some((count as usize, now));
        }
    }

    /// False while it may be in a crash loop.
    pub fn is_steady(&self, now: Instant) -> bool {
        self.restarts.is_none_or(|(count, last)| now - last >= UPTIMES[count - 1])
    }
}

//! Warnings about work that takes longer than expected, at most a few a second.

use std::time::Duration;

use super::sync::Mutex;
use super::{Instant, lock};

/// Maximum number of warnings in a second.
const MAX_WARNINGS: u32 = 5;

/// Warns about slow work of one kind.
#[derive(Debug)]
pub struct SlowLog {
    message: &'static str,
    expected: Duration,
    recent: Mutex<Recent>,
}

/// The warnings of the last second.
#[derive(Debug, Default)]
struct Recent {
    since: Instant,
    warnings: u32,
    /// Number of warnings that were left out since the last one.
    left_out: u64,
}

impl SlowLog {
    /// Warns with `message` about work that takes longer than `expected`.
    pub fn new(message: &'static str, expected: Duration) -> Self {
        SlowLog { message, expected, recent: Mutex::default() }
    }

    /// Warns if `work`, which began at `begin`, was slow. `stages` are the names and ends of its parts. Returns whether
    /// it was slow.
    pub fn check(&self, work: &'static str, begin: Instant, stages: &[(&'static str, Instant)]) -> bool {
        let end = stages.last().map_or(begin, |(_, end)| *end);
        let is_slow = end - begin > self.expected;
        if is_slow {
            self.warn(work, begin, end, stages);
        }
        is_slow
    }

    #[cold]
    fn warn(&self, work: &'static str, begin: Instant, end: Instant, stages: &[(&'static str, Instant)]) {
        let Some(left_out) = lock(&self.recent).admit(end) else { return };
        let (stages, took) = (describe_stages(begin, stages), format!("{:.1?}", end - begin));
        tracing::warn!(work, took, expected = ?self.expected, stages, left_out, "{}", self.message);
    }
}

/// The name and duration of each stage, given their ends.
pub(crate) fn describe_stages<'a>(
    mut from: Instant,
    stages: impl IntoIterator<Item = &'a (&'static str, Instant)>,
) -> String {
    let stages = stages
        .into_iter()
        .map(|(name, end)| format!("{name} {:.1?}", *end - std::mem::replace(&mut from, *end)));
    stages.collect::<Vec<_>>().join(", ")
}

impl Recent {
    /// Counts a warning. Returns the number of those that were left out before it, or `None` if it is left out too.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        if now - self.since >= Duration::from_secs(1) {
            (self.since, self.warnings) = (now, 0);
        }
        if self.warnings >= MAX_WARNINGS {
            self.left_out += 1;
            return None;
        }
        self.warnings += 1;
        Some(std::mem::take(&mut self.left_out))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_bounded_and_counted() {
        let mut recent = Recent::default();
        let mut admit = |milliseconds: u64| recent.admit(Instant(milliseconds * 1_000_000));
        let admitted = (0..20).filter_map(|at| admit(5000 + at)).count();
        assert_eq!(admitted, MAX_WARNINGS as usize);
        assert_eq!((admit(5999), admit(6000), admit(6001)), (None, Some(16), Some(0)));
    }
}

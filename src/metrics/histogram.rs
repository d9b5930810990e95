//! A distribution of values in buckets.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::Counter;

/// Counts values by their upper bounds.
#[derive(Debug)]
pub struct Histogram {
    /// The upper bounds of the buckets, ascending. Values above the last one count only for the total.
    bounds: Box<[f64]>,
    /// One for each bound, and the last for larger values.
    counts: Box<[Counter]>,
    /// Invariant: the bits of the `f64` that is the sum of all values.
    sum: AtomicU64,
}

impl Histogram {
    /// An empty histogram with buckets up to each of `bounds`, which ascend.
    pub fn new(bounds: &[f64]) -> Self {
        debug_assert!(bounds.is_sorted());
        let counts = (0..=bounds.len()).map(|_| Counter::default()).collect();
        Histogram { bounds: bounds.into(), counts, sum: AtomicU64::new(0) }
    }

    /// An empty histogram with `count` buckets. The first is up to `first`, each next one up to twice the last.
    pub fn doubling(first: f64, count: usize) -> Self {
        let bounds: Vec<f64> =
            std::iter::successors(Some(first), |bound| Some(2.0 * bound)).take(count).collect();
        Histogram::new(&bounds)
    }

    /// The buckets of most of etcd's histograms of seconds: from 1 ms to 8 s.
    pub fn milliseconds() -> Self {
        Histogram::doubling(0.001, 14)
    }

    /// Counts a time in seconds.
    pub fn observe_time(&self, time: Duration) {
        self.observe(time.as_secs_f64());
    }

    /// Counts `value`.
    pub fn observe(&self, value: f64) {
        let bucket = self.bounds.iter().position(|bound| value <= *bound).unwrap_or(self.bounds.len());
        self.counts[bucket].increment();
        let add = |sum| Some((f64::from_bits(sum) + value).to_bits());
        // Cannot fail, because `add` always returns a value.
        let _ = self.sum.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// Whether no value was counted.
    pub fn is_empty(&self) -> bool {
        self.counts.iter().all(|count| count.get() == 0)
    }

    /// The upper bound of each bucket with the number of values up to it. The last bound is infinite.
    pub(super) fn cumulative(&self) -> Vec<(f64, u64)> {
        let bounds = self.bounds.iter().copied().chain([f64::INFINITY]);
        let totals = self.counts.iter().scan(0, |total, count| {
            *total += count.get();
            Some(*total)
        });
        bounds.zip(totals).collect()
    }

    pub(super) fn sum(&self) -> f64 {
        f64::from_bits(self.sum.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_count_for_the_buckets_above_them() {
        let histogram = Histogram::doubling(0.5, 3);
        for value in [0.0, 0.5, 0.6, 2.0, 2.1, 100.0] {
            histogram.observe(value);
        }
        let expected = [(0.5, 2), (1.0, 3), (2.0, 4), (f64::INFINITY, 6)];
        assert_eq!(histogram.cumulative(), expected);
        assert_eq!(histogram.sum(), 105.2);
        histogram.observe_time(Duration::from_millis(800));
        assert_eq!(histogram.sum(), 106.0);
    }
}

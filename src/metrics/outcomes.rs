//! The times of several kinds of work, by whether it has succeeded.

use std::time::Duration;

use super::{Family, Histogram};

/// Two histograms for each kind. Only those with a value appear on the page.
#[derive(Debug)]
pub struct OutcomeTimes {
    kinds: &'static [&'static str],
    /// By kind: the failures, and the successes.
    times: Box<[[Histogram; 2]]>,
}

impl OutcomeTimes {
    /// `kinds` are the values of the label that tells them apart.
    pub fn new(kinds: &'static [&'static str], empty: fn() -> Histogram) -> Self {
        OutcomeTimes { kinds, times: kinds.iter().map(|_| [empty(), empty()]).collect() }
    }

    /// Counts work of the kind at this index.
    pub fn observe(&self, kind: usize, is_success: bool, time: Duration) {
        self.times[kind][usize::from(is_success)].observe_time(time);
    }

    /// Adds the histograms with the labels `kind_label`, `success` and `others`.
    pub fn add_to(&self, family: &mut Family, kind_label: &str, others: &[(&str, &str)]) {
        for (kind, outcomes) in self.kinds.iter().zip(&self.times) {
            for (success, times) in ["false", "true"].into_iter().zip(outcomes) {
                if !times.is_empty() {
                    family.distribution(
                        &[&[(kind_label, *kind), ("success", success)], others].concat(),
                        times,
                    );
                }
            }
        }
    }
}

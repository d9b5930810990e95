//! Counts of rare events, by the values of their labels.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

/// Counts of events with `N` labels. Their values must come from small sets, because each combination is kept.
#[derive(Debug, Default)]
pub struct Events<const N: usize>(Mutex<BTreeMap<[&'static str; N], u64>>);

impl<const N: usize> Events<N> {
    /// Counts one event.
    pub fn count(&self, labels: [&'static str; N]) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(labels).or_default() += 1;
    }

    /// Replaces the number for `labels`.
    pub fn set(&self, labels: [&'static str; N], number: u64) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(labels, number);
    }

    /// All numbers, by labels.
    pub(super) fn all(&self) -> BTreeMap<[&'static str; N], u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

//! Counts of the `sometimes!` marks that this process has hit.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

static HITS: Mutex<BTreeMap<&'static str, u64>> = Mutex::new(BTreeMap::new());
static LISTENER: OnceLock<fn(&'static str)> = OnceLock::new();

/// Sets the function that learns of each hit as it happens.
pub fn set_listener(listener: fn(&'static str)) {
    LISTENER.get_or_init(|| listener);
}

/// Counts a hit of `mark`.
pub fn hit(mark: &'static str) {
    *HITS.lock().unwrap_or_else(PoisonError::into_inner).entry(mark).or_default() += 1;
    if let Some(listener) = LISTENER.get() {
        listener(mark);
    }
}

/// All marks that were hit, with their counts.
pub fn hits() -> BTreeMap<&'static str, u64> {
    HITS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

//! The simulated duration of blocking work.
//!
//! Blocking work runs at once, inside one poll. Its disk operations cannot wait, so they add their
//! delay here, and the task that ran the work sleeps for the sum.

use std::cell::Cell;

thread_local! {
    /// Delay of the blocking work that runs now; `None` if none runs.
    static DELAY_NS: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Runs blocking work. Returns its result and its simulated duration in nanoseconds.
pub(super) fn measure<T>(work: impl FnOnce() -> T) -> (T, u64) {
    DELAY_NS.set(Some(0));
    let result = super::cost::aside(work);
    (result, DELAY_NS.take().unwrap_or(0))
}

/// Adds the delay of a synchronous disk operation to the blocking work around it, if there is any.
pub(super) fn add_delay(ns: u64) {
    if let Some(delay) = DELAY_NS.get() {
        DELAY_NS.set(Some(delay + ns));
    }
}

/// The simulated duration so far of the blocking work that runs now; 0 if none runs.
pub(super) fn elapsed_ns() -> u64 {
    DELAY_NS.get().unwrap_or(0)
}

/// Whether blocking work runs now.
pub(super) fn is_running() -> bool {
    DELAY_NS.get().is_some()
}

//! The removal of compacted records from memory.

use std::time::Duration;

/// The pace at which compacted records are removed.
#[derive(Clone, Copy, Debug)]
pub struct RemovalPace {
    /// Records examined in one step.
    pub batch: usize,
    /// Pause between two steps, which leaves time for requests.
    pub pause: Duration,
}

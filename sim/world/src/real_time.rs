//! Real time, for commands with a time limit. A simulated run never reads it.

use std::time::{Duration, Instant};

/// The end of a real-time limit.
#[derive(Clone, Copy, Debug)]
pub struct RealDeadline(Instant);

impl RealDeadline {
    /// A deadline this far in the future.
    pub fn after(limit: Duration) -> Self {
        #[expect(clippy::disallowed_methods, reason = "a limit for commands, outside of any run")]
        RealDeadline(Instant::now() + limit)
    }

    pub fn has_passed(self) -> bool {
        RealDeadline::after(Duration::ZERO).0 >= self.0
    }
}

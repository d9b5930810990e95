//! When to remove the placeholders that files have left (`store/placeholders`). A copy of the directory that is under way
//! then can fail, so they all go together, and rarely.

use std::time::Duration;

use super::protocol::Job;
use crate::runtime::Instant;

/// The number at which they go. Each save lists the folder, and a start after a crash removes them one by one.
pub const MAX_PLACEHOLDERS: usize = 1000;
/// The age of the oldest at which they go.
pub const PLACEHOLDER_LIFE: Duration = Duration::from_secs(if cfg!(mutants) { 5 } else { 24 * 3600 });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tidying {
    Needless,
    Waiting { since: Instant },
    Due,
    Running,
}

impl Tidying {
    /// They are counted after every job, and a sweep runs every few seconds, so their age needs no timer.
    pub fn counted(&mut self, now: Instant, count: usize) {
        let since = match *self {
            Tidying::Needless if count > 0 => now,
            Tidying::Waiting { since } => since,
            _ => return,
        };
        let is_due = count >= MAX_PLACEHOLDERS || now - since >= PLACEHOLDER_LIFE;
        *self = if is_due { Tidying::Due } else { Tidying::Waiting { since } };
    }

    /// The job, if it is due.
    pub fn start(&mut self) -> Option<Job> {
        (*self == Tidying::Due).then(|| {
            *self = Tidying::Running;
            Job::Tidy
        })
    }

    pub fn ended(&mut self) {
        assert_eq!(*self, Tidying::Running, "no placeholders are being removed");
        *self = Tidying::Needless;
    }
}

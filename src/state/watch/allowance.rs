//! How much work on watches may be done before other tasks run. A *step* takes about as long as reading one record, or
//! queuing one event for one watcher.

/// The steps of one turn of background work.
pub(crate) const TURN_STEPS: usize = 32 * 1024;
/// Moving a watcher into or out of the index.
pub(crate) const WATCHER_STEPS: usize = 8;
/// Comparing or copying so many bytes is one step.
const BYTES_PER_STEP: usize = 256;

/// The steps of handling a key or an event of this size.
pub(crate) fn steps_for(bytes: usize) -> usize {
    1 + bytes / BYTES_PER_STEP
}

/// The steps that are left of a turn.
#[derive(Debug)]
pub(crate) struct Steps(pub usize);

impl Steps {
    pub fn of_turn() -> Self {
        Steps(knob!(TURN_STEPS, 20))
    }

    /// Whether any were left. So work that exceeds a whole turn still gets done.
    pub fn spend(&mut self, steps: usize) -> bool {
        let left = self.0;
        self.0 = left.saturating_sub(steps);
        left > 0
    }
}

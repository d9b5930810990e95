//! How much work on watches may be done before other tasks run. A *step* takes about as long as reading one record, or
//! queuing one event for one watcher.

use std::future::poll_fn;
use std::task::{Context, Poll};

/// The steps of one turn of background work.
pub(super) const TURN_STEPS: usize = 32 * 1024;
/// Moving a watcher into or out of the index.
pub(super) const WATCHER_STEPS: usize = 8;
/// Comparing or copying so many bytes is one step.
const BYTES_PER_STEP: usize = 256;

/// The steps of handling a key or an event of this size.
pub(super) fn steps_for(bytes: usize) -> usize {
    1 + bytes / BYTES_PER_STEP
}

/// The steps that are left of a turn.
#[derive(Debug)]
pub(super) struct Steps(pub usize);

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

/// The turns of a task.
#[derive(Debug)]
pub(crate) struct Allowance {
    steps: Steps,
    /// The steps of a whole turn.
    turn: usize,
    /// Wakes the task when its next turn has come.
    pause: fn(&mut Context<'_>),
}

impl Allowance {
    pub fn new(pause: fn(&mut Context<'_>)) -> Self {
        Allowance::with_steps(Steps::of_turn().0, pause)
    }

    pub(super) fn with_steps(turn: usize, pause: fn(&mut Context<'_>)) -> Self {
        Allowance { steps: Steps(turn), turn, pause }
    }

    /// Counts work, and waits for the next turn if this one is over.
    pub async fn spend(&mut self, steps: usize) {
        self.steps.spend(steps);
        if self.steps.0 == 0 {
            self.next_turn().await;
        }
    }

    /// Waits for the next turn unless most of this one is left.
    pub async fn renew(&mut self) {
        if self.steps.0 < self.turn / 4 * 3 {
            self.next_turn().await;
        }
    }

    async fn next_turn(&mut self) {
        let mut has_paused = false;
        poll_fn(|cx| {
            if std::mem::replace(&mut has_paused, true) {
                return Poll::Ready(());
            }
            (self.pause)(cx);
            Poll::Pending
        })
        .await;
        self.steps = Steps(self.turn);
    }
}

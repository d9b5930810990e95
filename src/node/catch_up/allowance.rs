//! The turns of the catch-up's task.

use std::future::poll_fn;
use std::task::{Context, Poll};

use crate::state::watch::Steps;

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

    pub fn with_steps(turn: usize, pause: fn(&mut Context<'_>)) -> Self {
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

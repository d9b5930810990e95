//! When to rewrite tables. `checkpoint/rewrite` chooses among them, because it knows their garbage.
//!
//! Rewrites come in *rounds*. A round copies one table after another and has each committed by a save, until none is
//! worth it or the disk is full, and ends with a sweep. A defragmentation is a round that leaves no garbage.

use std::time::Duration;

use super::protocol::{Action, Caller, Job, Rewritten};
use crate::runtime::Instant;

/// Time between two rounds. Each looks for files that readers no longer hold.
const INTERVAL: Duration = Duration::from_secs(5);
/// Time until a table that could not be rewritten is tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    Idle {
        until: Instant,
    },
    Listing,
    /// Before or after a rewrite. Only within a step of the schedule.
    Continuing,
    Copying,
    Saving,
    /// Only within a step, too.
    Ending {
        had_space: bool,
    },
    Sweeping {
        had_space: bool,
    },
}

#[derive(Debug)]
pub(super) struct Rewrites {
    round: Round,
    /// Whether the next round should begin as soon as it can.
    pub is_due: bool,
    /// If this round is a defragmentation: the bound on its tables' numbers, and those who wait for it.
    all_below: Option<u64>,
    callers: Vec<Caller>,
    /// Those who wait for a defragmentation that has not begun.
    next_callers: Vec<Caller>,
    /// The tables whose rewrites have failed, and when.
    skipped: Vec<(u64, Instant)>,
}

impl Default for Rewrites {
    fn default() -> Self {
        let (callers, next_callers, skipped) = Default::default();
        let round = Round::Idle { until: Instant::default() };
        Rewrites { round, is_due: true, all_below: None, callers, next_callers, skipped }
    }
}

impl Rewrites {
    pub fn add_caller(&mut self, caller: Caller) {
        self.next_callers.push(caller);
    }

    pub fn remove_caller(&mut self, caller: Caller) {
        self.callers.retain(|other| *other != caller);
        self.next_callers.retain(|other| *other != caller);
    }

    pub fn take_callers(&mut self) -> impl Iterator<Item = Caller> {
        self.callers.drain(..).chain(self.next_callers.drain(..))
    }

    /// The next job, if one is due.
    pub fn start(&mut self, now: Instant) -> Option<Job> {
        let job;
        (self.round, job) = match self.round {
            Round::Idle { .. } if !self.next_callers.is_empty() => {
                self.skipped.clear();
                (self.is_due, self.callers) = (false, std::mem::take(&mut self.next_callers));
                (Round::Listing, Job::ListTables)
            }
            Round::Idle { until } if self.is_due || until <= now => {
                self.skipped.retain(|(_, since)| now - *since < RETRY_INTERVAL);
                (self.is_due, self.all_below) = (false, None);
                (Round::Copying, self.rewrite())
            }
            Round::Continuing if self.is_wanted() => (Round::Copying, self.rewrite()),
            Round::Continuing => (Round::Sweeping { had_space: true }, Job::Sweep),
            Round::Ending { had_space } => (Round::Sweeping { had_space }, Job::Sweep),
            _ => return None,
        };
        Some(job)
    }

    /// A usual round gives way to a defragmentation, and one that was cancelled needs no more work.
    fn is_wanted(&self) -> bool {
        if self.all_below.is_some() { !self.callers.is_empty() } else { self.next_callers.is_empty() }
    }

    fn rewrite(&self) -> Job {
        let skipped = self.skipped.iter().map(|(number, _)| *number).collect();
        Job::Rewrite { all_below: self.all_below, skipped }
    }

    pub fn listed(&mut self, below: u64) {
        assert_eq!(self.round, Round::Listing, "no tables are being listed");
        (self.round, self.all_below) = (Round::Continuing, Some(below));
    }

    pub fn ended(&mut self, now: Instant, outcome: Rewritten) {
        assert_eq!(self.round, Round::Copying, "no rewrite is running");
        if let Rewritten::Unreadable(tables) | Rewritten::Refused(tables) = &outcome {
            self.skipped.extend(tables.iter().map(|number| (*number, now)));
        }
        self.round = match outcome {
            Rewritten::Nothing => Round::Ending { had_space: true },
            Rewritten::Copied => Round::Saving,
            Rewritten::TookReserve | Rewritten::Unreadable(_) => Round::Continuing,
            Rewritten::Refused(_) => Round::Ending { had_space: false },
        };
    }

    pub fn saved(&mut self, is_saved: bool) {
        assert_eq!(self.round, Round::Saving, "no rewrite waits for a save");
        self.round = if is_saved { Round::Continuing } else { Round::Ending { had_space: false } };
    }

    pub fn swept(&mut self, now: Instant, out: &mut Vec<Action>) {
        let Round::Sweeping { had_space } = self.round else { panic!("no sweep is running") };
        out.extend(self.callers.drain(..).map(|caller| Action::answer(caller, had_space)));
        self.round = Round::Idle { until: now + INTERVAL };
    }

    pub fn awaits_save(&self) -> bool {
        self.round == Round::Saving
    }

    pub fn next_timer(&self) -> Option<Instant> {
        if let Round::Idle { until } = self.round { Some(until) } else { None }
    }
}

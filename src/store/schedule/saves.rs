//! When to save, and how much may stay unsaved.
//!
//! A save is due after `--snapshot-count` entries, after 30 s, or at a limit on payload bytes, which drops to an eighth
//! while memory is tight. Apply goes on beside a save until it has reached that limit again, so twice as much can be
//! unsaved. It goes further while saves are slow, and does not wait at all while the disk is full.

use std::time::Duration;

use super::protocol::{Action, Batch, Caller, Job, Urgency};
use crate::runtime::Instant;
use crate::types::LogPosition;

/// Maximum time between checkpoints while the state changes.
const INTERVAL: Duration = Duration::from_secs(30);
/// Time between attempts while the disk is full.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);
/// While memory is tight, a checkpoint is due at this part of the usual bytes.
const TIGHT_PART: u64 = 8;
/// A checkpoint takes several fsyncs. If entries have waited this long for one, more may stay unsaved until checkpoints
/// are fast again.
pub(in crate::store) const LONG_WAIT: Duration = Duration::from_secs(1);
/// Less unsaved payload is not worth a checkpoint to a write that waits for memory.
const WORTHWHILE_BYTES: u64 = 512 << 10;

/// Bounds on the entries applied between two checkpoints.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointLimits {
    /// Number of entries.
    pub entries: u64,
    /// Payload bytes.
    pub bytes: u64,
    /// Payload bytes while saves are slow.
    pub slow_disk_bytes: u64,
}

impl CheckpointLimits {
    /// The payload bytes at which a save is due.
    pub(in crate::store) fn due_bytes(&self, is_memory_tight: bool) -> u64 {
        (self.bytes / if is_memory_tight { TIGHT_PART } else { 1 }).max(1)
    }
}

/// How closely apply follows a save.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveLoad {
    /// The save has less than the limit on bytes.
    Light,
    /// It has reached the limit, so entries may soon wait for it.
    Full,
    /// The previous one was also slow or became urgent, so this one has no time for small steps.
    Behind,
}

/// What no save has taken yet.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::store) struct Unsaved {
    pub entries: u64,
    pub bytes: u64,
    /// Whether compacted records were removed.
    pub has_removed: bool,
}

/// Someone who needs a save that has not begun yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiter {
    Caller(Caller),
    Rewrite,
}

#[derive(Debug)]
enum Save {
    Idle {
        until: Instant,
    },
    /// The job has yet to take its view.
    Starting,
    Running {
        upto: Option<LogPosition>,
        taken: Unsaved,
        load: SaveLoad,
        waiters: Vec<Waiter>,
    },
    Refused {
        retry_at: Instant,
    },
}

impl Save {
    fn idle(now: Instant) -> Save {
        Save::Idle { until: now + if buggify!("early checkpoint") { INTERVAL / 50 } else { INTERVAL } }
    }
}

#[derive(Debug)]
pub(in crate::store) struct Saves {
    save: Save,
    /// The last position in a durable checkpoint.
    durable: Option<LogPosition>,
    pub unsaved: Unsaved,
    /// Why the next save should not wait for a limit, and who waits for it.
    wanted: Option<Urgency>,
    waiters: Vec<Waiter>,
    pub limits: CheckpointLimits,
    pub(super) is_memory_tight: bool,
    /// The payload that may stay unsaved because saves are slow, or 0.
    slow_disk_bytes: u64,
    /// Whether the last save that ended was refused, as by a full disk.
    pub is_failing: bool,
    /// Whether entries will soon have to wait for the running save, which then syncs less often.
    pub is_urgent: bool,
    /// Whether the last save was slow or became urgent.
    is_behind: bool,
}

impl Saves {
    pub(super) fn new(now: Instant, limits: CheckpointLimits, durable: Option<LogPosition>) -> Self {
        Saves {
            save: Save::idle(now),
            durable,
            unsaved: Unsaved::default(),
            wanted: None,
            waiters: Vec::new(),
            limits,
            is_memory_tight: false,
            slow_disk_bytes: 0,
            is_failing: false,
            is_urgent: false,
            is_behind: true,
        }
    }

    fn due_bytes(&self) -> u64 {
        self.limits.due_bytes(self.is_memory_tight)
    }

    /// Entries go on while the disk is full, because they may free space.
    pub(super) fn has_room(&self, more_bytes: u64) -> bool {
        let allowed = if self.is_memory_tight { 0 } else { self.slow_disk_bytes };
        self.unsaved.bytes + more_bytes < self.due_bytes().max(allowed) || self.is_failing
    }

    pub(super) fn allow_more(&mut self, spare_bytes: u64) {
        self.slow_disk_bytes = spare_bytes.min(self.limits.slow_disk_bytes);
    }

    pub(super) fn add(&mut self, batch: &Batch) {
        self.is_memory_tight = batch.is_memory_tight;
        self.unsaved.entries += batch.entries;
        self.unsaved.bytes += batch.bytes;
        self.is_urgent |= self.unsaved.bytes >= self.due_bytes() / 2;
    }

    pub(super) fn want(&mut self, urgency: Urgency) {
        if urgency > Urgency::IfItFreesMemory || self.unsaved.bytes >= WORTHWHILE_BYTES {
            self.wanted = self.wanted.max(Some(urgency));
        }
    }

    pub(super) fn add_waiter(&mut self, waiter: Waiter) {
        self.waiters.push(waiter);
        self.want(Urgency::Now);
    }

    /// The job, if a save is due.
    pub(super) fn start(&mut self, now: Instant) -> Option<Job> {
        let Unsaved { entries, bytes, has_removed } = self.unsaved;
        let is_due = match self.save {
            Save::Starting | Save::Running { .. } => false,
            Save::Refused { retry_at } => retry_at <= now || self.wanted == Some(Urgency::Now),
            Save::Idle { until } => {
                if until <= now {
                    self.save = Save::idle(now);
                }
                let is_full = entries >= self.limits.entries || bytes >= self.due_bytes();
                is_full || self.wanted.is_some() || until <= now && (entries > 0 || has_removed)
            }
        };
        is_due.then(|| {
            self.save = Save::Starting;
            Job::Save
        })
    }

    pub(super) fn begin(&mut self, applied: Option<LogPosition>) {
        assert!(matches!(self.save, Save::Starting), "a save begins once");
        let (taken, waiters) = (std::mem::take(&mut self.unsaved), std::mem::take(&mut self.waiters));
        let load = match taken.bytes >= self.due_bytes() {
            false => SaveLoad::Light,
            true if self.is_behind => SaveLoad::Behind,
            true => SaveLoad::Full,
        };
        self.save = Save::Running { upto: applied, taken, load, waiters };
        (self.wanted, self.is_urgent) = (None, false);
    }

    /// Returns those who have waited for this save.
    pub(super) fn end(
        &mut self,
        now: Instant,
        is_saved: bool,
        took: Duration,
        out: &mut Vec<Action>,
    ) -> Vec<Waiter> {
        let next = if is_saved { Save::idle(now) } else { Save::Refused { retry_at: now + FULL_DISK_PAUSE } };
        let Save::Running { upto, taken, waiters, .. } = std::mem::replace(&mut self.save, next) else {
            panic!("no save is running")
        };
        (self.is_failing, self.is_behind) = (!is_saved, took >= LONG_WAIT || self.is_urgent);
        if took < LONG_WAIT {
            self.slow_disk_bytes = 0;
        }
        if is_saved {
            upto.into_iter().for_each(|position| self.set_durable(position, out));
        } else {
            self.unsaved.entries += taken.entries;
            self.unsaved.bytes += taken.bytes;
            self.unsaved.has_removed |= taken.has_removed;
        }
        waiters
    }

    /// A snapshot has replaced the state and the checkpoint.
    pub(super) fn replaced(&mut self, position: LogPosition, out: &mut Vec<Action>) {
        self.unsaved = Unsaved::default();
        self.set_durable(position, out);
    }

    fn set_durable(&mut self, position: LogPosition, out: &mut Vec<Action>) {
        let before = self.durable.replace(position).map(|at| at.index);
        assert!(before <= Some(position.index), "the checkpoint never goes back");
        if before < Some(position.index) {
            out.push(Action::Durable(position));
        }
    }

    pub(super) fn take_callers(&mut self) -> impl Iterator<Item = Caller> {
        if let Save::Running { waiters, .. } = &mut self.save {
            self.waiters.append(waiters);
        }
        self.waiters.drain(..).filter_map(|waiter| match waiter {
            Waiter::Caller(caller) => Some(caller),
            Waiter::Rewrite => None,
        })
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        match self.save {
            Save::Idle { until: at } | Save::Refused { retry_at: at } => Some(at),
            Save::Starting | Save::Running { .. } => None,
        }
    }

    pub(super) fn is_under_way(&self) -> bool {
        matches!(self.save, Save::Starting | Save::Running { .. })
    }

    pub(super) fn load(&self) -> Option<SaveLoad> {
        if let Save::Running { load, .. } = self.save { Some(load) } else { None }
    }

    pub(super) fn has(&self, waiter: Waiter) -> bool {
        self.waiters.contains(&waiter)
            || matches!(&self.save, Save::Running { waiters, .. } if waiters.contains(&waiter))
    }

    pub(super) fn assert_accounts_for(&self, applied: Option<LogPosition>) {
        let count = |last: Option<LogPosition>| last.map_or(0, |at| at.index + 1);
        let saving = if let Save::Running { taken, .. } = &self.save { taken.entries } else { 0 };
        assert_eq!(
            count(applied),
            count(self.durable) + saving + self.unsaved.entries,
            "each applied entry is durable, being saved or unsaved"
        );
    }
}

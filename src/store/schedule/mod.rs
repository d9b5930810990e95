//! What storage is doing, and what may start next. The schedule is pure: it takes [`Event`]s and the time, and returns
//! [`Action`]s, which `store/driver` carries out.
//!
//! | Work | Starts | Waits for |
//! |---|---|---|
//! | apply | when entries are committed | a save, if too much is unsaved; memory; a value that the disk has lost |
//! | save (`saves`) | at a limit on unsaved work, after 30 s, or on request | a snapshot; the pause after a refusal |
//! | installing a snapshot | when one has arrived | the running save |
//! | rewrite (`rewrites`) | when the tables have changed, every 5 s, or on request | the save that commits the previous one |
//! | removal | after a compaction | an entry that is applied to a copy of the state |
//! | scrub | every ten minutes, or after a corrupt value | nothing |
//! | removal of placeholders (`tidying`) | when there are 1,000, or after a day | nothing |
//!
//! While the log is replayed, saves are the only jobs. After a stop nothing starts, not even an installation: the stop
//! may have cancelled a save, whose changes are gone and whose thread may still be writing.

mod protocol;
mod rewrites;
mod saves;
#[cfg(test)]
mod tests;
mod tidying;

use std::time::Duration;

pub use protocol::{Action, Batch, Caller, Event, Job, Rewritten, Urgency};
use rewrites::Rewrites;
pub(super) use saves::LONG_WAIT;
pub use saves::{CheckpointLimits, SaveLoad};
use saves::{Saves, Waiter};
use tidying::Tidying;
#[cfg(any(test, mutants))]
pub use tidying::{MAX_PLACEHOLDERS, PLACEHOLDER_LIFE};

use crate::runtime::Instant;
use crate::types::limits::USUAL_SCRUB_INTERVAL_MS;
use crate::types::{Error, LogPosition};

/// Readings after which the member counts as lacking memory. Until then responses and buffers may be freed.
pub(super) const MEMORY_PATIENCE: u32 = 5;
/// The leader sends a refused snapshot again within this time.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(10);

/// The work of one member's storage.
#[derive(Debug)]
pub struct Schedule {
    phase: Phase,
    apply: Apply,
    applied: Option<LogPosition>,
    saves: Saves,
    rewrites: Rewrites,
    removal: Removal,
    scrub: Scrub,
    tidying: Tidying,
    /// When a snapshot last found the disk full. `None` after one was installed.
    snapshot_refused: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Replaying,
    Serving,
    Stopped,
}

/// What the one task that applies entries and installs snapshots is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Apply {
    /// It has no work, or nothing holds it up.
    Ready,
    /// Too much is unsaved. A large value stays in memory until it is saved.
    AwaitsSave,
    /// The next entry does not fit into memory.
    AwaitsMemory {
        /// The readings of the memory since the wait began.
        readings: u32,
    },
    /// The next entry needs a value that neither the disk nor another member has supplied so far.
    AwaitsValue,
    /// Another thread applies the next entry to a copy, which will replace the state.
    OnCopy,
    /// A snapshot waits for the end of a save.
    AwaitsTables,
    /// A snapshot is being stored.
    Installing,
}

/// The removal of compacted records from memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Removal {
    Idle,
    Due,
    Running { has_more: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scrub {
    Idle { until: Instant },
    Due,
    Running { is_due_again: bool },
}

impl Scrub {
    fn idle(now: Instant) -> Scrub {
        let interval_ms = scaled!(USUAL_SCRUB_INTERVAL_MS, crate::types::limits::SCRUB_INTERVAL_MS);
        Scrub::Idle { until: now + Duration::from_millis(interval_ms) }
    }
}

impl Schedule {
    /// For a member whose checkpoint ends at `applied`. If it was ever compacted, the removal starts again from the
    /// beginning, because a stop may have interrupted it.
    pub fn new(
        now: Instant,
        limits: CheckpointLimits,
        applied: Option<LogPosition>,
        is_compacted: bool,
    ) -> Self {
        Schedule {
            phase: Phase::Replaying,
            apply: Apply::Ready,
            applied,
            saves: Saves::new(now, limits, applied),
            rewrites: Rewrites::default(),
            removal: if is_compacted { Removal::Due } else { Removal::Idle },
            scrub: Scrub::idle(now),
            tidying: Tidying::Needless,
            snapshot_refused: None,
        }
    }

    /// Takes note of `event`, and adds what must happen now to `out`.
    pub fn step(&mut self, now: Instant, event: Event, out: &mut Vec<Action>) {
        self.note(now, event, out);
        self.resume_apply(out);
        self.start_jobs(now, out);
        self.assert_invariants();
    }

    /// When [`Event::Timer`] is needed next.
    pub fn next_timer(&self) -> Option<Instant> {
        let scrub = if let Scrub::Idle { until } = self.scrub { Some(until) } else { None };
        let save = self.saves.next_timer().filter(|_| self.may_save());
        let others = [self.rewrites.next_timer(), scrub].into_iter().filter(|_| self.phase == Phase::Serving);
        others.chain([save]).flatten().min()
    }

    fn note(&mut self, now: Instant, event: Event, out: &mut Vec<Action>) {
        match event {
            Event::Entries { is_memory_tight } => {
                assert!(
                    matches!(self.apply, Apply::Ready | Apply::AwaitsSave),
                    "apply does one thing at a time"
                );
                self.saves.is_memory_tight = is_memory_tight;
                self.apply = if self.has_room(0) { Apply::Ready } else { Apply::AwaitsSave };
            }
            Event::SaveIsSlow { spare_bytes } => self.saves.allow_more(spare_bytes),
            Event::LacksMemory => self.await_memory(),
            Event::LacksValue => self.change_apply(&[Apply::Ready, Apply::AwaitsValue], Apply::AwaitsValue),
            Event::Supplied => self.end_wait(),
            Event::Copied => self.change_apply(&[Apply::Ready], Apply::OnCopy),
            Event::Applied(batch) => self.applied(batch),
            Event::Removed { has_removed, has_more } => {
                assert!(self.may_remove(), "records are removed only from the state that stays");
                self.saves.unsaved.has_removed |= has_removed;
                self.set_removing(has_more);
            }
            Event::Snapshot => self.change_apply(&[Apply::Ready], Apply::AwaitsTables),
            Event::SnapshotRefused => self.snapshot_refused = Some(now),
            Event::Replaced(position) => self.replaced(position, out),
            Event::Installed => {
                self.change_apply(&[Apply::Installing], Apply::Ready);
                self.rewrites.is_due = true;
            }
            Event::Save(caller) | Event::Defragment(caller) if self.phase == Phase::Stopped => {
                out.push(Action::Answer(caller, Err(Error::Stopped)));
            }
            // A job may get a little further before it is cancelled.
            _ if self.phase == Phase::Stopped => {}
            Event::Started => self.serve(now),
            Event::Stop => self.stop(out),
            Event::Timer => {}
            Event::Save(caller) => self.saves.add_waiter(Waiter::Caller(caller)),
            Event::SaveWanted(urgency) => self.saves.want(urgency),
            Event::SaveBegan => self.saves.begin(self.applied),
            Event::SaveEnded { is_saved, took } => self.save_ended(now, is_saved, took, out),
            Event::Defragment(caller) => self.rewrites.add_caller(caller),
            Event::Cancelled(caller) => self.rewrites.remove_caller(caller),
            Event::TablesChanged => self.rewrites.is_due = true,
            Event::TablesListed { below } => self.rewrites.listed(below),
            Event::RewriteEnded(outcome) => self.rewrite_ended(now, outcome),
            Event::Swept => self.rewrites.swept(now, out),
            Event::RemovalEnded => self.removal_ended(),
            Event::DamageSuspected => self.suspect_damage(),
            Event::Scrubbed => self.scrubbed(now),
            Event::PlaceholdersCounted(count) => self.tidying.counted(now, count),
            Event::Tidied => self.tidying.ended(),
        }
    }

    fn change_apply(&mut self, from: &[Apply], to: Apply) {
        assert!(from.contains(&self.apply), "apply cannot go from {:?} to {to:?}", self.apply);
        self.apply = to;
    }

    fn await_memory(&mut self) {
        match &mut self.apply {
            Apply::AwaitsMemory { readings } => *readings = readings.saturating_add(1),
            _ => self.change_apply(&[Apply::Ready], Apply::AwaitsMemory { readings: 0 }),
        }
        self.saves.want(Urgency::IfItFreesMemory);
    }

    fn end_wait(&mut self) {
        let may_wait = matches!(self.apply, Apply::Ready | Apply::AwaitsMemory { .. } | Apply::AwaitsValue);
        assert!(may_wait, "{:?} does not end with memory or a value", self.apply);
        self.apply = Apply::Ready;
    }

    fn applied(&mut self, batch: Batch) {
        self.change_apply(&[if batch.has_adopted_copy { Apply::OnCopy } else { Apply::Ready }], Apply::Ready);
        self.applied = Some(batch.last);
        self.saves.add(&batch);
        if batch.has_compacted {
            self.set_removing(true);
        }
    }

    fn replaced(&mut self, position: LogPosition, out: &mut Vec<Action>) {
        assert_eq!(self.apply, Apply::Installing, "only a stored snapshot replaces the state");
        (self.applied, self.snapshot_refused) = (Some(position), None);
        self.saves.replaced(position, out);
        self.set_removing(false);
    }

    fn serve(&mut self, now: Instant) {
        assert_eq!(self.phase, Phase::Replaying, "a member starts once");
        self.phase = Phase::Serving;
        if self.scrub != Scrub::Due {
            self.scrub = Scrub::idle(now);
        }
    }

    fn stop(&mut self, out: &mut Vec<Action>) {
        self.phase = Phase::Stopped;
        let callers = self.saves.take_callers().chain(self.rewrites.take_callers());
        out.extend(callers.map(|caller| Action::Answer(caller, Err(Error::Stopped))));
    }

    fn save_ended(&mut self, now: Instant, is_saved: bool, took: Duration, out: &mut Vec<Action>) {
        for waiter in self.saves.end(now, is_saved, took, out) {
            match waiter {
                Waiter::Caller(caller) => out.push(Action::answer(caller, is_saved)),
                Waiter::Rewrite => self.rewrites.saved(is_saved),
            }
        }
    }

    fn rewrite_ended(&mut self, now: Instant, outcome: Rewritten) {
        if outcome == Rewritten::Copied {
            self.saves.add_waiter(Waiter::Rewrite);
        }
        self.rewrites.ended(now, outcome);
    }

    fn set_removing(&mut self, has_more: bool) {
        self.removal = match self.removal {
            Removal::Running { .. } => Removal::Running { has_more },
            _ if has_more => Removal::Due,
            _ => Removal::Idle,
        };
    }

    fn removal_ended(&mut self) {
        let Removal::Running { has_more } = self.removal else { panic!("no removal is running") };
        self.removal = if has_more { Removal::Due } else { Removal::Idle };
    }

    fn suspect_damage(&mut self) {
        // The running scrub may have passed the damage already.
        let is_running = matches!(self.scrub, Scrub::Running { .. });
        self.scrub = if is_running { Scrub::Running { is_due_again: true } } else { Scrub::Due };
    }

    fn scrubbed(&mut self, now: Instant) {
        let Scrub::Running { is_due_again } = self.scrub else { panic!("no scrub is running") };
        self.scrub = if is_due_again { Scrub::Due } else { Scrub::idle(now) };
    }

    fn resume_apply(&mut self, out: &mut Vec<Action>) {
        let is_stopped = self.phase == Phase::Stopped;
        self.apply = match self.apply {
            Apply::AwaitsSave if self.has_room(0) => Apply::Ready,
            Apply::AwaitsTables if is_stopped && !mutant!(CommitAfterCancelledSave) => Apply::Ready,
            Apply::AwaitsTables if is_stopped || !self.saves.is_under_way() => Apply::Installing,
            _ => return,
        };
        out.push(Action::ResumeApply);
    }

    fn start_jobs(&mut self, now: Instant, out: &mut Vec<Action>) {
        if self.may_save() {
            out.extend(self.saves.start(now).map(Action::Start));
        }
        if self.phase != Phase::Serving {
            return;
        }
        out.extend(self.rewrites.start(now).map(Action::Start));
        out.extend(self.tidying.start().map(Action::Start));
        if self.removal == Removal::Due {
            self.removal = Removal::Running { has_more: true };
            out.push(Action::Start(Job::Remove));
        }
        if self.scrub == Scrub::Due || matches!(self.scrub, Scrub::Idle { until } if until <= now) {
            self.scrub = Scrub::Running { is_due_again: false };
            out.push(Action::Start(Job::Scrub));
        }
    }

    fn may_save(&self) -> bool {
        self.phase != Phase::Stopped && !self.is_installing()
    }

    fn assert_invariants(&self) {
        if self.phase == Phase::Stopped {
            return;
        }
        self.saves.assert_accounts_for(self.applied);
        let is_saving = self.saves.is_under_way();
        match self.apply {
            Apply::AwaitsSave | Apply::AwaitsTables => assert!(is_saving, "apply waits for a real save"),
            Apply::Installing => assert!(!is_saving, "a save of an older view would overwrite the snapshot"),
            _ => {}
        }
        assert_eq!(
            self.rewrites.awaits_save(),
            self.saves.has(Waiter::Rewrite),
            "a save commits each rewrite"
        );
    }
}

/// What others may ask.
impl Schedule {
    /// What the applying task is doing.
    pub fn apply(&self) -> Apply {
        self.apply
    }

    /// Whether another entry may follow a batch that has `batch_bytes` so far.
    pub fn has_room(&self, batch_bytes: u64) -> bool {
        self.saves.has_room(batch_bytes) || self.phase == Phase::Stopped
    }

    /// Whether compaction has left records to remove.
    pub fn is_removing(&self) -> bool {
        matches!(self.removal, Removal::Due | Removal::Running { has_more: true })
    }

    /// Whether some can be removed now. A copy that replaces the state would bring them back.
    pub fn may_remove(&self) -> bool {
        self.is_removing() && self.apply != Apply::OnCopy
    }

    /// That of the save that has begun. `None` if the member has stopped before.
    pub fn save_load(&self) -> Option<SaveLoad> {
        self.saves.load()
    }

    /// The payload bytes that stay in memory, because the disk is full.
    pub fn stranded_bytes(&self) -> u64 {
        if self.saves.is_failing { self.saves.unsaved.bytes } else { 0 }
    }

    /// Whether a save would let tables shrink.
    pub fn has_unsaved_removals(&self) -> bool {
        self.saves.unsaved.has_removed
    }

    pub(super) fn saves(&self) -> &Saves {
        &self.saves
    }

    pub(super) fn is_replaying(&self) -> bool {
        self.phase == Phase::Replaying
    }

    pub(super) fn is_installing(&self) -> bool {
        matches!(self.apply, Apply::AwaitsTables | Apply::Installing)
    }

    /// The readings that have found too little memory for the next entry, not counting the first.
    pub(super) fn failed_readings(&self) -> u32 {
        if let Apply::AwaitsMemory { readings } = self.apply { readings } else { 0 }
    }

    pub(super) fn snapshot_lacks_space(&self, now: Instant) -> bool {
        self.snapshot_refused.is_some_and(|at| now - at < SNAPSHOT_RETRY)
    }
}

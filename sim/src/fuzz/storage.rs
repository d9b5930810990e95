//! The schedule of a member's storage, with modelled jobs that end late, fail, and overtake each other.
//!
//! No two jobs conflict, the log is never purged beyond the checkpoint, unsaved entries stay within their limit, and
//! every answer is true. Placeholders go only when they are many or old. Once the faults end, all entries are applied and
//! saved, every caller is answered, and no garbage, damage or placeholder is left.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etched::runtime::Instant;
use etched::store::schedule::{
    Action, Apply, Batch, Caller, CheckpointLimits, Event, Job, MAX_PLACEHOLDERS, PLACEHOLDER_LIFE,
    Rewritten, Schedule, Urgency,
};
use etched::types::{Error, LogPosition};

use super::Input;

/// Steps of one input, at most.
const MAX_STEPS: usize = 1000;
/// The size of an entry is a multiple of this.
const UNIT_BYTES: u64 = 100_000;
/// The pause after a save that the disk has refused.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);
/// Time without faults in which everything must settle, and the steps that this may take.
const CALM: Duration = Duration::from_secs(90);
const MAX_CALM_STEPS: usize = 20_000;

/// One input: step after step.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let mut member = Member::new(&mut input);
    for _ in 0..MAX_STEPS {
        if input.is_empty() {
            break;
        }
        member.act(&mut input);
    }
    member.calm_down();
}

/// Walks through the choices with different strides.
pub fn seeds() -> Vec<Vec<u8>> {
    (1..8_usize).map(|stride| (0..600).map(|at| (at * at / 7 + at * stride) as u8).collect()).collect()
}

/// What a caller must find when it is answered.
enum Wish {
    /// So many entries are saved.
    Saved(u64),
    /// These tables are gone.
    Rewritten(BTreeSet<u64>),
}

/// What a save has found when it began.
struct Saving {
    began: Instant,
    entries: u64,
    bytes: u64,
    has_removed: bool,
}

#[derive(Default)]
struct Disk {
    /// The entries in the checkpoint.
    entries: u64,
    /// The tables with garbage, and the number of the next table.
    wasteful: BTreeSet<u64>,
    next_table: u64,
    /// The table whose copy waits for a save.
    copied: Option<u64>,
    /// When the last save was refused.
    refused: Option<Instant>,
    /// Whether a value is corrupt, and whether the running scrub will find that.
    is_damaged: bool,
    is_damage_ahead: bool,
    /// The number of placeholders, and since when there are any.
    placeholders: usize,
    placeholders_since: Option<Instant>,
}

struct Member {
    schedule: Schedule,
    limits: CheckpointLimits,
    now: Instant,
    is_started: bool,
    is_stopped: bool,
    disk: Disk,
    jobs: Vec<Job>,
    saving: Option<Saving>,
    /// Whether a save was asked for that need not wait out the pause after a refusal.
    is_save_demanded: bool,
    /// The committed and the applied entries, and the bytes that no save has taken.
    committed: u64,
    applied: u64,
    unsaved_bytes: u64,
    /// The steps of removal that are left, and whether some have not been saved.
    compacted: usize,
    has_removed: bool,
    /// Whether the applying task has passed the check for room, and whether it sleeps until it is resumed.
    is_admitted: bool,
    is_asleep: bool,
    /// With whether the disk has failed since they called.
    callers: BTreeMap<Caller, (Wish, bool)>,
    last_caller: u64,
}

fn last_of(entries: u64) -> LogPosition {
    LogPosition { term: 1, leader: 0, index: entries - 1 }
}

/// Jobs of one kind must not overlap.
fn kind(job: &Job) -> &'static str {
    match job {
        Job::Save => "save",
        Job::ListTables | Job::Rewrite { .. } | Job::Sweep => "rewrite",
        Job::Remove => "removal",
        Job::Scrub => "scrub",
        Job::Tidy => "tidying",
    }
}

impl Member {
    fn new(input: &mut Input<'_>) -> Member {
        let bytes = input.pick(&[1, 8, 30]) * UNIT_BYTES;
        let limits =
            CheckpointLimits { entries: input.pick(&[1, 5, 1000]), bytes, slow_disk_bytes: 4 * bytes };
        let (now, entries, compacted) = (Instant(1), input.below(3) as u64, input.below(2));
        Member {
            schedule: Schedule::new(now, limits, (entries > 0).then(|| last_of(entries)), compacted > 0),
            limits,
            now,
            is_started: false,
            is_stopped: false,
            disk: Disk { entries, ..Disk::default() },
            jobs: Vec::new(),
            saving: None,
            is_save_demanded: false,
            committed: entries,
            applied: entries,
            unsaved_bytes: 0,
            compacted,
            has_removed: false,
            is_admitted: false,
            is_asleep: false,
            callers: BTreeMap::new(),
            last_caller: 0,
        }
    }

    fn act(&mut self, input: &mut Input<'_>) {
        match input.below(32) {
            0..=2 => self.committed += 1 + input.below(8) as u64,
            3..=11 => self.apply(input),
            12..=21 if !self.jobs.is_empty() => self.work(input.below(self.jobs.len()), input),
            22 | 23 => self.pass(Duration::from_millis(input.pick(&[1, 900, 3000, 31_000]))),
            24 => self.call(Event::Save, Wish::Saved(self.applied)),
            25 => self.call(Event::Defragment, Wish::Rewritten(self.disk.wasteful.clone())),
            26 => {
                let nth = input.below(self.callers.len());
                if let Some(caller) = self.callers.keys().nth(nth).copied() {
                    self.callers.remove(&caller);
                    self.step(Event::Cancelled(caller));
                }
            }
            27 => {
                let urgency = input.pick(&[Urgency::IfItFreesMemory, Urgency::Soon, Urgency::Now]);
                self.is_save_demanded |= urgency == Urgency::Now;
                self.step(Event::SaveWanted(urgency));
            }
            28 => {
                (self.disk.is_damaged, self.disk.is_damage_ahead) = (true, false);
                self.step(Event::DamageSuspected);
            }
            29 => self.step(Event::TablesChanged),
            30 => self.start(),
            31 if input.below(32) == 31 => {
                (self.is_stopped, self.jobs) = (true, Vec::new());
                self.step(Event::Stop);
            }
            _ => {}
        }
    }

    fn start(&mut self) {
        if !std::mem::replace(&mut self.is_started, true) {
            self.step(Event::Started);
        }
    }

    fn call(&mut self, event: fn(Caller) -> Event, wish: Wish) {
        self.last_caller += 1;
        self.is_save_demanded |= matches!(wish, Wish::Saved(_));
        // A copy that waits for a refused save holds up all rewrites.
        self.callers.insert(Caller(self.last_caller), (wish, self.disk.refused.is_some()));
        self.step(event(Caller(self.last_caller)));
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        if self.schedule.next_timer().is_some_and(|at| at <= self.now) {
            self.step(Event::Timer);
        }
    }

    fn step(&mut self, event: Event) {
        let (mut actions, was_installing) = (Vec::new(), self.schedule.apply() == Apply::Installing);
        self.schedule.step(self.now, event, &mut actions);
        for action in actions {
            match action {
                Action::Start(job) => self.begin(job),
                Action::ResumeApply => self.is_asleep = false,
                Action::Durable(at) => {
                    assert!(at.index < self.disk.entries, "{at:?} is purged but not saved")
                }
                Action::Answer(caller, outcome) => self.answer(caller, outcome),
            }
        }
        if self.schedule.apply() == Apply::Installing {
            assert!(self.saving.is_none(), "a snapshot is stored while a save may still be writing");
            assert!(!self.jobs.contains(&Job::Save), "a save may overwrite the snapshot");
            assert!(was_installing || !self.is_stopped, "a snapshot is stored after the stop");
        }
        assert!(self.schedule.next_timer().is_none_or(|at| at > self.now), "the timer spins");
        assert_eq!(self.schedule.is_removing(), self.compacted > 0, "compacted records are left");
        assert_eq!(self.schedule.has_unsaved_removals(), self.has_removed, "removals are unsaved");
        let stranded_bytes = if self.disk.refused.is_some() { self.unsaved_bytes } else { 0 };
        assert_eq!(self.schedule.stranded_bytes(), stranded_bytes, "a full disk keeps bytes in memory");
    }

    fn begin(&mut self, job: Job) {
        assert!(!self.is_stopped, "{job:?} starts after the stop");
        assert!(self.is_started || job == Job::Save, "{job:?} starts during the replay");
        assert!(
            self.jobs.iter().all(|other| kind(other) != kind(&job)),
            "{job:?} starts beside {:?}",
            self.jobs
        );
        match job {
            Job::Save => {
                let has_paused = self.disk.refused.is_none_or(|at| self.now - at >= FULL_DISK_PAUSE);
                assert!(has_paused || self.is_save_demanded, "a refused save is repeated at once");
            }
            Job::Rewrite { .. } | Job::Sweep => assert!(
                self.disk.copied.is_none() || self.disk.refused.is_some(),
                "{job:?} starts before the last rewrite is saved"
            ),
            Job::Scrub => self.disk.is_damage_ahead = true,
            Job::Tidy => {
                let is_old = self.disk.placeholders_since.is_some_and(|at| self.now - at >= PLACEHOLDER_LIFE);
                assert!(is_old || self.disk.placeholders >= MAX_PLACEHOLDERS, "names go without need");
            }
            Job::ListTables | Job::Remove => {}
        }
        self.jobs.push(job);
    }

    fn answer(&mut self, caller: Caller, outcome: Result<(), Error>) {
        let Some((wish, has_failed)) = self.callers.remove(&caller) else { return };
        match (outcome, wish) {
            (Ok(()), Wish::Saved(entries)) => assert!(self.disk.entries >= entries, "an older save answers"),
            (Ok(()), Wish::Rewritten(tables)) => {
                assert!(
                    has_failed || tables.is_disjoint(&self.disk.wasteful),
                    "garbage outlasts a defragmentation"
                );
            }
            (Err(Error::NoSpace), _) => assert!(has_failed, "the disk has space"),
            (Err(error), _) => assert!(error == Error::Stopped && self.is_stopped, "{error:?} has no cause"),
        }
    }

    fn note_failure(&mut self) {
        self.callers.values_mut().for_each(|(_, has_failed)| *has_failed = true);
    }

    /// A step of the applying task. No fault follows from a choice of 0.
    fn apply(&mut self, input: &mut Input<'_>) {
        let (apply, choice) = (self.schedule.apply(), input.below(12));
        match apply {
            Apply::AwaitsSave if choice == 1 => self.step(Event::SaveIsSlow { spare_bytes: u64::MAX }),
            _ if self.is_asleep => {}
            Apply::AwaitsSave | Apply::AwaitsTables => panic!("apply was resumed, but is in {apply:?}"),
            Apply::Ready if !self.is_admitted => self.take_work(choice),
            Apply::Ready | Apply::AwaitsMemory { .. } if choice == 1 => self.step(Event::LacksMemory),
            Apply::AwaitsMemory { .. } if choice == 2 => self.remove(),
            Apply::Ready | Apply::AwaitsValue if choice == 2 => self.step(Event::LacksValue),
            Apply::AwaitsMemory { .. } | Apply::AwaitsValue => self.step(Event::Supplied),
            Apply::Ready if choice == 3 => self.step(Event::Copied),
            Apply::Ready | Apply::OnCopy => self.apply_batch(input),
            Apply::Installing if choice == 1 => self.step(Event::SnapshotRefused),
            Apply::Installing => self.install(),
        }
    }

    fn take_work(&mut self, choice: usize) {
        if choice == 1 {
            self.step(Event::Snapshot);
        } else if self.applied < self.committed {
            self.step(Event::Entries { is_memory_tight: choice == 2 });
            self.is_admitted = self.schedule.apply() == Apply::Ready;
            let is_bounded = self.unsaved_bytes < self.limits.slow_disk_bytes;
            let is_exempt = self.disk.refused.is_some() || self.is_stopped;
            assert!(!self.is_admitted || is_bounded || is_exempt, "{} bytes are unsaved", self.unsaved_bytes);
        }
        self.is_asleep = matches!(self.schedule.apply(), Apply::AwaitsSave | Apply::AwaitsTables);
    }

    fn apply_batch(&mut self, input: &mut Input<'_>) {
        let (entry_bytes, mut entries) = (input.below(6) as u64 * UNIT_BYTES, 1);
        while self.applied + entries < self.committed && self.schedule.has_room(entries * entry_bytes) {
            entries += 1;
        }
        let compacted = input.below(12).saturating_sub(8);
        self.applied += entries;
        self.unsaved_bytes += entries * entry_bytes;
        self.compacted += compacted;
        self.is_admitted = false;
        self.step(Event::Applied(Batch {
            last: last_of(self.applied),
            entries,
            bytes: entries * entry_bytes,
            has_compacted: compacted > 0,
            has_adopted_copy: self.schedule.apply() == Apply::OnCopy,
            is_memory_tight: false,
        }));
    }

    fn install(&mut self) {
        self.committed += 1;
        (self.applied, self.disk.entries) = (self.committed, self.committed);
        (self.unsaved_bytes, self.compacted, self.has_removed) = (0, 0, false);
        self.step(Event::Replaced(last_of(self.applied)));
        self.step(Event::Installed);
    }

    fn remove(&mut self) {
        if self.schedule.may_remove() {
            assert_ne!(self.schedule.apply(), Apply::OnCopy, "the copy would bring the records back");
            (self.compacted, self.has_removed) = (self.compacted - 1, true);
            self.step(Event::Removed { has_removed: true, has_more: self.compacted > 0 });
        }
    }

    /// A step of the job at `at`. No fault follows from a choice of 0.
    fn work(&mut self, at: usize, input: &mut Input<'_>) {
        let ended = match self.jobs[at].clone() {
            Job::Save => match self.saving.take() {
                None => return self.begin_save(),
                Some(saving) => self.end_save(saving, input.below(4) < 3),
            },
            Job::ListTables => Event::TablesListed { below: self.disk.next_table },
            Job::Rewrite { all_below, skipped } => {
                Event::RewriteEnded(self.rewrite(all_below.unwrap_or(u64::MAX), &skipped, input.below(8)))
            }
            Job::Sweep => {
                self.leave_placeholders(input.pick(&[0, 1, MAX_PLACEHOLDERS / 2, MAX_PLACEHOLDERS - 1]));
                Event::Swept
            }
            Job::Tidy => {
                // The disk may refuse, and other files may go meanwhile.
                (self.disk.placeholders, self.disk.placeholders_since) = (0, None);
                self.leave_placeholders(input.below(2));
                Event::Tidied
            }
            Job::Remove if self.compacted > 0 && input.below(8) < 7 => return self.remove(),
            Job::Remove => Event::RemovalEnded,
            Job::Scrub => {
                self.disk.is_damaged &= !self.disk.is_damage_ahead;
                Event::Scrubbed
            }
        };
        self.jobs.remove(at);
        self.step(ended);
        self.step(Event::PlaceholdersCounted(self.disk.placeholders));
        let is_bounded = self.disk.placeholders < MAX_PLACEHOLDERS || self.jobs.contains(&Job::Tidy);
        assert!(is_bounded, "placeholders pile up");
    }

    fn leave_placeholders(&mut self, count: usize) {
        self.disk.placeholders += count;
        self.disk.placeholders_since = self.disk.placeholders_since.or((count > 0).then_some(self.now));
    }

    fn begin_save(&mut self) {
        let (bytes, has_removed) =
            (std::mem::take(&mut self.unsaved_bytes), std::mem::take(&mut self.has_removed));
        self.saving = Some(Saving { began: self.now, entries: self.applied, bytes, has_removed });
        self.is_save_demanded = false;
        self.step(Event::SaveBegan);
    }

    fn end_save(&mut self, saving: Saving, is_saved: bool) -> Event {
        self.disk.refused = (!is_saved).then_some(self.now);
        if is_saved {
            self.disk.entries = saving.entries;
            self.disk.copied.take().map(|table| self.disk.wasteful.remove(&table));
            self.disk.wasteful.extend(saving.has_removed.then_some(self.disk.next_table));
            self.disk.next_table += 1;
        } else {
            self.unsaved_bytes += saving.bytes;
            self.has_removed |= saving.has_removed;
            self.note_failure();
        }
        Event::SaveEnded { is_saved, took: self.now - saving.began }
    }

    fn rewrite(&mut self, below: u64, skipped: &[u64], choice: usize) -> Rewritten {
        let chosen = self.disk.wasteful.range(..below).find(|table| !skipped.contains(table));
        let Some(&table) = chosen.filter(|_| self.disk.copied.is_none()) else { return Rewritten::Nothing };
        if (1..=3).contains(&choice) {
            self.note_failure();
        }
        match choice {
            1 => Rewritten::TookReserve,
            2 => Rewritten::Unreadable(vec![table]),
            3 => Rewritten::Refused(vec![table]),
            _ => {
                (self.disk.copied, self.is_save_demanded) = (Some(table), true);
                Rewritten::Copied
            }
        }
    }

    fn calm_down(&mut self) {
        self.start();
        let (end, no_faults) = (self.now + CALM, &mut Input::new(&[]));
        for step in 0.. {
            assert!(step < MAX_CALM_STEPS, "the work never ends: {:?}", self.schedule);
            let has_work = self.applied < self.committed || self.schedule.apply() != Apply::Ready;
            if has_work && !self.is_asleep {
                self.apply(no_faults);
            } else if !self.jobs.is_empty() {
                self.work(step % self.jobs.len(), no_faults);
            } else if let Some(at) = self.schedule.next_timer().filter(|at| *at < end) {
                self.pass(at - self.now);
            } else {
                break;
            }
        }
        assert!(
            self.applied == self.committed && !self.is_asleep,
            "apply waits for ever: {:?}",
            self.schedule
        );
        assert!(self.callers.is_empty(), "a caller waits for ever: {:?}", self.schedule);
        if !self.is_stopped {
            assert_eq!(self.disk.entries, self.applied, "entries stay unsaved");
            assert!(self.compacted == 0 && !self.has_removed, "compacted records stay");
            assert!(self.disk.wasteful.is_empty() && self.disk.copied.is_none(), "garbage stays");
            assert!(!self.disk.is_damaged, "damage stays");
            assert_eq!(self.disk.placeholders, 0, "placeholders stay");
        }
    }
}

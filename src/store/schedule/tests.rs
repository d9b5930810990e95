//! The thresholds of saves and of placeholders. The fuzz target `storage` of the simulator tests all orders of events.

use std::time::Duration;

use super::{
    Action, Apply, Batch, CheckpointLimits, Event, Job, MAX_PLACEHOLDERS, PLACEHOLDER_LIFE, SaveLoad,
    Schedule,
};
use crate::runtime::Instant;
use crate::types::LogPosition;

const LIMITS: CheckpointLimits = CheckpointLimits { entries: 100, bytes: 800, slow_disk_bytes: 2000 };
const SAVE: [Action; 1] = [Action::Start(Job::Save)];

/// A member that replays its log, so that saves are its only jobs.
struct Member {
    schedule: Schedule,
    now: Instant,
    entries: u64,
    is_memory_tight: bool,
}

impl Member {
    fn new() -> Member {
        let now = Instant::default();
        Member { schedule: Schedule::new(now, LIMITS, None, false), now, entries: 0, is_memory_tight: false }
    }

    fn step(&mut self, event: Event) -> Vec<Action> {
        let mut actions = Vec::new();
        self.schedule.step(self.now, event, &mut actions);
        actions
    }

    fn must_wait(&mut self) -> bool {
        assert_eq!(self.step(Event::Entries { is_memory_tight: self.is_memory_tight }), []);
        self.schedule.apply() == Apply::AwaitsSave
    }

    fn apply(&mut self, bytes: u64) -> Vec<Action> {
        assert!(!self.must_wait());
        let last = LogPosition { term: 1, leader: 0, index: self.entries };
        self.entries += 1;
        let (has_compacted, has_adopted_copy, is_memory_tight) = (false, false, self.is_memory_tight);
        self.step(Event::Applied(Batch {
            last,
            entries: 1,
            bytes,
            has_compacted,
            has_adopted_copy,
            is_memory_tight,
        }))
    }

    fn end_save(&mut self, is_saved: bool, took_ms: u64) -> Vec<Action> {
        self.step(Event::SaveEnded { is_saved, took: Duration::from_millis(took_ms) })
    }
}

#[test]
fn small_writes_wake_nothing_until_a_save_is_due() {
    let mut member = Member::new();
    let timer = member.schedule.next_timer();
    for _ in 1..LIMITS.entries {
        assert_eq!(member.apply(1), []);
        assert_eq!(member.schedule.next_timer(), timer);
    }
    assert_eq!(member.apply(1), SAVE);
}

#[test]
fn an_eighth_of_the_bytes_makes_a_save_due_while_memory_is_tight() {
    for (is_memory_tight, bytes) in [(false, 800), (true, 100)] {
        let mut member = Member { is_memory_tight, ..Member::new() };
        assert_eq!(member.apply(bytes - 1), []);
        assert_eq!(member.apply(1), SAVE);
    }
}

#[test]
fn more_may_stay_unsaved_until_saves_are_fast_again() {
    let mut member = Member::new();
    member.apply(800);
    assert!(member.must_wait());
    assert_eq!(member.step(Event::SaveBegan), [Action::ResumeApply]);
    member.apply(800);
    assert!(member.must_wait());
    assert_eq!(member.step(Event::SaveIsSlow { spare_bytes: 5000 }), [Action::ResumeApply]);
    member.apply(1199);
    member.apply(1);
    assert!(member.must_wait());

    member.end_save(true, 3000);
    member.step(Event::SaveBegan);
    assert_eq!(member.schedule.save_load(), Some(SaveLoad::Behind));
    member.apply(800);
    assert!(!member.must_wait());
    member.end_save(true, 10);
    assert!(member.must_wait());
}

#[test]
fn entries_go_on_while_a_full_disk_is_tried_every_five_seconds() {
    let mut member = Member::new();
    member.apply(800);
    member.step(Event::SaveBegan);
    member.apply(800);
    assert!(member.must_wait());
    assert_eq!(member.end_save(false, 10), [Action::ResumeApply]);
    assert_eq!(member.apply(10_000), []);
    member.now += Duration::from_secs(5);
    assert_eq!(member.schedule.next_timer(), Some(member.now));
    assert_eq!(member.step(Event::Timer), SAVE);
    assert!(!member.must_wait());
}

#[test]
fn placeholders_go_when_they_are_many_or_old() {
    let mut member = Member::new();
    member.step(Event::Started);
    let mut is_due = |pause, count| {
        member.now += pause;
        let is_due = member.step(Event::PlaceholdersCounted(count)).contains(&Action::Start(Job::Tidy));
        if is_due {
            member.step(Event::Tidied);
        }
        is_due
    };
    let moment = Duration::from_millis(1);
    assert!(!is_due(moment, MAX_PLACEHOLDERS - 1));
    assert!(is_due(moment, MAX_PLACEHOLDERS));
    assert!(!is_due(moment, 0));
    assert!(!is_due(PLACEHOLDER_LIFE, 1));
    assert!(!is_due(PLACEHOLDER_LIFE - moment, 2));
    assert!(is_due(moment, 2));
}

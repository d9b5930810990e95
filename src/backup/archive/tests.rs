//! Backups that are written step by step, and restored at each revision and time.

use std::sync::Arc;

use super::*;
use crate::runtime::memory::{Memory, MemoryDisk, run};
use crate::state::State;
use crate::store::codec::envelope;
use crate::store::codec::log::piece::{self, LogPiece, Mark};
use crate::store::codec::meta::Meta;
use crate::store::codec::snapshot;
use crate::types::{
    Command, CompactionRequest, Digest, Envelope, LogEntry, LogPosition, Payload, PutRequest, RequestId,
};

const CLUSTER: u64 = 7;

/// A cluster whose log is saved. Each entry takes a second.
struct Source {
    archive: Archive,
    history: History,
    section: Section,
    state: State,
    last: LogPosition,
    /// The entries that the backup lacks, and the mark of each.
    unsaved: Vec<(LogEntry, Mark)>,
    /// The state after each entry.
    marks: Vec<Mark>,
    clock_error_ms: i64,
}

impl Source {
    async fn new(key: Option<BackupKey>) -> Source {
        let disk = MemoryDisk::default();
        let mut source = Source {
            archive: Archive::new::<Memory>(Arc::new(Directory::new(disk, "n/1")), key),
            history: History { cluster_id: CLUSTER, number: 1 },
            section: Section { index: 0, revision: 0, time_ms: 0 },
            state: State::new(),
            last: LogPosition { term: 1, leader: 1, index: 0 },
            unsaved: Vec::new(),
            marks: Vec::new(),
            clock_error_ms: 0,
        };
        source.marks.push(source.mark());
        source.base().await;
        source
    }

    fn mark(&self) -> Mark {
        let (index, revision, digest) = (self.last.index, self.state.revision(), self.state.digest());
        Mark { index, time_ms: 1000 * i64::try_from(index).unwrap() + self.clock_error_ms, revision, digest }
    }

    fn apply(&mut self, command: Command) {
        let envelope = Envelope { request_id: RequestId::default(), caller: None, client: None, command };
        self.state.apply(&envelope).response.expect("a valid command");
        self.last.index += 1;
        let entry = LogEntry { position: self.last, payload: Payload::Command(envelope::encode(&envelope)) };
        let mark = self.mark();
        self.unsaved.push((entry, mark));
        self.marks.push(mark);
    }

    fn put(&mut self, number: u64) {
        let key = format!("k{}", number % 7).into_bytes().into();
        let value = number.to_string().into_bytes().into();
        self.apply(Command::Put(PutRequest { key, value, ..PutRequest::default() }));
    }

    async fn write(&self, object: Object, content: Vec<u8>) {
        self.archive.write::<Memory>(self.history, self.section, object, content).await.expect("written");
    }

    /// Saves what is not saved, in pieces of `length` entries.
    async fn save(&mut self, length: usize) {
        for entries in std::mem::take(&mut self.unsaved).chunks(length) {
            let first = &entries[0].0.position;
            let previous = LogPosition { index: first.index - 1, ..*first };
            let last = entries[entries.len() - 1].1;
            let entries = entries.iter().map(|(entry, _)| entry.clone()).collect();
            let object = Object::Log { first: first.index, last: last.index };
            self.write(object, piece::encode(&LogPiece { previous, marks: vec![last], entries })).await;
        }
    }

    async fn base(&mut self) {
        let (mark, view) = (self.mark(), self.state.view());
        self.section = Section { index: mark.index, revision: mark.revision, time_ms: mark.time_ms };
        let head = LogPiece { previous: self.last, marks: vec![mark], entries: Vec::new() };
        self.write(Object::Base { part: 0, is_last: false }, piece::encode(&head)).await;
        let meta = Meta { applied: self.last, membership: Default::default(), state: view.meta(), rows: 0 };
        let chunks = snapshot::chunks(&meta, view.digest(), view.lease_records(), view.records());
        let chunks: Vec<Vec<u8>> = chunks.map(|chunk| chunk.to_vec()).collect();
        for (part, chunk) in (1..).zip(&chunks) {
            let is_last = part as usize == chunks.len();
            self.write(Object::Base { part, is_last }, chunk.clone()).await;
        }
    }

    async fn restored(&self, target: Target) -> Result<Digest, String> {
        restore(&self.archive, None, target, u64::MAX).await.map(|(restored, ..)| restored.view.digest())
    }

    async fn error(&self, target: Target) -> String {
        self.restored(target).await.expect_err("an error")
    }

    async fn problems(&self) -> String {
        audit(&self.archive, None).await.expect("readable").into_iter().flat_map(|it| it.problems).collect()
    }

    /// Restores each revision and each second, and compares with the state that was there.
    async fn check_all(&self) {
        for (at, mark) in self.marks.iter().enumerate() {
            let last = self.marks[at..].iter().take_while(|later| later.revision == mark.revision).last();
            let restored = self.restored(Target::Revision(mark.revision)).await;
            assert_eq!(restored, Ok(last.unwrap_or(mark).digest), "revision {}", mark.revision);
        }
        let newest = self.marks.last().expect("a mark").digest;
        assert_eq!(self.restored(Target::Newest).await, Ok(newest));
        assert_eq!(self.restored(Target::Time(i64::MAX)).await, Ok(newest));
    }
}

#[test]
fn each_revision_and_time_is_restored() {
    run(async {
        for key in [None, BackupKey::parse(&"01".repeat(32))] {
            let mut source = Source::new(key).await;
            for number in 1..=40 {
                source.put(number);
                if number % 10 == 5 {
                    let revision = source.state.revision() - 3;
                    source.apply(Command::Compaction(CompactionRequest { revision, physical: false }));
                }
                if number % 16 == 0 {
                    source.save(3).await;
                    source.base().await;
                }
            }
            source.save(1).await;
            source.check_all().await;
            // Each piece of the last save has one entry, so each second is known.
            for mark in &source.marks[40..] {
                assert_eq!(source.restored(Target::Time(mark.time_ms + 999)).await, Ok(mark.digest));
            }
            let spans = status(&source.archive).await.expect("readable");
            let [Span { begin, end, .. }] = spans[..] else { panic!("{spans:?}") };
            assert_eq!((begin.1, end.1), (1, 41));
        }
    })
    .expect("no crash");
}

#[test]
fn two_writers_do_not_damage_the_backup() {
    run(async {
        let mut source = Source::new(None).await;
        (1..=10).for_each(|number| source.put(number));
        let (first, unsaved) = (source.section, source.unsaved.clone());
        source.save(4).await;
        // The deposed leader saves a base of which the new leader does not know, and goes on for a moment.
        source.base().await;
        (11..=13).for_each(|number| source.put(number));
        let ahead = source.unsaved.clone();
        source.save(2).await;
        let second = std::mem::replace(&mut source.section, first);
        source.unsaved = [&unsaved[8..], &ahead[..]].concat();
        (14..=20).for_each(|number| source.put(number));
        source.save(3).await;
        source.check_all().await;
        assert_ne!(first, second);
    })
    .expect("no crash");
}

/// Saves three entries, and a base of them that is `late_ms` late. The successor does not know that base.
async fn depose(source: &mut Source, late_ms: i64) {
    let section = source.section;
    (1..=3).for_each(|number| source.put(number));
    source.save(1).await;
    source.clock_error_ms = late_ms;
    source.base().await;
    (source.section, source.clock_error_ms) = (section, 0);
}

#[test]
fn a_late_base_does_not_hide_the_base_of_a_successor() {
    run(async {
        let mut source = Source::new(None).await;
        let first = source.section;
        depose(&mut source, 1500).await;
        source.put(4);
        source.save(1).await;
        source.base().await;
        assert_eq!(source.restored(Target::Time(4500)).await, Ok(source.marks[4].digest));
        // Retention removes the log that shows which of the bases is late.
        for object in source.archive.objects(source.history, first).await.expect("listed") {
            source.archive.delete(source.history, first, object).await.expect("removed");
        }
        assert_eq!(source.restored(Target::Time(4500)).await, Ok(source.marks[4].digest));
    })
    .expect("no crash");
}

#[test]
fn late_bases_in_a_row_do_not_hide_the_log_of_a_successor() {
    run(async {
        let mut source = Source::new(None).await;
        for late_ms in [7100, 4200, 1300] {
            depose(&mut source, late_ms).await;
        }
        source.put(10);
        source.save(1).await;
        assert_eq!(source.restored(Target::Time(10_500)).await, Ok(source.marks[10].digest));
    })
    .expect("no crash");
}

#[test]
fn missing_and_damaged_parts_are_named() {
    run(async {
        let mut source = Source::new(None).await;
        (1..=12).for_each(|number| source.put(number));
        source.save(4).await;
        let object = Object::Log { first: 5, last: 8 };
        let content = source.archive.read(source.history, source.section, object).await.expect("there");
        let mut damaged = content.clone();
        damaged[50] ^= 1;
        source.write(object, damaged).await;
        let error = source.error(Target::Newest).await;
        assert!(error.contains("log-00000000000000000005") && error.contains("checksum"), "{error}");
        source.archive.delete(source.history, source.section, object).await.expect("removed");
        let error = source.error(Target::Revision(8)).await;
        assert!(error.contains("entries 5 to 8 are missing") && error.contains("revision 5"), "{error}");
        assert_eq!(source.restored(Target::Revision(5)).await, Ok(source.marks[4].digest));
        // Another cluster's entry in the place of the right one.
        let mut foreign = piece::decode(&content).expect("valid");
        foreign.previous.term = 9;
        foreign.entries.iter_mut().for_each(|entry| entry.position.term = 9);
        source.write(object, piece::encode(&foreign)).await;
        assert!(source.error(Target::Newest).await.contains("does not follow"));
        source.write(Object::Base { part: 1, is_last: false }, b"x".to_vec()).await;
        assert!(source.error(Target::Newest).await.contains("base snapshot at revision 1 is corrupt"));
    })
    .expect("no crash");
}

#[test]
fn gaps_between_histories_are_refused() {
    run(async {
        let mut source = Source::new(None).await;
        (1..=5).for_each(|number| source.put(number));
        source.save(1).await;
        (6..=9).for_each(|number| source.put(number));
        source.unsaved.clear();
        source.history.number = 2;
        source.base().await;
        source.put(10);
        source.save(1).await;
        for target in [Target::Revision(8), Target::Time(7000)] {
            let error = source.error(target).await;
            assert!(
                error.contains("ends at revision 6") && error.contains("resumes at revision 10"),
                "{error}"
            );
        }
        for at in [0, 5, 9, 10] {
            let Mark { revision, digest, time_ms, .. } = source.marks[at];
            assert_eq!(source.restored(Target::Revision(revision)).await, Ok(digest));
            assert_eq!(source.restored(Target::Time(time_ms)).await, Ok(digest));
        }
        assert!(source.error(Target::Time(-1)).await.contains("begins later"));
        assert!(source.error(Target::Revision(50)).await.contains("ends at revision 11"));
        source.history = History { cluster_id: 0xab, number: 1 };
        source.base().await;
        assert!(source.error(Target::Newest).await.contains("--cluster-id: 7, ab"));
        assert!(restore(&source.archive, Some(CLUSTER), Target::Newest, u64::MAX).await.is_ok());
        assert!(restore(&source.archive, Some(1), Target::Newest, u64::MAX).await.is_err());
    })
    .expect("no crash");
}

#[test]
fn the_log_of_an_incomplete_base_only_dates_the_next_base() {
    run(async {
        let mut source = Source::new(None).await;
        let objects = source.archive.objects(source.history, source.section).await.expect("listed");
        let last = *objects.last().expect("a base");
        source.archive.delete(source.history, source.section, last).await.expect("removed");
        (1..=5).for_each(|number| source.put(number));
        source.save(1).await;
        source.clock_error_ms = 500;
        source.base().await;
        assert_eq!(source.restored(Target::Time(5000)).await, Ok(source.marks[5].digest));
        for target in [Target::Time(4999), Target::Revision(5)] {
            let error = source.error(target).await;
            assert!(error.contains("no complete base snapshot for"), "{error}");
        }
    })
    .expect("no crash");
}

#[test]
fn another_key_cannot_read() {
    run(async {
        let disk = MemoryDisk::default();
        let archive = |digits: Option<&str>| {
            let key = digits.and_then(|digits| BackupKey::parse(&digits.repeat(32)));
            Archive::new::<Memory>(Arc::new(Directory::new(disk.clone(), "")), key)
        };
        let mut source = Source { archive: archive(Some("01")), ..Source::new(None).await };
        source.base().await;
        for (other, reason) in [(None, "specify its key"), (Some("02"), "a different key")] {
            source.archive = archive(other);
            let error = source.error(Target::Newest).await;
            assert!(error.contains(reason), "{error}");
            let end = source.archive.end(CLUSTER).await.expect("readable").expect("there");
            assert_eq!(end.position, None, "another history has to begin");
        }
    })
    .expect("no crash");
}

#[test]
fn an_older_base_replaces_a_damaged_one() {
    run(async {
        let mut source = Source::new(None).await;
        (1..=5).for_each(|number| source.put(number));
        source.save(5).await;
        let first = source.section;
        source.base().await;
        source.write(Object::Base { part: 1, is_last: false }, b"x".to_vec()).await;
        source.check_all().await;
        let log = Object::Log { first: 1, last: 5 };
        source.archive.delete(source.history, first, log).await.expect("removed");
        assert!(source.error(Target::Newest).await.contains("base snapshot at revision 6 is corrupt"));
    })
    .expect("no crash");
}

#[test]
fn a_later_mark_outweighs_that_of_a_leader_with_wrong_data() {
    run(async {
        let mut source = Source::new(None).await;
        source.put(1);
        source.unsaved[0].1.digest ^= 1;
        source.save(1).await;
        assert!(source.error(Target::Newest).await.contains("does not match the member"));
        source.put(2);
        source.save(1).await;
        assert_eq!(source.restored(Target::Newest).await, Ok(source.state.digest()));
    })
    .expect("no crash");
}

#[test]
fn the_status_ends_at_the_last_mark_of_an_interrupted_upload() {
    run(async {
        let mut source = Source::new(None).await;
        source.put(1);
        source.save(1).await;
        let previous = source.last;
        source.put(2);
        let piece = LogPiece { previous, marks: Vec::new(), entries: vec![source.unsaved.remove(0).0] };
        source.write(Object::Log { first: 2, last: 2 }, piece::encode(&piece)).await;
        let spans = status(&source.archive).await.expect("readable");
        let [Span { end, .. }] = spans[..] else { panic!("{spans:?}") };
        assert_eq!(end.1, 2);
    })
    .expect("no crash");
}

#[test]
fn a_backup_that_a_later_history_hides_does_not_verify() {
    run(async {
        let mut source = Source::new(None).await;
        let saved = Saved { history: source.history, section: source.section, last: 0 };
        source.history = History { cluster_id: CLUSTER + 1, number: 2 };
        source.base().await;
        assert_eq!(check(&source.archive, saved, 0).await.expect("readable"), Ok(0));
        source.history = History { cluster_id: CLUSTER, number: 2 };
        source.base().await;
        let checked = check(&source.archive, saved, 0).await.expect("readable");
        assert_eq!(checked, Err(Loss::Hidden { by: source.history }));
    })
    .unwrap();
}

const HOUR_MS: i64 = 3_600_000;

/// 200 writes, one each second, with a base after each `section` of them. The clock is off by `error(index)`.
async fn with_clock(section: u64, error: impl Fn(u64) -> i64) -> Source {
    let mut source = Source::new(None).await;
    for number in 1..=200 {
        source.clock_error_ms = error(number);
        source.put(number);
        source.save(1).await;
        if number % section == 0 {
            source.base().await;
        }
    }
    source
}

#[test]
fn a_clock_that_was_wrong_never_gives_the_state_of_another_time() {
    run(async {
        for (error_ms, section) in [(HOUR_MS, 300), (HOUR_MS, 25), (HOUR_MS, 1), (-90_000, 25), (-90_000, 1)]
        {
            let source =
                with_clock(section, |index| if (99..102).contains(&index) { error_ms } else { 0 }).await;
            for second in [20, 96, 98, 99, 101, 102, 110, 200] {
                let restored = source.restored(Target::Time(1000 * second + 500)).await;
                let case = format!("second {second}, {error_ms} ms, sections of {section}");
                match restored {
                    Ok(digest) => assert_eq!(digest, source.marks[second as usize].digest, "{case}"),
                    Err(error) => {
                        assert!(error.contains("clock was wrong"), "{case}: {error}");
                        assert!((98..102).contains(&second) || section == 1, "{case}: {error}");
                    }
                }
            }
        }
        let source = with_clock(300, |index| if index == 100 { HOUR_MS } else { 0 }).await;
        let (_, doubts, _) =
            restore(&source.archive, None, Target::Time(150_000), u64::MAX).await.expect("restored");
        assert!(doubts.concat().contains("clock was wrong"));
    })
    .expect("no crash");
}

#[test]
fn a_time_that_the_clock_showed_twice_is_refused() {
    run(async {
        let source = with_clock(50, |index| if index > 100 { -30_000 } else { 0 }).await;
        assert!(source.error(Target::Time(85_000)).await.contains("between the revisions 72 and 130"));
        assert_eq!(source.restored(Target::Time(60_000)).await, Ok(source.marks[60].digest));
        assert_eq!(source.restored(Target::Time(120_000)).await, Ok(source.marks[150].digest));
    })
    .expect("no crash");
}

#[test]
fn a_section_with_later_writes_is_found_although_it_ends_with_an_early_clock() {
    run(async {
        let source = with_clock(300, |index| if index > 197 { -190_000 } else { 0 }).await;
        let place = (source.history, source.section);
        assert!(is_written_after(&source.archive, place, 200, 50_000).await.expect("readable"));
        assert!(!is_written_after(&source.archive, place, 40, 50_000).await.expect("readable"));
    })
    .expect("no crash");
}

#[test]
fn an_object_under_another_name_is_refused() {
    run(async {
        let mut source = Source::new(None).await;
        (1..=8).for_each(|number| source.put(number));
        source.save(4).await;
        let first =
            source.archive.read(source.history, source.section, Object::Log { first: 1, last: 4 }).await;
        source.write(Object::Log { first: 1, last: u64::MAX }, Vec::new()).await;
        assert_eq!(source.restored(Target::Newest).await, Ok(source.state.digest()));
        source.write(Object::Log { first: 1, last: 9 }, first.expect("there")).await;
        assert!(source.error(Target::Newest).await.contains("than its name says"));
    })
    .expect("no crash");
}

/// A backup with three writes, to which a cluster with three others has appended.
async fn mixed() -> Source {
    let (mut first, mut second) = (Source::new(None).await, Source::new(None).await);
    (1..=3).for_each(|number| first.put(number));
    first.save(3).await;
    (11..=13).for_each(|number| second.put(number));
    second.unsaved.clear();
    second.archive = first.archive;
    (4..=6).for_each(|number| second.put(number));
    second.save(3).await;
    second
}

#[test]
fn the_log_of_another_history_neither_restores_nor_verifies() {
    run(async {
        let mut source = mixed().await;
        assert!(source.restored(Target::Revision(4)).await.is_ok());
        assert!(source.error(Target::Revision(5)).await.contains("does not match"));
        let saved = Saved { history: source.history, section: source.section, last: 6 };
        assert_eq!(check(&source.archive, saved, 0).await.expect("readable"), Ok(6));
        let verified = verify(&source.archive, source.history, source.mark(), &pace::Unpaced).await;
        assert!(matches!(verified, Ok(Some((Loss::Base, _)))), "{verified:?}");
        assert!(source.problems().await.contains("does not match"));
        source.base().await;
        assert_eq!(verify(&source.archive, source.history, source.mark(), &pace::Unpaced).await, Ok(None));
        assert!(source.problems().await.contains("does not lead to the base snapshot at revision 7"));
    })
    .expect("no crash");
}

#[test]
fn an_audit_misses_no_object() {
    run(async {
        let mut source = Source::new(None).await;
        for number in 1..=8 {
            source.put(number);
            source.save(1).await;
            if number % 3 == 0 {
                source.base().await;
            }
        }
        let (archive, history) = (&source.archive, source.history);
        let good = Audit { history, revisions: (1, 9), problems: Vec::new() };
        assert_eq!(audit(archive, None).await, Ok(vec![good]));
        for section in archive.sections(history).await.expect("listed") {
            for object in archive.objects(history, section).await.expect("listed") {
                let content = archive.read(history, section, object).await.expect("there");
                archive
                    .write::<Memory>(history, section, object, content[1..].to_vec())
                    .await
                    .expect("written");
                assert!(source.problems().await.contains("corrupt"), "{section}/{object}");
                archive.delete(history, section, object).await.expect("removed");
                if matches!(object, Object::Log { last: ..8, .. }) {
                    assert!(source.problems().await.contains("are missing"), "{section}/{object}");
                }
                archive.write::<Memory>(history, section, object, content).await.expect("written");
            }
        }
    })
    .expect("no crash");
}

#[test]
fn large_values_stay_in_the_backup_until_they_are_needed() {
    use crate::types::{Compare, CompareResult, CompareTarget, KeyRange, KeyValue, RequestOp, TxnRequest};

    run(async {
        let mut source = Source::new(None).await;
        let put = |key: u8, byte: u8| PutRequest {
            key: vec![key].into(),
            value: vec![byte; 900].into(),
            ..PutRequest::default()
        };
        for key in 1..=20 {
            source.apply(Command::Put(put(key, key)));
            if key == 10 {
                source.save(3).await;
                source.base().await;
            }
        }
        for key in (1..=20).chain(1..=20) {
            let compare = |result, key, byte| Compare {
                range: KeyRange::single(vec![key]),
                result,
                target: CompareTarget::Value(put(0, byte).value),
            };
            let kept = PutRequest { ignore_value: true, value: Default::default(), ..put(key, 0) };
            source.apply(Command::Txn(TxnRequest {
                compare: vec![
                    compare(CompareResult::Equal, 4, 4),
                    compare(CompareResult::Less, 21 - key, 15),
                ],
                success: vec![RequestOp::Put(kept)],
                failure: vec![RequestOp::Put(put(100 + key, 100 + key))],
            }));
        }
        source.save(4).await;
        assert_eq!(source.problems().await, "");
        let restored = restore(&source.archive, None, Target::Newest, RESIDENT_BYTES).await;
        let (restored, _, mut values) = restored.expect("restored");
        let records: Vec<KeyValue> = restored.view.records().collect();
        assert_eq!(records.iter().filter(|record| record.cached().is_some()).count(), 2);
        values.fill(&source.archive, &records).await.expect("the backup has them");
        assert!(source.state.view().records().eq(records));
    })
    .expect("no crash");
}

//! What a crash leaves is migrated. Damage is refused.

use super::*;
use crate::legacy::format_1::repair;
use crate::store::codec::log::{EntryRef, PayloadKind};
use crate::types::LogPosition;

const SECOND_SEGMENT: &str = "wal/0000000000000002.log";

fn blank_after(last: LogPosition, term: u64) -> Record<'static> {
    let position = LogPosition { term, index: last.index + 1, ..last };
    Record::Entry(EntryRef { position, kind: PayloadKind::Blank, payload: &[] })
}

/// What offline commands read.
fn whole_of(files: &Files) -> crate::legacy::format_1::Whole {
    run(crate::node::directory::read_whole::<Memory>(&disk_with(files))).expect("no crash").expect("intact")
}

fn written_bytes(segment: &[u8]) -> usize {
    segment.iter().rposition(|byte| *byte != 0).expect("a batch") + 1
}

#[test]
fn a_batch_that_is_torn_at_any_byte_is_dropped() {
    let mut files = recorded("log-only", "m0");
    let (expected, _) = migrate_and_open(&files);
    add_segment(&mut files, &[blank_after(expected.recovered.last.expect("entries"), 9)]);
    assert_eq!(migrate_and_open(&files).0.entries.len(), expected.entries.len() + 1);
    for length in (0..written_bytes(&files[SECOND_SEGMENT])).rev() {
        file(&mut files, SECOND_SEGMENT)[length] = 0;
        assert_eq!(migrate_and_open(&files).0.entries, expected.entries, "{length} bytes");
    }
}

#[test]
fn truncated_entries_stay_removed() {
    let mut files = recorded("log-only", "m0");
    let kept = migrate_and_open(&files).0.entries[20].position;
    add_segment(&mut files, &[Record::Truncated(Some(kept)), blank_after(kept, 9)]);
    let (opened, state) = migrate_and_open(&files);
    assert_eq!(opened.recovered.last, Some(LogPosition { term: 9, index: 21, ..kept }));
    let whole = whole_of(&files);
    assert_eq!((whole.last, whole.state.digest()), (opened.recovered.last, state.digest()));
}

#[test]
fn damage_is_refused_and_nothing_changes() {
    type Damage = fn(&mut Files);
    let mut intact = recorded("checkpoint", "m0");
    add_segment(&mut intact, &[Record::Purged(LogPosition { term: 1, leader: 0, index: 3 })]);
    let cases: [(&str, Damage); 12] = [
        ("identity is not usable: frame: checksum", |files| file(files, "identity")[20] ^= 1),
        ("identity is not usable: it is missing", |files| drop(files.remove("identity"))),
        ("1.log: corrupt at offset 0", |files| file(files, FIRST_SEGMENT)[4] ^= 1),
        ("2.log: corrupt at offset 0", |files| file(files, SECOND_SEGMENT)[50] ^= 1),
        ("was durable", |files| file(files, FIRST_SEGMENT)[2048..2560].fill(0)),
        ("the next segment follows another one", |files| file(files, FIRST_SEGMENT)[2048..].fill(0)),
        ("the file ends inside", |files| file(files, SECOND_SEGMENT).truncate(140)),
        ("are missing before", |files| drop(files.remove(FIRST_SEGMENT))),
        ("log is missing", |files| files.retain(|path, _| !path.starts_with("wal/"))),
        ("neither in the log nor in a checkpoint", |files| drop(files.remove(CHECKPOINT))),
        ("corrupt: checkpoint", |files| file(files, CHECKPOINT)[4096..].fill(7)),
        ("corrupt: checkpoint", |files| file(files, CHECKPOINT).clear()),
    ];
    for (expected, damage) in cases {
        let mut files = intact.clone();
        damage(&mut files);
        let disk = disk_with(&files);
        let message = migrated(&disk).expect_err(expected).to_string();
        assert!(message.contains(expected) && !message.contains("empty"), "{expected}: {message}");
        assert_eq!(disk.operations(), 0, "{expected}");
    }
}

#[test]
fn a_repair_keeps_what_precedes_the_damage() {
    let mut intact = recorded("log-only", "m0");
    add_segment(&mut intact, &[Record::Incarnation(4)]);
    let all = migrate_and_open(&intact).0.entries;
    for (path, offset) in [(FIRST_SEGMENT, 4000), (SECOND_SEGMENT, 0)] {
        let disk = disk_with(&intact);
        disk.damage(path, |bytes| bytes[offset..offset + 16].fill(7));
        let repaired = run(repair(&disk)).expect("no crash").expect("a repair");
        migrated(&disk).expect("a migration");
        assert_eq!(open(&disk).0.entries, all[..=repaired.last.expect("entries").index as usize]);
        assert_eq!(repaired.found.len(), 1);
    }
}

#[test]
fn a_checkpoint_without_its_log_can_be_recovered() {
    let mut files = recorded("checkpoint", "m0");
    let saved = migrate_and_open(&files).0.digests.pop_first();
    files.remove(FIRST_SEGMENT);
    let whole = whole_of(&files);
    assert_eq!(whole.last.map(|last| (last.index, whole.state.digest())), saved);
}

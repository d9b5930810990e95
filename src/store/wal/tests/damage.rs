//! Damage to durable bytes is an error that names file and offset. A torn tail is cut off.

use crate::runtime::Disk;
use crate::runtime::memory::{Loss, run};
use crate::store::codec::log::Record;

use super::*;

const FIRST: &str = "wal/0000000000000001.log";

/// A log of one segment, and the ranges of its batches in the file.
fn written() -> (MemoryDisk, Vec<Range<usize>>) {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        for index in 0..5 {
            append(&wal, vec![entry(1, index, 300)]).await;
        }
    })
    .unwrap();
    let mut found = Vec::new();
    disk.damage(FIRST, |bytes| found = batches(1, bytes));
    (disk, found)
}

fn reopen(disk: &MemoryDisk) -> Result<Recovered, WalError> {
    run(async { Wal::<Memory>::open(disk.clone(), options()).await.map(|(_, recovered)| recovered) }).unwrap()
}

#[test]
fn damage_to_any_byte_is_reported() {
    let (_, batches) = written();
    for byte in 0..batches.last().unwrap().end {
        let (disk, _) = written();
        disk.damage(FIRST, |bytes| bytes[byte] ^= 0x10);
        let batch = batches.iter().rfind(|batch| batch.start <= byte).unwrap();
        match reopen(&disk) {
            Err(WalError::Corrupt { file, offset, .. }) => {
                assert_eq!((file.as_str(), offset), ("0000000000000001.log", batch.start as u64));
            }
            Err(WalError::Format { offset, .. }) => assert_eq!(offset, batch.start as u64),
            // The stamps and the padding of a valid batch are not read.
            Ok(recovered) => assert_eq!(recovered.last, Some(at(1, 4)), "byte {byte}"),
            Err(other) => panic!("byte {byte}: {other}"),
        }
    }
}

#[test]
fn a_torn_last_batch_is_cut_off() {
    let (disk, _) = written();
    disk.damage(FIRST, |bytes| tear(1, bytes));
    assert_eq!(reopen(&disk).unwrap().last, Some(at(1, 3)));
    assert_eq!(reopen(&disk).unwrap().last, Some(at(1, 3)), "and stays so");
}

/// Sectors of the first torn batch are still there when a crash tears the second one.
#[test]
fn a_batch_torn_twice_at_the_same_offset_is_cut_off() {
    let disk = MemoryDisk::default();
    for round in 0..3 {
        assert_eq!(reopen(&disk).unwrap().last, None, "round {round}");
        let mut before = Vec::new();
        disk.damage(FIRST, |bytes| before.clone_from(bytes));
        run(async { append(&open(&disk).await.0, vec![entry(round + 1, 0, 2000)]).await }).unwrap();
        disk.damage(FIRST, |bytes| {
            // The first sector of the batch or the others were written, in turn.
            let start = batches(1, bytes).last().unwrap().start.next_multiple_of(SECTOR_BYTES);
            let lost =
                if round == 1 { start - SECTOR_BYTES..start } else { start + SECTOR_BYTES..bytes.len() };
            bytes[lost.clone()].copy_from_slice(&before[lost]);
        });
    }
    assert_eq!(reopen(&disk).unwrap().last, None);
}

#[test]
fn a_shortened_segment_is_reported() {
    for length in [4095, 2048, 1024, 512, 0] {
        let (disk, _) = written();
        disk.damage(FIRST, |bytes| bytes.truncate(length));
        let error = reopen(&disk).unwrap_err();
        assert!(matches!(error, WalError::Shortened { .. } | WalError::Deleted { .. }), "{length}: {error}");
    }
}

/// The entries before the damage stay, and the log can be written again.
#[test]
fn a_repaired_log_opens() {
    let repaired = |damage: &dyn Fn(&mut Vec<u8>)| {
        let (disk, _) = written();
        disk.damage(FIRST, damage);
        assert!(reopen(&disk).is_err());
        let repair = run(repair::<Memory>(&disk)).unwrap().unwrap();
        assert!(!repair.found.is_empty());
        assert_eq!(reopen(&disk).unwrap().last, repair.last);
        let next = repair.last.map_or(0, |last| last.index + 1);
        run(async { append(&open(&disk).await.0, vec![entry(9, next, 1000)]).await }).unwrap();
        assert_eq!(reopen(&disk).unwrap().last, Some(at(9, next)));
        repair.last
    };
    let (_, batches) = written();
    for (number, expected) in [(2, None), (3, Some(at(1, 0))), (6, Some(at(1, 3)))] {
        let offset = batches[number].start + 60;
        assert_eq!(repaired(&|bytes| bytes[offset] ^= 1), expected, "batch {number}");
    }
    assert_eq!(repaired(&|bytes| bytes[60] ^= 1), None);
    assert_eq!(repaired(&|bytes| bytes.truncate(1024)), Some(at(1, 1)));
    assert_eq!(repaired(&Vec::clear), None);
}

/// A log of several segments, the first of which is damaged behind entry 3.
fn damaged() -> MemoryDisk {
    let (disk, batches) = written();
    run(async {
        let (wal, _) = open(&disk).await;
        for index in 5..12 {
            append(&wal, vec![entry(1, index, 1500)]).await;
        }
    })
    .unwrap();
    disk.damage(FIRST, |bytes| bytes[batches[6].start + 60] ^= 1);
    disk.cut(Loss::None);
    disk
}

#[test]
fn a_repair_can_be_repeated_after_a_power_cut_at_any_operation() {
    let whole = damaged();
    run(repair::<Memory>(&whole)).unwrap().unwrap();
    for (step, seed) in (0..whole.operations()).flat_map(|step| (0..16).map(move |seed| (step, seed))) {
        let disk = damaged();
        disk.fail_at(step);
        assert!(!matches!(run(repair::<Memory>(&disk)), Ok(Ok(_))), "operation {step}");
        disk.cut(Loss::Some(seed));
        let repaired = run(repair::<Memory>(&disk)).unwrap().map(|repair| repair.last);
        assert_eq!(
            repaired.map_err(|error| error.to_string()),
            Ok(Some(at(1, 3))),
            "operation {step}, {seed}"
        );
        assert_eq!(reopen(&disk).unwrap().last, Some(at(1, 3)), "operation {step}, {seed}");
    }
}

#[test]
fn a_repair_can_be_repeated_after_a_kill_and_then_a_power_cut() {
    let whole = damaged();
    run(repair::<Memory>(&whole)).unwrap().unwrap();
    let steps = || 0..whole.operations();
    for (kill, cut) in steps().flat_map(|kill| steps().map(move |cut| (kill, cut))) {
        for seed in 0..4 {
            let disk = damaged();
            disk.fail_at(kill);
            assert!(!matches!(run(repair::<Memory>(&disk)), Ok(Ok(_))), "operation {kill}");
            disk.restart();
            disk.fail_at(cut);
            // It has less to do, and may end before the cut.
            let _ = run(repair::<Memory>(&disk));
            disk.cut(Loss::Some(seed));
            let repaired = run(repair::<Memory>(&disk)).unwrap().map(|repair| repair.last);
            let repaired = repaired.map_err(|error| error.to_string());
            assert_eq!(repaired, Ok(Some(at(1, 3))), "operations {kill} and {cut}, {seed}");
        }
    }
}

#[test]
fn an_unknown_version_is_reported() {
    let (disk, batches) = written();
    disk.damage(FIRST, |bytes| bytes[batches[2].start + 4] = 9);
    let text = reopen(&disk).unwrap_err().to_string();
    assert!(text.contains("version 9") && text.contains("up to 2"), "{text}");
}

#[test]
fn a_missing_segment_is_reported() {
    let disk = MemoryDisk::default();
    run(async {
        let (wal, _) = open(&disk).await;
        for index in 0..40 {
            append(&wal, vec![entry(1, index, 500)]).await;
        }
    })
    .unwrap();
    run(async {
        let folder = disk.subdirectory("wal");
        folder.remove("0000000000000003.log").await.unwrap();
    })
    .unwrap();
    assert!(matches!(reopen(&disk), Err(WalError::Missing { from: 0, .. })));
}

#[test]
fn a_missing_newest_segment_is_reported() {
    let (disk, _) = written();
    run(async { disk.subdirectory("wal").remove("0000000000000001.log").await }).unwrap().unwrap();
    assert!(matches!(reopen(&disk), Err(WalError::Deleted { .. })));
}

#[test]
fn a_misnamed_segment_is_reported() {
    for name in ["wal/0000000000000000.log", "wal/0000000000000003.log", "wal/ffffffffffffffff.log"] {
        let (disk, _) = written();
        disk.misplace(FIRST, Some(name));
        let text = reopen(&disk).unwrap_err().to_string();
        assert!(text.contains(&name[4..]) || text.contains("newest segment is missing"), "{text}");
    }
}

#[test]
fn the_highest_index_is_refused() {
    let mut bytes = Vec::new();
    Record::Purged(LogPosition { index: u64::MAX, ..at(1, 0) }).write(&mut bytes);
    assert!(Record::read(&bytes).is_err());
}

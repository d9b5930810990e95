//! A migration ends at each of its disk operations in turn.

use super::*;
use crate::legacy::format_1::codec::identity::{Format, decode};
use crate::types::Vote;

const VOTE: Vote = Vote { term: 9, voted_for: Some(5), committed: false };

/// The files that matter, and a directory that also has those which a migration removes.
fn directory() -> (Files, Files) {
    let mut needed = recorded("checkpoint", "m0");
    add_segment(&mut needed, &[Record::Vote(VOTE)]);
    needed.extend(["member/marker", "wal/marker", "marker"].map(|path| (path.to_owned(), vec![1])));
    let unused =
        ["wal/0000000000000003.log", "wal/0000000000000000.spare", "wal/0000000000000007.log.format-2"];
    let mut all = needed.clone();
    all.extend(unused.map(|path| (path.to_owned(), needed[FIRST_SEGMENT].clone())));
    (needed, all)
}

/// The old build reads the identity first. If it accepts that, it must find all its data.
fn assert_whole_or_barred(disk: &MemoryDisk, needed: &Files) {
    let found = files_of(disk);
    match decode(&found["identity"]).expect("an intact identity") {
        Format::One(_) => assert!(needed.iter().all(|(path, content)| found.get(path) == Some(content))),
        Format::Switching { .. } => {
            assert!(identity::decode(&found["identity"]).is_err_and(|error| error.is_newer_format()))
        }
        Format::Later => {}
    }
}

/// The number of operations of an undisturbed migration, and its result.
fn undisturbed(all: &Files) -> (u64, Opened) {
    let disk = disk_with(all);
    migrated(&disk).expect("a migration");
    let steps = disk.operations();
    disk.cut(Loss::All);
    let (opened, _) = open(&disk);
    assert_eq!((opened.recovered.vote, opened.recovered.incarnation), (Some(VOTE), 4));
    let log: Vec<_> = opened.names.iter().filter(|name| name.starts_with("wal/")).collect();
    assert_eq!(log, [FIRST_SEGMENT, "wal/0000000000000002.log", "wal/marker"]);
    (steps, opened)
}

#[test]
fn a_power_cut_at_any_step_loses_nothing() {
    let (needed, all) = directory();
    let (steps, expected) = undisturbed(&all);
    for step in 1..=steps {
        for loss in [Loss::All, Loss::None].into_iter().chain((0..4).map(|seed| Loss::Some(step * 4 + seed)))
        {
            let disk = disk_with(&all);
            disk.fail_at(step);
            migrated(&disk).expect_err("the power is off");
            disk.cut(loss);
            assert_whole_or_barred(&disk, &needed);
            migrated(&disk).expect("the second attempt");
            assert_eq!(open(&disk).0, expected, "step {step}, {loss:?}");
        }
    }
}

/// The second attempt sees names that the first one has not synced.
#[test]
fn a_kill_at_any_step_and_a_later_power_cut_lose_nothing() {
    let (needed, all) = directory();
    let (steps, expected) = undisturbed(&all);
    for (first, second) in (1..=steps).flat_map(|first| (1..=8).map(move |second| (first, second))) {
        let disk = disk_with(&all);
        disk.fail_at(first);
        migrated(&disk).expect_err("the process is killed");
        disk.restart();
        disk.fail_at(second);
        // It may have fewer steps left.
        let _ = migrated(&disk);
        disk.cut(Loss::Some(first * 8 + second));
        assert_whole_or_barred(&disk, &needed);
        migrated(&disk).expect("the third attempt");
        assert_eq!(open(&disk).0, expected, "steps {first} and {second}");
    }
}

#[test]
fn a_disk_that_fills_up_at_any_step_keeps_the_old_files_and_gets_its_space_back() {
    let (needed, all) = directory();
    let ((steps, expected), mut refusals) = (undisturbed(&all), 0);
    for step in 1..=steps {
        let disk = disk_with(&all);
        disk.fill_at(step);
        if let Err(error) = migrated(&disk) {
            assert!(error.to_string().contains("free as much space"), "{error}");
            assert!(files_of(&disk) == needed, "step {step}: {:?}", disk.names());
            refusals += 1;
        }
        disk.cut(Loss::Some(step));
        disk.set_full(false);
        migrated(&disk).expect("there is space again");
        assert_eq!(open(&disk).0, expected, "step {step}");
    }
    assert!(refusals > steps / 2);
}

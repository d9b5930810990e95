//! Disks without space for the checkpoint.

use super::*;

#[test]
fn a_failed_save_loses_nothing_and_leaves_nothing() {
    let (disk, mut random) = (MemoryDisk::default(), 10);
    let mut member = saved_member(&disk, 9);
    let names = disk.names();
    disk.set_full(true);
    for _ in 0..3 {
        member.steps(100, &mut random).unwrap();
        let error = run(member.save()).unwrap().expect_err("the disk is full");
        assert!(error.is_disk_full(), "{error}");
        assert_same(&member.state, &member.model.state);
    }
    assert!(
        disk.names().iter().all(|name| names.contains(name) || name.ends_with(".tmp")),
        "{:?}",
        disk.names()
    );
    disk.set_full(false);
    run(member.save()).unwrap().expect("there is space");
    let (saved, physical) = (member.model.clone(), member.state.view().record_count());
    drop(member);
    assert_eq!(Member::reopen(&disk, SMALL, &saved).state.view().record_count(), physical);
}

#[test]
fn a_save_that_fills_the_disk_halfway_gives_its_space_back() {
    let table_bytes = |disk: &MemoryDisk| {
        let mut bytes = 0;
        for name in disk.names().iter().filter(|name| !name.ends_with(".tmp")) {
            disk.damage(name, |content| bytes += content.len());
        }
        bytes
    };
    for step in 1.. {
        let disk = MemoryDisk::default();
        let mut member = Member::new(&disk, Sizes { table_bytes: 100_000, ..SMALL });
        member.steps(100, &mut 9).unwrap();
        run(member.save()).unwrap().expect("there is space");
        member.steps(10, &mut 1).unwrap();
        let before = table_bytes(&disk);
        disk.fill_at(disk.operations() + step);
        if run(member.save()).unwrap().is_ok() {
            return assert!(step > 2, "no save has failed halfway");
        }
        assert_eq!(table_bytes(&disk), before, "at operation {step}");
    }
}

#[test]
fn a_save_whose_sync_finds_the_disk_full_is_written_anew() {
    for step in 1.. {
        let disk = MemoryDisk::default();
        let mut member = saved_member(&disk, 9);
        member.steps(30, &mut 1).unwrap();
        disk.fail_full_syncs();
        disk.fill_at(disk.operations() + step);
        let Err(error) = run(member.save()).unwrap() else {
            return assert!(step > 2, "no save has failed halfway");
        };
        assert!(error.is_disk_full(), "at operation {step}: {error}");
        disk.set_full(false);
        run(member.save()).unwrap().expect("there is space");
        let saved = member.model.clone();
        drop(member);
        disk.cut(crate::runtime::memory::Loss::All);
        Member::reopen(&disk, SMALL, &saved);
    }
}

#[test]
fn a_start_on_a_full_disk_finds_the_last_save() {
    let disk = MemoryDisk::default();
    let mut member = saved_member(&disk, 9);
    let saved = member.model.clone();
    disk.set_full(true);
    member.steps(100, &mut 1).unwrap();
    run(member.save()).unwrap().expect_err("the disk is full");
    drop(member);
    Member::reopen(&disk, SMALL, &saved);
}

//! Restarts of the process without a power cut: unsynced changes are visible, but not durable.

use super::*;

/// The last process may have ended between a rename and the sync of the folder. A power cut after the next
/// start must not undo the rename.
#[test]
fn a_loaded_checkpoint_survives_a_power_cut() {
    let steps = run_until_cut(&MemoryDisk::default(), &Arc::default(), &mut 3, 0, "not killed");
    for step in 1..=steps {
        let (disk, allowed, mut random) = (MemoryDisk::default(), Arc::default(), 3);
        run_until_cut(&disk, &allowed, &mut random, step, "killed");
        disk.restart();
        let applied = || run(open(&disk)).unwrap().1.map(|loaded| loaded.applied);
        let loaded = applied();
        disk.cut(Loss::All);
        assert_eq!(applied(), loaded, "killed at {step} of {steps}");
    }
}

/// After a failed sync the next start copies the file. The copy survives a power cut, also if earlier starts
/// were interrupted at any disk operation.
#[test]
fn a_suspect_file_is_copied_before_it_is_loaded() {
    let (disk, mut random) = (MemoryDisk::default(), 5);
    let mut member = Member::new();
    let (mut checkpoint, _) = run(open(&disk)).unwrap();
    (0..50).for_each(|_| member.step(&mut random));
    run(member.save(&mut checkpoint)).unwrap().unwrap();
    drop(checkpoint);
    disk.lose_sync("checkpoint/state.redb");
    failed_sync::mark::<Memory>(&disk.subdirectory(DIRECTORY));
    let mut step = 1;
    let loaded = loop {
        disk.fail_at(step);
        let opened = run(Checkpoint::<Memory>::open(disk.clone())).unwrap();
        disk.restart();
        match opened {
            Ok((_, loaded)) => break loaded,
            Err(_) => step += 1,
        }
    };
    assert_same(&member.state, &loaded.expect("it was saved").state);
    assert_eq!(disk.names(), ["checkpoint/state.redb"]);
    disk.cut(Loss::All);
    let (_, loaded) = run(open(&disk)).unwrap();
    assert_same(&member.state, &loaded.expect("it is still there").state);
}

#[test]
fn a_failed_sync_of_the_first_checkpoint_does_not_fail_the_next_one() {
    let (disk, mut random) = (MemoryDisk::default(), 5);
    drop(run(open(&disk)).unwrap());
    failed_sync::mark::<Memory>(&disk.subdirectory(DIRECTORY));
    let (mut member, (mut checkpoint, _)) = (Member::new(), run(open(&disk)).unwrap());
    (0..50).for_each(|_| member.step(&mut random));
    run(member.save(&mut checkpoint)).unwrap().expect("saved");
    assert_eq!(disk.names(), ["checkpoint/state.redb"]);
}

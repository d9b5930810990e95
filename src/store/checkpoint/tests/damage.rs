//! Changed bytes in the files of a checkpoint.

use super::*;

/// Flips a bit, or flips it back.
fn flip(disk: &MemoryDisk, name: &str, at: usize) {
    disk.damage(name, |bytes| bytes[at] ^= 1 << (at % 8));
}

fn length(disk: &MemoryDisk, name: &str) -> usize {
    let mut length = 0;
    disk.damage(name, |bytes| length = bytes.len());
    length
}

/// Whether a scrub of all files finds anything.
fn scrub_finds_damage(member: &mut Member) -> bool {
    let mut is_found = run(member.tables.needs_save_to_repair()).unwrap();
    for number in member.tables.numbers() {
        let mut scrub = member.tables.begin_scrub(number).expect("it is listed");
        is_found |= std::iter::from_fn(|| scrub.step()).any(|findings| !findings.corrupt.is_empty());
    }
    is_found || member.tables.layout.tables.iter().any(|table| table.claim.open.is_damaged())
}

#[test]
fn no_changed_byte_is_served_and_the_scrub_finds_each_that_matters() {
    let disk = MemoryDisk::default();
    let saved = saved_member(&disk, 7).model;
    let (mut refused, mut unread) = (0, 0);
    for name in disk.names() {
        for at in (0..length(&disk, &name)).step_by(7) {
            let mut running = Member::reopen(&disk, SMALL, &saved);
            flip(&disk, &name, at);
            let is_found = scrub_finds_damage(&mut running);
            let opened = run(Member::open(&disk, SMALL, std::slice::from_ref(&saved))).unwrap();
            match opened.map(|member| contents(&member.state.view())) {
                Ok(Ok(found)) => assert_eq!(Ok(found), contents(&saved.state.view())),
                Ok(Err(error)) => {
                    assert!(is_found && error.contains("of key \"key-"), "{name} at {at}: {error}");
                    unread += 1;
                }
                Err(error) => {
                    assert!(
                        is_found && error.is_damage() && !error.is_newer_format(),
                        "{name} at {at}: {error}"
                    );
                    refused += 1;
                }
            }
            flip(&disk, &name, at);
        }
    }
    assert!(refused > 50 && unread > 50, "{refused} {unread}");
}

#[test]
fn corrupt_indexes_and_a_corrupt_manifest_are_written_anew_from_memory() {
    let disk = MemoryDisk::default();
    let mut member = saved_member(&disk, 7);
    assert!(!scrub_finds_damage(&mut member));
    disk.names().iter().for_each(|name| flip(&disk, name, length(&disk, name) - 1));
    assert!(scrub_finds_damage(&mut member));
    while run(member.rewrite(Thoroughness::Usual, async |_| Ok(()))).unwrap().unwrap() {
        run(member.save()).unwrap().unwrap();
    }
    assert!(!scrub_finds_damage(&mut member));
    let saved = member.model.clone();
    drop(member);
    Member::reopen(&disk, SMALL, &saved);
}

#[test]
fn a_failed_read_is_not_mistaken_for_a_damaged_copy() {
    for suffix in [".table", "/manifest"] {
        let disk = MemoryDisk::default();
        run(saved_member(&disk, 7).tables.update_copies(false)).unwrap();
        let name = disk.names().into_iter().rfind(|name| name.ends_with(suffix)).expect("a file");
        flip(&disk, &name, length(&disk, &name) - 1);
        let mut failed_reads = 0;
        let repair = loop {
            disk.fail_read_after(failed_reads);
            match run(plan_repair::<Memory>(&disk, None)).unwrap() {
                Ok(repair) => break repair,
                Err(error) => assert!(error.is_inconclusive(), "{name}: {error}"),
            }
            failed_reads += 1;
        };
        assert!(repair.is_some() && failed_reads > 2, "{name}: {repair:?} after {failed_reads} failed reads");
    }
}

#[test]
fn a_damaged_database_of_format_2_is_refused_or_loads_its_state() {
    let (disk, mut random, mut model) = (MemoryDisk::default(), 7, Model::default());
    model.steps(120, &mut random);
    convert::save_in_format_2(&disk, &model);
    const PATH: &str = "checkpoint/state.redb";
    let (mut good, mut refused) = (Vec::new(), 0);
    disk.damage(PATH, |bytes| good.clone_from(bytes));
    for _ in 0..600 {
        let mut bad = good.clone();
        let near = if draw(&mut random).is_multiple_of(2) { 12_288 } else { bad.len() };
        let (at, count) = (draw(&mut random) as usize % near, 1 << (draw(&mut random) % 12));
        let fill = draw(&mut random) as u8;
        bad.iter_mut().skip(at).take(count).for_each(|byte| *byte = fill);
        disk.damage(PATH, |bytes| *bytes = bad);
        match run(crate::legacy::peek_state::<Memory>(&disk)).unwrap() {
            Ok(loaded) => assert_same(&loaded.expect("the checkpoint is there").state, &model.state),
            Err(error) => {
                assert!(!error.to_string().contains('\n') && !error.is_io(), "{error}");
                refused += 1;
            }
        }
    }
    assert!(refused > 80, "{refused}");
}

#[test]
fn a_rebuild_never_takes_installed_tables_for_those_of_an_interrupted_snapshot() {
    let (disk, mut leader) = (MemoryDisk::default(), Model::default());
    leader.steps(200, &mut 7);
    let mut member = Member::new(&disk, SMALL);
    for record in leader.state.view().physical_records_from(Revision::default()) {
        member.incoming.add(std::slice::from_ref(record), Encoding::Compressed).unwrap();
        run(member.incoming.list_full_tables()).unwrap().unwrap();
    }
    let (staged, index) = (member.incoming.stage().unwrap(), leader.index);
    run(member.tables.install(&leader.state.view(), position(index), membership(index), &staged))
        .unwrap()
        .unwrap();
    // The process ends before it removes the list.
    drop((member, staged));
    assert!(disk.names().contains(&"checkpoint/incoming".to_owned()));
    let resumes =
        || !run(Tables::<Memory>::beside_corrupt(&disk, SMALL.table_bytes)).unwrap().unwrap().1.is_empty();
    assert!(!resumes());
    drop(Member::reopen(&disk, SMALL, &leader));
    flip(&disk, "checkpoint/manifest", 20);
    assert!(!resumes());
}

//! Tables that an import writes before its state exists.

use super::*;

/// A model without physical compaction, so that it has all records of its earlier states.
fn models(seed: u64) -> (Model, Model) {
    let (mut older, mut random) = (Model::default(), seed);
    older.steps(150, &mut random);
    let mut newer = older.clone();
    newer.steps(30, &mut random);
    (older, newer)
}

/// Copies of the records of `model`, with large values that can leave memory.
fn copies(model: &Model) -> Vec<KeyValue> {
    set_inline_bytes(SMALL.inline_bytes);
    let copy = |record: KeyValue| KeyValue::new(record.fields(), record.key(), record.value());
    model.state.view().physical_records(0).map(copy).collect()
}

fn draft_of(member: &Member, records: &[KeyValue]) -> Draft<Memory> {
    let mut draft = member.tables.begin_draft();
    for record in records {
        draft.add(record, &record.fetch(Reads::Cached).expect("in memory"));
    }
    draft
}

#[test]
fn an_import_is_whole_whatever_its_draft_has() {
    let spoilers: [fn(&mut Draft<Memory>, &KeyValue); 3] = [
        |_, _| {},
        |draft, _| draft.discard(),
        |draft, first| draft.add(first, &first.fetch(Reads::Cached).expect("in memory")),
    ];
    for (seed, spoil) in (0..).zip(spoilers) {
        let (disk, (older, newer)) = (MemoryDisk::default(), models(seed));
        let (mut member, records) = (Member::new(&disk, SMALL), copies(&newer));
        let mut draft = draft_of(&member, &records[..older.state.view().record_count()]);
        let written: Vec<String> = disk.names().into_iter().filter(|it| it.ends_with(".table")).collect();
        spoil(&mut draft, &records[0]);
        let leases = newer.state.view().lease_records().collect::<Vec<_>>();
        let state = State::restore(newer.state.meta(), leases, records.into_iter()).expect("a whole state");
        let (view, drafted) = (state.view(), draft.finish().expect("there is space"));
        let saved =
            member.tables.save_imported(&view, position(newer.index), membership(newer.index), drafted);
        run(saved).unwrap().expect("there is space");
        let kept = written.iter().filter(|name| disk.names().contains(name)).count();
        assert!(written.len() > 1);
        assert_eq!(kept, if seed == 0 { written.len() } else { 0 }, "only a good draft is used");
        assert!(view.records().all(|record| record.summary().is_none() || record.place().is_some()));
        assert_same(&state, &newer.state);
        drop((member, state, view));
        Member::reopen(&disk, SMALL, &newer);
    }
}

#[test]
fn a_snapshot_continues_behind_a_draft() {
    let (disk, (older, newer)) = (MemoryDisk::default(), models(7));
    let draft = draft_of(&Member::new(&disk, SMALL), &copies(&older));
    run(draft.leave_as_incoming()).unwrap().expect("there is space");
    let mut member = Member::new(&disk, SMALL);
    let missing =
        newer.state.view().records().filter(|it| it.revision().main > older.state.revision()).count();
    assert!(run(member.receive(&newer, missing)).unwrap().expect("there is space"), "older records are sent");
    drop(member);
    Member::reopen(&disk, SMALL, &newer);
}

#[test]
fn a_draft_reports_a_full_disk_although_space_has_returned() {
    let (disk, records) = (MemoryDisk::default(), copies(&models(3).0));
    let (member, (last, earlier)) = (Member::new(&disk, SMALL), records.split_last().expect("some records"));
    disk.set_full(true);
    let mut draft = draft_of(&member, earlier);
    disk.set_full(false);
    draft.add(last, &last.fetch(Reads::Cached).expect("in memory"));
    assert!(draft.finish().is_err_and(|error| error.is_disk_full()));
}

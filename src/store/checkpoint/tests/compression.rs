//! What compression costs readers, and how tables change their encoding.

use super::*;

/// Blocks of 512 kB.
const SIZES: Sizes = Sizes { table_bytes: 4 << 20, cache_bytes: 0, inline_bytes: 512 };
const KEYS: u64 = 2000;

/// Writes all keys in an order that is unlike theirs, and saves them.
fn fill(member: &mut Member) {
    set_inline_bytes(SIZES.inline_bytes);
    for number in (0..KEYS).map(|at| at * 617 % KEYS) {
        let (key, value) = (format!("key-{number:04}"), format!("the value of {number:04}, ").repeat(200));
        let put = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
        member.apply(Command::Put(put)).unwrap();
    }
    run(member.save()).unwrap().unwrap();
}

fn compressed_member(disk: &MemoryDisk) -> Member {
    let mut member = Member::new(disk, SIZES);
    member.apply(Command::RaiseLevel(COMPRESSION_LEVEL)).unwrap();
    fill(&mut member);
    member
}

fn table_bytes(member: &Member) -> u64 {
    member.tables.layout.tables.iter().map(|table| table.length).sum()
}

/// Rewrites what is due, and returns the greatest size of the tables after a step.
fn rewrite_all(member: &mut Member) -> u64 {
    let mut most = 0;
    run(member.save()).unwrap().unwrap();
    while run(member.rewrite(Thoroughness::Usual, async |_| Ok(()))).unwrap().unwrap() {
        run(member.save()).unwrap().unwrap();
        most = most.max(table_bytes(member));
    }
    most
}

#[test]
fn a_scan_in_either_order_decompresses_each_pack_once() {
    let disk = MemoryDisk::default();
    let saved = compressed_member(&disk).model;
    for is_by_key in [false, true] {
        let member = run(Member::open(&disk, SIZES, std::slice::from_ref(&saved))).unwrap().unwrap();
        let mut records: Vec<KeyValue> = member.state.view().records().collect();
        if is_by_key {
            records.sort_by(|left, right| left.key().cmp(right.key()));
        }
        records.iter().for_each(|record| drop(record.fetch(Reads::Blocking).unwrap()));
        let packs: std::collections::BTreeSet<_> = records.iter().map(|it| it.pack_id().unwrap()).collect();
        let cache = member.tables.activity().packs.clone();
        assert_eq!(cache.decompressions(), packs.len() as u64);
        assert!(packs.len() < KEYS as usize / 10 && cache.bytes() > 0);
        (0..2).for_each(|_| run(member.tables.sweep()).unwrap());
        assert_eq!(cache.bytes(), 0, "packs go when the scan has ended");
    }
}

#[test]
fn a_changed_byte_costs_the_values_of_one_pack() {
    let disk = MemoryDisk::default();
    let member = compressed_member(&disk);
    let name = disk.names().into_iter().find(|name| name.ends_with(".table")).expect("a table");
    disk.damage(&name, |bytes| bytes[20] ^= 1);
    let view = member.state.view();
    let lost: Vec<_> = view.records().filter_map(|record| record.fetch(Reads::Blocking).err()).collect();
    assert!((2..20).contains(&lost.len()) && lost.iter().all(|unread| unread.is_damage()), "{}", lost.len());
    assert!(lost.iter().all(|unread| unread.record.pack_id() == lost[0].record.pack_id()));
}

#[test]
fn tables_are_converted_one_by_one_after_an_upgrade_and_for_a_downgrade() {
    let disk = MemoryDisk::default();
    let mut member = Member::new(&disk, SIZES);
    fill(&mut member);
    let (plain_bytes, activity) = (table_bytes(&member), member.tables.activity());
    assert!(rewrite_all(&mut member) == 0 && !activity.is_compressed(), "not all members could read them");

    member.apply(Command::RaiseLevel(COMPRESSION_LEVEL)).unwrap();
    assert!(rewrite_all(&mut member) < plain_bytes && table_bytes(&member) < plain_bytes / 10);
    assert!(activity.is_compressed());

    member.apply(downgrade()).unwrap();
    run(member.save()).unwrap().unwrap();
    assert!(activity.is_compressed(), "the member is not ready for the older release");
    rewrite_all(&mut member);
    assert!(!activity.is_compressed());
    let saved = member.model.clone();
    drop(member);
    Member::reopen(&disk, SIZES, &saved);
}

#[test]
fn a_downgrade_overtakes_a_rewrite_that_compresses() {
    let mut member = Member::new(&MemoryDisk::default(), SIZES);
    fill(&mut member);
    member.apply(Command::RaiseLevel(COMPRESSION_LEVEL)).unwrap();
    run(member.save()).unwrap().unwrap();
    let meanwhile = async |member: &mut Member| {
        member.apply(downgrade())?;
        member.save().await
    };
    assert!(run(member.rewrite(Thoroughness::Usual, meanwhile)).unwrap().unwrap());
    run(member.save()).unwrap().unwrap();
    assert!(!member.tables.activity().is_compressed());
}

//! Counts agree with a walk, and need no more than a short one.

use proptest::collection::vec;
use proptest::prelude::*;

use super::BLOCK_RECORDS;
use super::buckets::MAX_KEYS;
use crate::state::mvcc::{RangeCursor, Store, Write};
use crate::types::{KeyRange, RangeRequest, SortOrder, Steps};

fn key(number: u16) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

/// One revision that puts (`true`) and deletes keys.
fn write(store: &mut Store, changes: impl IntoIterator<Item = (u16, bool)>) {
    let mut write = Write::default();
    for (number, is_put) in changes {
        match is_put {
            true => store.put(&mut write, &key(number), b"value", 0),
            false => store.delete(&mut write, &key(number)),
        }
    }
    store.commit(&write);
}

#[derive(Clone, Debug)]
enum Step {
    Write(Vec<(u16, bool)>),
    DeleteRun(u16),
    /// To this many revisions before the newest.
    Compact(i64),
    Remove(usize),
    Restore,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => vec((0..60_u16, prop::bool::weighted(0.7)), 1..12).prop_map(Step::Write),
        1 => (0..60_u16).prop_map(Step::DeleteRun),
        2 => (0..10_i64).prop_map(Step::Compact),
        3 => (1..100_usize).prop_map(Step::Remove),
        1 => Just(Step::Restore),
    ]
}

fn take(store: &mut Store, step: Step) {
    match step {
        Step::Write(changes) => write(store, changes),
        Step::DeleteRun(first) => write(store, (first..first + 30).map(|number| (number, false))),
        // It may be compacted already.
        Step::Compact(back) => _ = store.compact((store.revision() - back).max(1)),
        Step::Remove(records) => drop(store.remove_compacted(records)),
        Step::Restore => {
            let records = store.physical_records(0).cloned();
            let restored = Store::restore(store.revision(), store.compact_revision(), records, |_| {});
            *store = restored.expect("a valid history");
        }
    }
}

proptest! {
    #[test]
    fn a_page_has_the_count_of_the_whole_range(steps in vec((step(), 0..60_u16, 0..70_u16, 0..4_i64), 1..60)) {
        let mut store = Store::default();
        for (step, first, end, limit) in steps {
            take(&mut store, step);
            let range = KeyRange::new(key(first), if end < 60 { key(end) } else { vec![0] });
            for revision in store.compact_revision().max(1)..=store.revision() {
                let whole = RangeRequest { revision, ..RangeRequest::newest(range.clone()) };
                let page = RangeRequest { limit, count_only: limit == 0, ..whole.clone() };
                let [whole, page] = [whole, page].map(|it| store.range(&it, store.revision()).expect("readable"));
                prop_assert_eq!(page.count, whole.kvs.len() as i64);
                prop_assert_eq!(&page.kvs[..], &whole.kvs[..whole.kvs.len().min(limit as usize)]);
            }
        }
    }
}

#[test]
fn a_page_examines_few_keys_at_any_revision() {
    let mut store = Store::default();
    (0..5000).for_each(|number| write(&mut store, [(2 * number, true)]));
    let held = store.revision();
    (0..5000).for_each(|number| write(&mut store, [(2 * number + 1, true), (4 * number, false)]));
    for (revision, count) in [(held, 5000), (0, 7500)] {
        for sort_order in [SortOrder::None, SortOrder::Ascend] {
            let range = KeyRange::new(vec![0], vec![0]);
            let request = RangeRequest { revision, sort_order, limit: 2, ..RangeRequest::newest(range) };
            let mut cursor = RangeCursor::new(&store, &request, store.revision()).expect("readable");
            let mut turns = 0;
            while !cursor.is_done() {
                let mut steps = Steps::new(100);
                cursor.step(&store, &mut steps, |_| true);
                assert!(steps.used() < 200);
                turns += 1;
            }
            assert_eq!((cursor.count(), turns > 10), (count, revision == held), "later blocks take steps");
            assert!(cursor.examined as usize <= 6 + 2 * MAX_KEYS + BLOCK_RECORDS);
        }
    }
}

#[test]
fn the_blocks_of_a_large_revision_are_freed_with_its_records() {
    let mut store = Store::default();
    write(&mut store, (0..1000).map(|number| (number, true)));
    store.compact(store.revision()).expect("a compaction");
    let blocks = store.counts.blocks.len();
    store.remove_compacted(BLOCK_RECORDS);
    assert!(store.counts.blocks.len() >= blocks - 2);
}

#[test]
fn joins_go_on_where_their_steps_have_ended() {
    let mut store = Store::default();
    write(&mut store, (0..20_000).map(|number| (number, true)));
    write(&mut store, (0..20_000).map(|number| (number, false)));
    let mut lengths = Vec::new();
    for _ in 0..3 {
        write(&mut store, [(0, true)]);
        store.compact(store.revision()).expect("a compaction");
        store.remove_compacted(usize::MAX);
        lengths.push(store.counts.buckets.len());
    }
    assert!(lengths[0] > 1000 && lengths[2] == 1, "{lengths:?}");
}

#[test]
fn compaction_frees_the_counts_of_keys_that_are_gone() {
    let mut store = Store::default();
    for is_put in [true, false] {
        (0..1000).for_each(|number| write(&mut store, [(number, is_put)]));
    }
    assert!(store.counts.buckets.len() >= 1000 / MAX_KEYS);
    store.compact(store.revision()).expect("a compaction");
    while store.remove_compacted(100).more {}
    assert_eq!((store.counts.buckets.len(), store.counts.blocks.len()), (1, 0));
}

//! Estimates and allowances count a whole transaction, in the unit that costs.

use std::sync::{Arc, Mutex};

use super::*;
use crate::state::{MANY_KEYS, Preview};
use crate::types::{
    Compare, CompareResult, CompareTarget, Disposal, Reads, RequestOp, Steps, TxnRequest, Unwanted,
};

const KEYS: usize = 20;

fn filled(keys: usize) -> State {
    let mut state = State::new();
    (0..keys).for_each(|number| drop(put(&mut state, &format!("k{number:05}"), "v")));
    state
}

fn compare(key: &str, end: &str, target: CompareTarget) -> Compare {
    Compare { range: range_of(key, end), result: CompareResult::Less, target }
}

fn comparing(compare: Compare, count: usize) -> TxnRequest {
    TxnRequest { compare: vec![compare; count], ..Default::default() }
}

fn all_keys() -> Compare {
    compare("k", "l", CompareTarget::Version(9))
}

fn doing(op: RequestOp, count: usize) -> TxnRequest {
    TxnRequest { success: vec![op; count], ..Default::default() }
}

fn envelope(txn: TxnRequest) -> Envelope {
    Envelope { request_id: RequestId::default(), caller: None, client: None, command: Command::Txn(txn) }
}

#[test]
fn parts_add_up_across_branches_and_levels() {
    let mut state = filled(KEYS);
    put(&mut state, "large", &"v".repeat(30_000));
    (0..KEYS).for_each(|number| drop(put(&mut state, &format!("gone{number}"), "v")));
    delete(&mut state, "gone", "gonf");
    let keeping = PutRequest { ignore_value: true, ..put_request("large", "") };
    let compares = [
        all_keys(),
        compare("gone", "gonf", CompareTarget::Version(9)),
        compare("large", "", CompareTarget::Value("w".into())),
    ];
    let changes = [
        RequestOp::DeleteRange(delete_request("k", "l")),
        RequestOp::DeleteRange(delete_request("gone", "gonf")),
        RequestOp::Put(keeping),
        RequestOp::Put(put_request("a", "")),
        RequestOp::Range(read("a", "")),
    ];
    let compares = compares.map(|it| (comparing(it, 1), (true, false)));
    for (part, expected) in compares.into_iter().chain(changes.map(|it| (doing(it, 1), (false, true)))) {
        assert!(!state.cost(&Command::Txn(part.clone())).is_long(), "{part:?}");
        let inner = RequestOp::Txn(doing(RequestOp::Txn(part), 8));
        let cost = state.cost(&Command::Txn(TxnRequest { failure: vec![inner; 8], ..Default::default() }));
        assert_eq!((cost.compares_many(), cost.changes_many()), expected);
        assert!(cost.steps() < 2 * Steps::LONG, "an estimate ends with its allowance");
    }
}

#[test]
fn a_read_only_transaction_has_one_allowance() {
    let mut state = filled(KEYS);
    let old = state.revision();
    (0..KEYS).for_each(|number| drop(put(&mut state, &format!("k{number:05}"), "new")));
    let view = state.view();
    let fits = |txn: TxnRequest| {
        Steps::within(10 * KEYS, |steps| view.try_txn(&txn, usize::MAX, Reads::Cached, steps)).is_some()
    };
    assert_eq!([1, 10].map(|count| fits(comparing(all_keys(), count))), [true, false]);
    assert_eq!([5, 10].map(|count| fits(doing(RequestOp::Range(all_at(0)), count))), [true, false]);
    assert!(!fits(doing(RequestOp::Range(all_at(old)), 5)), "an old revision takes more");
}

#[test]
fn ranges_whose_steps_have_ended_can_be_read_again() {
    let (mut state, mut txn) = (filled(KEYS), doing(RequestOp::Range(all_at(0)), 3));
    txn.success.push(RequestOp::Put(put_request("a", "")));
    let expected = state.clone().apply(&envelope(txn.clone())).response;
    let mut applied = state.apply_deferring(&envelope(txn));
    let mut attempt =
        |limit| Steps::within(limit, |steps| applied.read_ranges_within(99, Reads::Cached, steps));
    assert!(attempt(2 * KEYS).is_none() && attempt(4 * KEYS).is_some());
    assert_eq!(applied.response, expected);
}

#[test]
fn a_preview_ends_at_long_work() {
    let begin = |state: &State, txn| {
        let envelope = envelope(txn);
        Preview::begin(state.clone(), &envelope, &state.resolve(&envelope, Reads::Cached).expect("in memory"))
    };
    let mut state = filled(1000);
    let deleting = |count| doing(RequestOp::DeleteRange(delete_request("k005", "l")), count);
    let (preview, _) = begin(&state, deleting(1)).expect("a preview");
    let then = |count| {
        preview.clone().then(&envelope(comparing(compare("k", "k001", CompareTarget::Version(9)), count)))
    };
    assert_eq!([1, 10].map(|count| then(count).is_some()), [true, false]);
    assert!(begin(&state, doing(RequestOp::Put(put_request("a", "")), 5000)).is_none());
    delete(&mut state, "k", "k00999");
    assert_eq!([10, 100].map(|count| begin(&state, deleting(count)).is_some()), [true, false], "tombstones");
}

#[test]
fn only_old_copies_are_freed_apart() {
    let (mut state, taken) = (filled(MANY_KEYS), Arc::new(Mutex::new(Vec::<Unwanted>::new())));
    let queue = taken.clone();
    *state.disposal() = Disposal::new(move |unwanted| queue.lock().expect("no panic").push(unwanted));
    let count = || taken.lock().expect("no panic").len();
    let (view, applied) =
        (state.view(), state.apply_deferring(&envelope(doing(RequestOp::Range(all_at(0)), 1))));
    state.disposal().advance(Steps::LONG - 1);
    let recent = state.view();
    state.disposal().advance(1);
    drop((recent, view.clone()));
    assert_eq!(count(), 0);
    drop((view, applied));
    assert_eq!(count(), 2);
}

#[test]
fn a_view_without_compacted_records_has_the_same_state() {
    let mut state = filled(KEYS);
    delete(&mut state, "k", "k0001");
    let revision = put(&mut state, "k00015", "new").revision;
    compact(&mut state, revision).expect("a compaction");
    let (view, removed) = (state.view(), state.view().without_compacted());
    assert!(removed.has_removed_compacted() && removed.physical_records(0).eq(view.records()));
    assert_eq!(removed.meta(), view.meta());
}

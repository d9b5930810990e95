//! Estimates of memory against what commands then do.

use super::{apply, delete_request, put, put_request, range_of};
use crate::state::{Growth, State};
use crate::types::{
    Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Compare, CompareResult, CompareTarget, Envelope,
    LeaseTick, PutRequest, Reads, RequestId, RequestOp, TxnRequest,
};

/// The estimate for the tombstone of a key of four bytes.
const TOMBSTONE: u64 = 293;

/// Ten keys for each of the leases 0 (none) to 3, whose TTL is their id.
fn state() -> State {
    let mut state = State::new();
    for lease in 0..4 {
        apply(&mut state, Command::LeaseGrant { id: lease, ttl: lease });
        for n in 0..10 {
            apply(
                &mut state,
                Command::Put(PutRequest { lease, ..put_request(&format!("k{lease}/{n}"), "v") }),
            );
        }
    }
    apply(&mut state, tick(0, &[]));
    state
}

fn tick(clock_ms: u64, renewed: &[i64]) -> Command {
    Command::LeaseTick(LeaseTick { term: 1, clock_ms, renewed: renewed.to_vec() })
}

fn envelope(command: Command) -> Envelope {
    Envelope { request_id: RequestId::default(), caller: None, client: None, command }
}

fn deleting(key: &str, end: &str) -> RequestOp {
    RequestOp::DeleteRange(delete_request(key, end))
}

#[test]
fn every_deleted_key_counts_once() {
    let nested = RequestOp::Txn(TxnRequest { success: vec![deleting("k0/5", "k2")], ..Default::default() });
    let overlapping = vec![deleting("k0", "k1"), nested, deleting("k0/1", ""), deleting("k3/1", "")];
    let cases = [
        (Command::DeleteRange(delete_request("k1", "\0")), 30, 30),
        (Command::Txn(TxnRequest { success: overlapping, ..Default::default() }), 21, 11),
        (Command::LeaseRevoke { id: 2 }, 10, 10),
        (tick(1000, &[]), 0, 0),
        (tick(2500, &[]), 20, 20),
        (tick(2500, &[1]), 10, 10),
    ];
    for (command, keys, leased) in cases {
        let (mut state, envelope) = (state(), envelope(command));
        let expected = Growth { puts: 0, deletes: keys * TOMBSTONE, leased: leased * TOMBSTONE };
        assert_eq!((Growth::at_most(&envelope.command), state.growth(&envelope)), (None, expected));
        assert_eq!(state.apply(&envelope).events.len() as u64, keys);
        assert_eq!(state.view().expiry_bytes(), (30 - leased) * TOMBSTONE);
    }
}

#[test]
fn both_branches_count_until_the_transaction_is_applied() {
    let (result, target) = (CompareResult::Equal, CompareTarget::Version(7));
    let command = Command::Txn(TxnRequest {
        compare: vec![Compare { range: range_of("k0/0", ""), result, target }],
        success: vec![deleting("k0", "k3")],
        failure: vec![deleting("k3", "k4")],
    });
    assert_eq!(state().view().growth(&command, None, None).deletes, 40 * TOMBSTONE);
    assert_eq!(state().growth(&envelope(command)).deletes, 10 * TOMBSTONE);
}

#[test]
fn a_put_that_keeps_its_value_copies_it() {
    let mut state = State::new();
    put(&mut state, "k", &"v".repeat(100_000));
    let command = Command::Put(PutRequest { ignore_value: true, ..put_request("k", "") });
    assert_eq!(Growth::at_most(&command), None);
    assert!(state.growth(&envelope(command)).puts > 200_000, "the copy, and the value that is read for it");
}

#[test]
fn refused_and_repeated_commands_take_nothing() {
    let mut state = state();
    let numbered = Envelope { client: Some((1, 1)), ..envelope(Command::Put(put_request("k", "v"))) };
    assert!(state.growth(&numbered).puts > 0);
    state.apply(&numbered);
    assert_eq!(state.growth(&numbered), Growth::default());
    let alarm = Alarm { kind: AlarmKind::NO_SPACE, member: 1, cause: AlarmCause::Operator };
    apply(&mut state, Command::Alarm(AlarmChange::Raise(alarm)));
    assert_eq!(state.growth(&envelope(numbered.command)), Growth::default());
}

#[test]
fn refused_and_repeated_commands_read_nothing() {
    let mut state = State::new();
    put(&mut state, "k", &"v".repeat(1000));
    let keep = PutRequest { ignore_value: true, ..put_request("k", "") };
    let txn = Command::Txn(TxnRequest { success: vec![RequestOp::Put(keep.clone())], ..Default::default() });
    let kept_bytes = |state: &State, envelope: &Envelope| {
        state.resolve(envelope, Reads::Cached).expect("all is in memory").kept_bytes()
    };
    for (sequence, command) in [(1, Command::Put(keep)), (2, txn.clone())] {
        let numbered = Envelope { client: Some((1, sequence)), ..envelope(command) };
        assert_eq!(kept_bytes(&state, &numbered), 1000);
        state.apply(&numbered);
        assert_eq!(kept_bytes(&state, &numbered), 0);
    }
    let alarm = Alarm { kind: AlarmKind::CORRUPT, member: 1, cause: AlarmCause::Operator };
    apply(&mut state, Command::Alarm(AlarmChange::Raise(alarm)));
    let plain = Command::Txn(TxnRequest { success: vec![deleting("k", "")], ..Default::default() });
    assert!(state.resolve(&envelope(plain), Reads::Cached).expect("no read").branches.is_empty());
}

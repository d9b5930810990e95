//! Exactly-once retries.

use super::*;
use crate::types::limits::{MAX_RETRY_CLIENTS, SAFEGUARDS_LEVEL};
use crate::types::{
    Caller, ClusterVersion, Compare, CompareResult, CompareTarget, DeleteRangeRequest, DowngradeStep, Error,
    KeyRange, RequestOp, Response, ResponseOp, TxnRequest, UserId,
};

fn numbered(state: &mut State, client: u64, sequence: u64, command: Command) -> super::super::Applied {
    numbered_by(state, 0, client, sequence, command)
}

/// A write of `user`. Authentication is off, so it needs no permission.
fn numbered_by(
    state: &mut State,
    user: UserId,
    client: u64,
    sequence: u64,
    command: Command,
) -> super::super::Applied {
    state.apply(&Envelope {
        request_id: RequestId::default(),
        caller: (user > 0).then_some(Caller { user, auth_revision: 1 }),
        client: Some((client, sequence)),
        command,
    })
}

fn put_of(key: &str, value: &str) -> PutRequest {
    let (key, value) = (key.as_bytes().to_vec().into(), value.as_bytes().to_vec().into());
    PutRequest { key, value, ..PutRequest::default() }
}

fn put(key: &str, value: &str) -> Command {
    Command::Put(put_of(key, value))
}

fn delete(key: &str) -> DeleteRangeRequest {
    DeleteRangeRequest { range: KeyRange::single(key.as_bytes().to_vec()), prev_kv: false }
}

fn version(state: &State, key: &str) -> i64 {
    state.store.get(key.as_bytes()).map_or(0, |record| record.fields().version)
}

#[test]
fn a_repeated_write_gets_the_first_response() {
    let mut state = State::new();
    let first = numbered(&mut state, 7, 1, put("a", "1"));
    numbered(&mut state, 8, 1, put("b", "1"));
    let digest = state.digest();
    let again = numbered(&mut state, 7, 1, put("a", "1"));
    assert_eq!((again.response, again.revision), (first.response, first.revision));
    assert!(again.events.is_empty());
    assert_eq!((version(&state, "a"), state.revision(), state.digest()), (1, 3, digest));
    // The next number is a new write. The outcome of the previous number is not stored any more.
    assert_eq!(numbered(&mut state, 7, 2, put("a", "2")).revision, 4);
    assert_eq!(numbered(&mut state, 7, 1, put("a", "1")).response, Err(Error::RetryTooOld));
    // The number belongs to another kind of write.
    let other = numbered(&mut state, 7, 2, Command::DeleteRange(delete("a")));
    assert_eq!(other.response, Err(Error::RetryMismatch));
    assert_eq!((version(&state, "a"), state.revision()), (2, 4));
    assert_eq!(state.recompute_digest(), state.digest());
}

#[test]
fn another_write_with_a_used_number_is_rejected() {
    let txn = |version, success, failure| {
        let (range, target) = (KeyRange::single(b"a".to_vec()), CompareTarget::Version(version));
        let compare = vec![Compare { range, result: CompareResult::Less, target }];
        Command::Txn(TxnRequest { compare, success, failure })
    };
    let op = |key| vec![RequestOp::Put(put_of(key, "1"))];
    let writes = [
        put("a", "1"),
        put("a", "2"),
        put("b", "1"),
        put("a1", ""),
        Command::DeleteRange(delete("a")),
        Command::DeleteRange(delete("b")),
        txn(5, op("a"), vec![]),
        txn(6, op("a"), vec![]),
        txn(5, op("b"), vec![]),
        txn(5, op("a"), op("b")),
    ];
    for first in &writes {
        let mut state = State::new();
        apply(&mut state, Command::RaiseLevel(SAFEGUARDS_LEVEL));
        let (response, digest) = (numbered(&mut state, 7, 1, first.clone()).response, state.digest());
        for second in &writes {
            let expected = if first == second { response.clone() } else { Err(Error::RetryMismatch) };
            assert_eq!(numbered(&mut state, 7, 1, second.clone()).response, expected, "{first:?} {second:?}");
        }
        assert_eq!((state.digest(), state.recompute_digest()), (digest, digest));
    }
}

#[test]
fn a_downgrade_keeps_outcomes_without_their_fingerprints() {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(SAFEGUARDS_LEVEL));
    numbered(&mut state, 7, 1, put("a", "1"));
    assert!(state.meta().retries[0].fingerprint.is_some());
    apply(&mut state, Command::Downgrade(DowngradeStep::Enable(ClusterVersion { major: 3, minor: 6 })));
    apply(&mut state, Command::Downgrade(DowngradeStep::LowerLevel));
    assert_eq!(state.meta().retries[0].fingerprint, None);
    assert_eq!(numbered(&mut state, 7, 1, put("a", "1")).revision, 2);
    assert_eq!(state.recompute_digest(), state.digest());
}

#[test]
fn deletes_and_transactions() {
    let mut state = State::new();
    for key in ["a", "b"] {
        numbered(&mut state, 1, u64::from(key.as_bytes()[0]), put(key, "x"));
    }
    let deleted = numbered(&mut state, 2, 1, Command::DeleteRange(delete("a")));
    let again = numbered(&mut state, 2, 1, Command::DeleteRange(delete("a")));
    assert_eq!((again.response, again.revision), (deleted.response, deleted.revision));
    let op = |key: &str| RequestOp::DeleteRange(delete(key));
    let success = vec![op("b"), RequestOp::Put(put_of("c", "1")), op("nothing")];
    let txn = || Command::Txn(TxnRequest { success: success.clone(), ..TxnRequest::default() });
    numbered(&mut state, 2, 2, txn());
    let again = numbered(&mut state, 2, 2, txn());
    let Ok(Response::Txn(response)) = again.response else { panic!("{again:?}") };
    let deleted: Vec<i64> = response
        .responses
        .iter()
        .map(|op| match op {
            ResponseOp::DeleteRange(_, response) => response.deleted,
            _ => -1,
        })
        .collect();
    assert_eq!((response.succeeded, deleted, again.revision), (true, vec![1, -1, 0], 5));
    assert_eq!((version(&state, "c"), state.recompute_digest()), (1, state.digest()));
}

#[test]
fn the_table_is_bounded_and_restored() {
    let mut state = State::new();
    let clients = MAX_RETRY_CLIENTS as u64 + 10;
    for client in 1..=clients {
        numbered(&mut state, client, 1, put("k", "v"));
        // Keeps the first client from being evicted.
        numbered(&mut state, 1, client + 1, put("k", "v"));
    }
    assert_eq!(state.clients.iter().count(), MAX_RETRY_CLIENTS);
    assert_eq!(state.recompute_digest(), state.digest());
    let records: Vec<_> = state.view().records().collect();
    let mut restored = State::restore(state.meta(), Vec::new(), records.into_iter()).expect("restores");
    assert_eq!(restored.digest(), state.digest());
    let revision = state.revision();
    for state in [&mut state, &mut restored] {
        // The last client is in the table, the second was evicted.
        assert_eq!(numbered(state, clients, 1, put("k", "v")).revision, revision - 1);
        assert_eq!(numbered(state, 2, 1, put("k", "v")).revision, revision + 1);
    }
    assert_eq!(restored.digest(), state.digest());
}

#[test]
fn users_have_clients_of_their_own() {
    let mut state = State::new();
    let half = MAX_RETRY_CLIENTS as u64 / 2;
    let first = numbered_by(&mut state, 5, 1, 1, put("a", "1"));
    assert_eq!(numbered_by(&mut state, 6, 1, 1, put("a", "2")).revision, first.revision + 1);
    for client in 2..=half {
        numbered_by(&mut state, 5, client, 1, put("b", "1"));
    }
    // A user with many clients does not evict those of others.
    for client in 2..=2 * MAX_RETRY_CLIENTS as u64 {
        numbered_by(&mut state, 6, client, 1, put("b", "1"));
    }
    assert_eq!(state.clients.iter().count(), MAX_RETRY_CLIENTS);
    let again = numbered_by(&mut state, 5, 1, 1, put("a", "1"));
    assert_eq!((again.revision, version(&state, "a")), (first.revision, 2));
    assert_eq!(state.recompute_digest(), state.digest());
}

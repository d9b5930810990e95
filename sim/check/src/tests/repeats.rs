//! Violations by numbered writes.

use etched::types::{LogPosition, RequestId, limits};
use etched_proto::etcdserverpb as pb;
use etched_testkit::{Failure, Request, Response};
use tonic::Code;

use crate::history::{ExpectedEntries, History};
use crate::{Checked, Outcome};

use super::{entry, violated};

fn put() -> Request {
    Request::Put(pb::PutRequest { key: b"a".to_vec().into(), ..Default::default() })
}

/// Client 5 sends write `sequence` as operation `op`. The next entry holds it and leads to `revision`.
fn attempt(history: &mut History, op: u64, sequence: u64, revision: i64) -> Checked {
    history.call_expecting(op, 5, put(), ExpectedEntries::Numbered { client: 5, sequence });
    entry(history, op, op, revision)
}

fn acknowledge(history: &mut History, op: u64, revision: i64) -> Checked {
    let header = Some(pb::ResponseHeader { revision, ..Default::default() });
    history.returned(op, Outcome::Response(Response::Put(pb::PutResponse { header, ..Default::default() })))
}

#[test]
fn a_repeated_write_has_the_first_response() {
    let mut history = History::default();
    assert_eq!(attempt(&mut history, 1, 1, 2), Ok(()));
    assert_eq!(attempt(&mut history, 2, 1, 2), Ok(()));
    assert_eq!(acknowledge(&mut history, 2, 2), Ok(()));
    assert_eq!(attempt(&mut history, 3, 2, 3), Ok(()));
    assert_eq!(acknowledge(&mut history, 3, 3), Ok(()));
    // The first attempt is logged again, late.
    assert_eq!(attempt(&mut history, 4, 1, 3), Ok(()));
    let text =
        "etched: a later write of this client was applied; the outcome of this one is not known any more";
    let too_old = Outcome::Failure(Failure::new(Code::FailedPrecondition, text));
    assert_eq!(history.returned(4, too_old), Ok(()));
}

#[test]
fn a_write_that_is_carried_out_twice() {
    let mut history = History::default();
    attempt(&mut history, 1, 1, 2).unwrap();
    assert_eq!(violated(attempt(&mut history, 2, 1, 3)), "kv:exactly-once");
    let mut history = History::default();
    attempt(&mut history, 1, 1, 2).unwrap();
    attempt(&mut history, 2, 1, 2).unwrap();
    assert_eq!(violated(acknowledge(&mut history, 2, 3)), "kv:correct-revision");
    // A new number must be carried out.
    let mut history = History::default();
    attempt(&mut history, 1, 1, 2).unwrap();
    assert_eq!(violated(attempt(&mut history, 2, 2, 2)), "kv:correct-revision");
    // One attempt has two log entries.
    let mut history = History::default();
    attempt(&mut history, 1, 1, 2).unwrap();
    let request_id = RequestId { member: 2, incarnation: 1, sequence: 1 };
    history.proposed(request_id, Some(1)).unwrap();
    let position = LogPosition { term: 1, leader: 1, index: 2 };
    assert_eq!(violated(history.applied(position, Some(request_id), 2)), "kv:at-most-once");
}

#[test]
fn the_write_of_a_forgotten_client_is_carried_out_again() {
    let mut history = History::default();
    let mut write = |op: u64, client: u64, revision: i64| {
        history.call_expecting(op, client, put(), ExpectedEntries::Numbered { client, sequence: 1 });
        entry(&mut history, op, op, revision)
    };
    let clients = limits::MAX_RETRY_CLIENTS as u64 + 1;
    for client in 1..=clients {
        assert_eq!(write(client, client, client as i64 + 1), Ok(()));
    }
    // The second client is remembered, the first is forgotten.
    assert_eq!(write(clients + 1, 2, clients as i64 + 1), Ok(()));
    assert_eq!(write(clients + 2, 1, clients as i64 + 2), Ok(()));
}

//! The state machine behind the conversion of the API layer, without Raft. Tests and the fuzzer compare
//! it with the simple model.

use etched::internals::convert;
use etched::internals::{Applied, State};
use etched::types::{Command, Envelope, Error, RequestId, Response as StateResponse, limits};
use etched_proto::etcdserverpb as pb;
use etched_testkit::model::{Change, Model};
use etched_testkit::transcript::Target;
use etched_testkit::{Failure, Request, Response};

/// A state machine that serves the wire's requests.
#[derive(Default)]
pub struct Store {
    /// The state.
    pub state: State,
    sequence: u64,
}

impl Store {
    /// Applies one command.
    pub fn apply(&mut self, command: Command) -> Applied {
        self.sequence += 1;
        let request_id = RequestId { member: 1, incarnation: 1, sequence: self.sequence };
        self.state.apply(&Envelope { request_id, caller: None, client: None, command })
    }

    /// Serves a request. Returns also the result of the command, if the request is not a read.
    pub fn respond(&mut self, request: &Request) -> (Result<Response, Error>, Option<Applied>) {
        if let Some(response) = self.read(request) {
            return (response, None);
        }
        let command = match command(request) {
            Ok(command) => command,
            Err(error) => return (Err(error), None),
        };
        let applied = self.apply(command);
        let header = pb::ResponseHeader { revision: applied.revision, ..Default::default() };
        let response = applied.response.clone().map(|response| wire(request, header, response));
        (response, Some(applied))
    }

    /// Serves a read from a view (etcd:R18, etcd:T8). `None` for other requests.
    fn read(&self, request: &Request) -> Option<Result<Response, Error>> {
        let view = self.state.view();
        let header = pb::ResponseHeader { revision: view.revision(), ..Default::default() };
        match request {
            Request::Range(range) => Some(convert::range(range.clone()).and_then(|range| {
                Ok(Response::Range(convert::range_response(header, &view.range(&range)?)))
            })),
            Request::Txn(txn) if request.is_read() => Some(
                convert::txn(txn.clone(), limits::MAX_TXN_OPS)
                    .and_then(|txn| Ok(Response::Txn(convert::txn_response(header, &view.txn(&txn)?)))),
            ),
            _ => None,
        }
    }
}

/// The command for a request that is not a read.
pub fn command(request: &Request) -> Result<Command, Error> {
    Ok(match request.clone() {
        Request::Put(put) => Command::Put(convert::put(put)?),
        Request::DeleteRange(delete) => Command::DeleteRange(convert::delete_range(delete)?),
        Request::Txn(txn) => Command::Txn(convert::txn(txn, limits::MAX_TXN_OPS)?),
        Request::Compact(compact) => Command::Compaction(convert::compaction(compact)),
        Request::LeaseGrant(grant) if grant.ttl > 9_000_000_000 => return Err(Error::LeaseTtlTooLarge),
        Request::LeaseGrant(grant) => Command::LeaseGrant { id: grant.id, ttl: grant.ttl },
        Request::LeaseRevoke(revoke) => Command::LeaseRevoke { id: revoke.id },
        Request::Range(_) => unreachable!("ranges are reads"),
    })
}

fn wire(request: &Request, header: pb::ResponseHeader, response: StateResponse) -> Response {
    match (request, response) {
        (_, StateResponse::Put(put)) => Response::Put(convert::put_response(header, &put)),
        (_, StateResponse::DeleteRange(delete)) => {
            Response::DeleteRange(convert::delete_range_response(header, &delete))
        }
        (_, StateResponse::Txn(txn)) => Response::Txn(convert::txn_response(header, &txn)),
        (Request::Compact(_), StateResponse::Done) => Response::Compact(convert::compaction_response(header)),
        (Request::LeaseGrant(grant), StateResponse::Done) => Response::LeaseGrant(pb::LeaseGrantResponse {
            header: Some(header),
            id: grant.id,
            ttl: grant.ttl,
            error: String::new(),
        }),
        (Request::LeaseRevoke(_), StateResponse::Done) => {
            Response::LeaseRevoke(pb::LeaseRevokeResponse { header: Some(header) })
        }
        (request, response) => panic!("{response:?} is no response to {request:?}"),
    }
}

/// An error as clients get it.
pub fn failure(error: Error) -> Failure {
    Failure::new(tonic::Code::from_i32(error.code() as i32), error.text())
}

impl Target for Store {
    fn call(&mut self, request: &Request) -> Result<Response, Failure> {
        self.respond(request).0.map_err(failure)
    }
}

/// The wire's event for a change of the model. Records before revision `compacted` are left out (etcd:W17).
pub fn event(change: &Change, compacted: i64) -> etched_proto::mvccpb::Event {
    let is_create = change.kv.create_revision == change.kv.mod_revision;
    let hidden = is_create || change.kv.mod_revision - 1 < compacted;
    etched_proto::mvccpb::Event {
        r#type: change.is_delete.into(),
        kv: Some(change.kv.clone()),
        prev_kv: change.prev_kv.clone().filter(|_| !hidden),
    }
}

/// Compares the history from the compact revision on. It has all changes at that revision, also tombstones
/// and several changes of one key (etcd:C2).
pub fn check_history(store: &Store, model: &Model) {
    let view = store.state.view();
    let compacted = model.compact_revision();
    let found: Vec<_> =
        view.changes(compacted.max(1)).map(|record| convert::event(&view.event(&record))).collect();
    let changes = model.changes(compacted.max(1), model.revision()).flat_map(|(_, changes)| changes);
    let expected: Vec<_> = changes.map(|change| event(change, compacted)).collect();
    assert_eq!(found, expected, "history from revision {compacted}");
}

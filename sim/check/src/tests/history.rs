//! Histories of many clients of a correct store, clean and falsified.

use etched::runtime::Observation;
use etched::types::{LogPosition, RequestId};
use etched_proto::etcdserverpb as pb;
use etched_testkit::generate::{Generator, Hint, Weights};
use etched_testkit::model::Model;
use etched_testkit::{Failure, Request, Response};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::history::History;
use crate::{Checked, Outcome, Violation};

/// An event for the checker.
#[derive(Clone, Debug)]
pub(super) enum Event {
    Call(u64, u64, Request),
    Proposed(u64),
    Applied { index: u64, op: u64, revision: i64 },
    Return(u64, Outcome),
}

fn request_id(op: u64) -> RequestId {
    RequestId { member: 1, incarnation: 1, sequence: op }
}

pub(super) fn check(events: &[Event]) -> Checked {
    let mut history = History::default();
    events.iter().try_for_each(|event| match event.clone() {
        Event::Call(op, client, request) => {
            history.call(op, client, request);
            Ok(())
        }
        Event::Proposed(op) => history.proposed(request_id(op), Some(op)),
        Event::Applied { index, op, revision } => {
            let position = LogPosition { term: 1, leader: 1, index };
            history.applied(position, Some(request_id(op)), revision)
        }
        Event::Return(op, outcome) => history.returned(op, outcome),
    })
}

/// A clean history of concurrent clients. Some responses are lost, and some serializable reads are stale.
pub(super) fn clean(seed: u64, clients: u64, steps: usize) -> Vec<Event> {
    let mut generator = Generator::from_seed(seed, Weights { compact: 1, ..Weights::default() });
    let mut rng = ChaCha8Rng::seed_from_u64(seed ^ 77);
    let (mut model, mut events) = (Model::new(), Vec::new());
    // Per client: the operation in flight and, once it took effect, its outcome.
    let mut in_flight: Vec<Option<(u64, Request, Option<Outcome>)>> = vec![None; clients as usize];
    let (mut next, mut index) = (1, 0);
    for _ in 0..steps {
        let client = rng.next_u64() % clients;
        let slot = &mut in_flight[client as usize];
        let Some((op, request, outcome)) = slot else {
            let (revision, compact_revision) = (model.revision(), model.compact_revision());
            let request =
                generator.request(&Hint { revision, compact_revision, leases: model.leases().collect() });
            events.push(Event::Call(next, client, request.clone()));
            *slot = Some((next, request, None));
            next += 1;
            continue;
        };
        if let Some(outcome) = outcome.take() {
            let is_lost = rng.next_u64().is_multiple_of(20);
            events.push(Event::Return(*op, if is_lost { Outcome::Unknown } else { outcome }));
            *slot = None;
            continue;
        }
        let response = if request.is_serializable() && rng.next_u64().is_multiple_of(2) {
            let at = model.revision() - (rng.next_u64() % 3) as i64;
            match model.read_at(request, at.max(1)).unwrap() {
                Ok(response) => Ok(response),
                Err(_) => model.apply(request),
            }
        } else {
            model.apply(request)
        };
        let is_form_error = etched_testkit::model::form::check(request).is_err();
        if !request.is_read() && !is_form_error {
            events.push(Event::Proposed(*op));
            events.push(Event::Applied { index, op: *op, revision: model.revision() });
            index += 1;
        }
        *outcome = Some(match response {
            Ok(response) => Outcome::Response(response),
            Err(failure) => Outcome::Failure(failure),
        });
    }
    events
}

#[test]
fn clean_histories_pass() {
    for seed in 0..20 {
        assert_eq!(check(&clean(seed, 5, 3000)), Ok(()), "seed {seed}");
    }
}

/// A small history of writes and reads, one after another.
struct Script {
    events: Vec<Event>,
    model: Model,
    next: u64,
    index: u64,
}

impl Script {
    fn new() -> Self {
        Script { events: Vec::new(), model: Model::new(), next: 1, index: 0 }
    }

    fn call(&mut self, request: Request) -> u64 {
        let op = self.next;
        self.next += 1;
        self.events.push(Event::Call(op, 1, request));
        op
    }

    fn log(&mut self, op: u64, request: &Request) -> Result<Response, Failure> {
        let response = self.model.apply(request);
        self.events.push(Event::Proposed(op));
        self.events.push(Event::Applied { index: self.index, op, revision: self.model.revision() });
        self.index += 1;
        response
    }

    /// Calls the operation, carries it out and returns its response.
    fn run(&mut self, request: Request) -> Response {
        let op = self.call(request.clone());
        let response = if request.is_read() { self.model.apply(&request) } else { self.log(op, &request) };
        let response = response.unwrap();
        self.events.push(Event::Return(op, Outcome::Response(response.clone())));
        response
    }

    fn respond(&mut self, op: u64, response: Response) {
        self.events.push(Event::Return(op, Outcome::Response(response)));
    }

    fn verdict(&self) -> &'static str {
        check(&self.events).expect_err("a violation").checker
    }
}

fn put(value: &str) -> Request {
    let value = value.as_bytes().to_vec().into();
    Request::Put(pb::PutRequest { key: b"k".to_vec().into(), value, ..Default::default() })
}

fn get() -> Request {
    Request::Range(pb::RangeRequest { key: b"k".to_vec().into(), ..Default::default() })
}

#[test]
fn a_stale_read() {
    let mut script = Script::new();
    script.run(put("1"));
    let old = script.run(get());
    script.run(put("2"));
    let op = script.call(get());
    script.respond(op, old.clone());
    assert_eq!(script.verdict(), "kv:no-stale-read");
    // The same response is right for a read concurrent with the write, and for a serializable one.
    let mut script = Script::new();
    script.run(put("1"));
    let writer = script.call(put("2"));
    let written = script.log(writer, &put("2")).unwrap();
    let reader = script.call(get());
    script.respond(reader, old.clone());
    script.respond(writer, written);
    let Request::Range(range) = get() else { unreachable!() };
    let reader = script.call(Request::Range(pb::RangeRequest { serializable: true, ..range }));
    script.respond(reader, old);
    assert_eq!(check(&script.events), Ok(()));
}

#[test]
fn a_wrong_response() {
    let mut script = Script::new();
    script.run(put("1"));
    let Response::Range(mut response) = script.model.apply(&get()).unwrap() else { unreachable!() };
    response.kvs[0].value = b"3".to_vec().into();
    let op = script.call(get());
    script.respond(op, Response::Range(response));
    assert_eq!(script.verdict(), "kv:correct-response");
}

#[test]
fn a_lowered_revision() {
    let mut script = Script::new();
    script.run(put("1"));
    let op = script.call(put("2"));
    let Response::Put(mut response) = script.log(op, &put("2")).unwrap() else { unreachable!() };
    response.header.as_mut().unwrap().revision -= 1;
    script.respond(op, Response::Put(response));
    assert_eq!(script.verdict(), "kv:correct-revision");
    // The same for the revision after an entry.
    let mut script = Script::new();
    let op = script.call(put("1"));
    script.events.push(Event::Proposed(op));
    script.events.push(Event::Applied { index: 0, op, revision: 1 });
    assert_eq!(script.verdict(), "kv:correct-revision");
    // A read from the future.
    let mut script = Script::new();
    let op = script.call(get());
    let header = Some(pb::ResponseHeader { revision: 5, ..Default::default() });
    script.respond(op, Response::Range(pb::RangeResponse { header, ..Default::default() }));
    assert_eq!(script.verdict(), "kv:correct-revision");
}

#[test]
fn a_lost_write() {
    let mut script = Script::new();
    let op = script.call(put("1"));
    let header = Some(pb::ResponseHeader { revision: 2, ..Default::default() });
    script.respond(op, Response::Put(pb::PutResponse { header, prev_kv: None }));
    assert_eq!(script.verdict(), "kv:durable-write");
}

#[test]
fn applied_twice() {
    let mut script = Script::new();
    script.run(put("1"));
    script.events.push(Event::Applied { index: 1, op: 1, revision: 3 });
    assert_eq!(script.verdict(), "kv:at-most-once");
    // Two proposals for one operation whose outcome was unknown.
    let mut history = History::default();
    history.call(1, 1, put("1"));
    history.proposed(request_id(1), Some(1)).unwrap();
    history.proposed(request_id(2), Some(1)).unwrap();
    let at = |index| LogPosition { term: 1, leader: 1, index };
    history.applied(at(0), Some(request_id(1)), 2).unwrap();
    history.returned(1, Outcome::Unknown).unwrap();
    let verdict = history.applied(at(1), Some(request_id(2)), 3).unwrap_err();
    assert_eq!(verdict.checker, "kv:at-most-once");
}

#[test]
fn an_unknown_outcome_may_happen_later() {
    let mut script = Script::new();
    let op = script.call(put("1"));
    script.events.push(Event::Return(op, Outcome::Unknown));
    script.run(get());
    script.log(op, &put("1")).unwrap();
    script.run(get());
    assert_eq!(check(&script.events), Ok(()));
}

#[test]
fn a_command_without_a_client() {
    let verdict = |observe: &dyn Fn(&mut History) -> Checked| -> Violation {
        observe(&mut History::default()).expect_err("a violation")
    };
    let at = LogPosition { term: 1, leader: 1, index: 0 };
    let unknown = verdict(&|history| history.applied(at, Some(request_id(1)), 2));
    assert_eq!(unknown.checker, "kv:correct-response");
    let untraced = verdict(&|history| {
        history.proposed(request_id(1), None)?;
        history.applied(at, Some(request_id(1)), 2)
    });
    assert_eq!(untraced.checker, "kv:correct-revision", "a member's own command must not change the store");
    assert_eq!(verdict(&|history| history.proposed(request_id(1), Some(9))).checker, "kv:correct-response");
}

#[test]
fn an_expired_lease_deletes_its_keys() {
    let mut script = Script::new();
    script.run(Request::LeaseGrant(pb::LeaseGrantRequest { id: 7, ttl: 60 }));
    let Request::Put(put) = put("1") else { unreachable!() };
    script.run(Request::Put(pb::PutRequest { lease: 7, ..put }));
    let mut history = History::default();
    history.leases_expired(2, &[7]);
    for event in &script.events {
        match event.clone() {
            Event::Call(op, client, request) => history.call(op, client, request),
            Event::Proposed(op) => history.proposed(request_id(op), Some(op)).unwrap(),
            Event::Applied { index, op, revision } => {
                history
                    .applied(LogPosition { term: 1, leader: 1, index }, Some(request_id(op)), revision)
                    .unwrap();
            }
            Event::Return(op, outcome) => history.returned(op, outcome).unwrap(),
        }
    }
    history.proposed(request_id(99), None).unwrap();
    history.applied(LogPosition { term: 1, leader: 1, index: 2 }, Some(request_id(99)), 3).unwrap();
    assert!(history.model().events(3)[0].is_delete);
}

#[test]
fn errors_are_checked_too() {
    let fail = |request: Request, code, text: &str| {
        let mut script = Script::new();
        script.run(put("1"));
        let op = script.call(request);
        script.events.push(Event::Return(op, Outcome::Failure(Failure::new(code, text))));
        check(&script.events)
    };
    let read_at = |revision| {
        let Request::Range(range) = get() else { unreachable!() };
        Request::Range(pb::RangeRequest { revision, ..range })
    };
    use tonic::Code;
    let future = "etcdserver: mvcc: required revision is a future revision";
    assert_eq!(fail(read_at(9), Code::OutOfRange, future), Ok(()));
    assert_eq!(fail(read_at(2), Code::OutOfRange, future).unwrap_err().checker, "kv:correct-response");
    let compacted = "etcdserver: mvcc: required revision has been compacted";
    assert_eq!(fail(read_at(1), Code::OutOfRange, compacted).unwrap_err().checker, "kv:correct-response");
    assert_eq!(fail(get(), Code::Unavailable, "etcdserver: no leader"), Ok(()));
    let empty = Request::Range(pb::RangeRequest::default());
    assert_eq!(fail(empty.clone(), Code::InvalidArgument, "etcdserver: key is not provided"), Ok(()));
    assert_eq!(
        fail(empty, Code::InvalidArgument, "etcdserver: Key is not provided").unwrap_err().checker,
        "kv:correct-response"
    );
    assert_eq!(
        fail(put("2"), Code::NotFound, "etcdserver: requested lease not found").unwrap_err().checker,
        "kv:correct-response"
    );
}

#[test]
fn a_read_of_a_compacted_revision() {
    let mut script = Script::new();
    script.run(put("1"));
    script.run(put("2"));
    let Request::Range(range) = get() else { unreachable!() };
    let old = Request::Range(pb::RangeRequest { revision: 2, ..range });
    let response = script.run(old.clone());
    script.run(Request::Compact(pb::CompactionRequest { revision: 3, physical: false }));
    let op = script.call(old);
    script.respond(op, response);
    assert_eq!(script.verdict(), "kv:no-stale-read");
}

/// Every random change of a response in a clean history is found.
#[test]
fn falsified_responses_are_found() {
    let (mut found, mut all) = (0, 0);
    for seed in 0..40 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let events = clean(1000 + seed, 4, 600);
        let responses: Vec<usize> = (0..events.len())
            .filter(|at| matches!(&events[*at], Event::Return(_, Outcome::Response(_))))
            .collect();
        for _ in 0..20 {
            let at = responses[rng.next_u64() as usize % responses.len()];
            let mut falsified = events.clone();
            let Event::Return(_, Outcome::Response(response)) = &mut falsified[at] else { unreachable!() };
            if falsify(response, rng.next_u64()) {
                all += 1;
                found += usize::from(check(&falsified).is_err());
            }
        }
    }
    assert!(all > 400, "only {all} histories were falsified");
    assert_eq!(found, all, "some falsified histories pass");
}

/// Changes a response. Returns false if this change does not apply to it.
fn falsify(response: &mut Response, how: u64) -> bool {
    match response {
        Response::Range(range) => match how % 4 {
            0 => range.count += 1,
            1 => range.more = !range.more,
            2 if !range.kvs.is_empty() => drop(range.kvs.pop()),
            _ if !range.kvs.is_empty() => range.kvs[0].mod_revision += 1,
            _ => return false,
        },
        Response::Put(put) => {
            put.header.as_mut().unwrap().revision += if how.is_multiple_of(2) { 1 } else { -1 }
        }
        Response::DeleteRange(delete) => delete.deleted += 1,
        Response::Txn(txn) => txn.succeeded = !txn.succeeded,
        Response::Compact(compact) => compact.header.as_mut().unwrap().revision += 1,
        Response::LeaseGrant(grant) => grant.id += 1,
        Response::LeaseRevoke(revoke) => revoke.header.as_mut().unwrap().revision -= 1,
    }
    true
}

/// The facade forwards observations and records violations.
#[test]
fn violations_are_recorded() {
    let mut checks = crate::Checks::new(&crate::CheckConfig::default());
    let shown = Observation::Published { revision: 9 };
    assert_eq!(checks.on_observation(0, 1, &shown).unwrap_err().checker, "kv:correct-revision");
    assert_eq!(checks.finish(&[]).len(), 1);
}

#[test]
fn a_refusal_from_outdated_state_is_wrong_although_the_log_went_on() {
    let put = |lease| Request::Put(pb::PutRequest { key: "k".into(), lease, ..Default::default() });
    let refusal = Model::new().apply(&put(7)).expect_err("no such lease");
    let refused = |lease| {
        check(&[
            Event::Call(1, 1, Request::LeaseGrant(pb::LeaseGrantRequest { id: 7, ttl: 60 })),
            Event::Proposed(1),
            Event::Applied { index: 0, op: 1, revision: 1 },
            Event::Call(2, 2, put(lease)),
            Event::Call(3, 3, put(0)),
            Event::Proposed(3),
            Event::Applied { index: 1, op: 3, revision: 2 },
            Event::Return(2, Outcome::Failure(refusal.clone())),
        ])
    };
    assert_eq!(refused(7).map_err(|violation| violation.checker), Err("kv:correct-response"));
    assert_eq!(refused(8), Ok(()));
}

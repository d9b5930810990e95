//! Violations of each invariant of elections.

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use etched_testkit::model::Model;
use etched_testkit::{Request, Response};

use crate::election::{Elections, LeaderQuery};
use crate::history::{ExpectedEntries, History};
use crate::lock::Locks;
use crate::silence::limits::{HAND_OVER_NS, SETTLE_NS};
use crate::silence::{ActiveFaults, Awaited, Requests};
use crate::{AcquireRequest, Checked, ObservedLeaders, Outcome};

use super::{entry, violated};

const NAME: &[u8] = b"election/1";
const FIRST: &[u8] = b"election/1/7";
const SECOND: &[u8] = b"election/1/8";

/// Lease 7 leads since revision 2 with value e1; lease 8 is a candidate since revision 3 with value e2.
struct Script {
    history: History,
    elections: Elections,
    store: Model,
    index: u64,
    op: u64,
    first: AcquireRequest,
}

impl Script {
    fn new() -> Self {
        let first = Locks::default().requested(3, NAME, 7);
        let (history, elections) = (History::default(), Elections::default());
        let mut script = Script { history, elections, store: Model::new(), index: 0, op: 0, first };
        for id in [7, 8] {
            script.apply(Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl: 5 })).unwrap();
        }
        script.campaign(7, b"e1").unwrap();
        script.campaign(8, b"e2").unwrap();
        script
    }

    fn campaign(&mut self, lease: i64, value: &[u8]) -> Checked {
        let candidate = Locks::default().requested(self.op + 1, NAME, lease);
        let expected =
            ExpectedEntries::Campaign { key: candidate.key().to_vec(), value: value.to_vec(), lease };
        self.call(candidate.join(value), expected)
    }

    fn apply(&mut self, request: Request) -> Checked {
        self.call(request, ExpectedEntries::One)
    }

    fn call(&mut self, request: Request, expected: ExpectedEntries) -> Checked {
        self.op += 1;
        self.changes(&request);
        self.history.call_expecting(self.op, 1, request, expected);
        self.entry(self.op)
    }

    /// The member carries out `request`.
    fn changes(&mut self, request: &Request) {
        let _ = self.store.apply(request);
    }

    /// The next entry of `op`, which leads to the revision of `store`.
    fn entry(&mut self, op: u64) -> Checked {
        self.index += 1;
        entry(&mut self.history, self.index, op, self.store.revision())
    }

    fn record(&self, key: &[u8]) -> KeyValue {
        let get = Request::Range(pb::RangeRequest { key: key.to_vec().into(), ..Default::default() });
        match self.store.read_at(&get, self.store.revision()) {
            Some(Ok(Response::Range(range))) => range.kvs.into_iter().next().unwrap_or_default(),
            other => panic!("a range succeeds: {other:?}"),
        }
    }

    fn leader_returned(&self, query: &LeaderQuery, response: Option<(&KeyValue, i64)>) -> Checked {
        self.elections.leader_returned(&self.history, query, response)
    }

    fn observed(&mut self, observed: &mut ObservedLeaders, kv: &KeyValue, revision: i64) -> Checked {
        self.elections.observed(&self.history, observed, kv, revision)
    }

    fn proclaimed(&self, key: &[u8], created: i64, value: Option<(&[u8], i64)>) -> Checked {
        self.elections.proclaimed(&self.history, key, created, value)
    }
}

fn put(key: &[u8], value: &[u8], lease: i64) -> Request {
    let (key, value) = (key.to_vec().into(), value.to_vec().into());
    Request::Put(pb::PutRequest { key, value, lease, ..Default::default() })
}

fn delete(key: &[u8]) -> Request {
    Request::DeleteRange(pb::DeleteRangeRequest { key: key.to_vec().into(), ..Default::default() })
}

#[test]
fn campaign_value() {
    let mut script = Script::new();
    let first = script.first.clone();
    assert_eq!(script.elections.won(&script.history, &first, b"e1"), Ok(()));
    assert_eq!(violated(script.elections.won(&script.history, &first, b"e2")), "election:campaign-value");
}

#[test]
fn current_leader() {
    let mut script = Script::new();
    let query = LeaderQuery::new(&script.history, NAME);
    let (first, second) = (script.record(FIRST), script.record(SECOND));
    assert_eq!(script.leader_returned(&query, Some((&first, 3))), Ok(()));
    // The leader at the time of the query.
    assert_eq!(script.leader_returned(&query, Some((&first, 2))), Ok(()));
    assert_eq!(script.leader_returned(&query, None), Ok(()));
    assert_eq!(violated(script.leader_returned(&query, Some((&second, 3)))), "election:current-leader");
    assert_eq!(violated(script.leader_returned(&query, Some((&first, 4)))), "election:current-leader");
    let header = Some(pb::ResponseHeader { revision: 2, ..Default::default() });
    let put = pb::response_op::Response::ResponsePut(pb::PutResponse { header, prev_kv: None });
    let responses = vec![pb::ResponseOp { response: Some(put) }];
    let response = Response::Txn(pb::TxnResponse { header, succeeded: true, responses });
    script.history.returned(3, Outcome::Response(response)).unwrap();
    // The campaign had completed before the query.
    let query = LeaderQuery::new(&script.history, NAME);
    assert_eq!(violated(script.leader_returned(&query, None)), "election:current-leader");
    assert_eq!(violated(script.leader_returned(&query, Some((&first, 1)))), "election:current-leader");
    script.apply(delete(FIRST)).unwrap();
    assert_eq!(script.leader_returned(&query, Some((&second, 4))), Ok(()));
    script.apply(delete(SECOND)).unwrap();
    assert_eq!(script.leader_returned(&query, None), Ok(()));
}

#[test]
fn observe() {
    let mut script = Script::new();
    let first = script.record(FIRST);
    let mut fresh = ObservedLeaders::new(NAME);
    script.observed(&mut fresh, &first, 3).unwrap();
    script.apply(put(FIRST, b"e3", 7)).unwrap();
    let third = script.record(FIRST);
    script.apply(put(FIRST, b"e4", 7)).unwrap();
    let fourth = script.record(FIRST);
    let mut observed = fresh.clone();
    script.observed(&mut observed, &third, 4).unwrap();
    script.observed(&mut observed, &fourth, 5).unwrap();
    // A value twice, an older value, a missing value, and another candidate.
    assert_eq!(violated(script.observed(&mut observed.clone(), &fourth, 5)), "election:observe");
    assert_eq!(violated(script.observed(&mut observed.clone(), &third, 4)), "election:observe");
    assert_eq!(violated(script.observed(&mut fresh.clone(), &fourth, 5)), "election:observe");
    let second = script.record(SECOND);
    assert_eq!(violated(script.observed(&mut observed.clone(), &second, 5)), "election:observe");
    script.apply(delete(FIRST)).unwrap();
    assert_eq!(script.observed(&mut observed, &second, 6), Ok(()));
    // The last value of a leader must not be missing either.
    assert_eq!(violated(script.observed(&mut fresh.clone(), &second, 6)), "election:observe");
    // Compacted values may be missing.
    script.apply(Request::Compact(pb::CompactionRequest { revision: 6, physical: false })).unwrap();
    assert_eq!(script.observed(&mut fresh, &second, 6), Ok(()));
}

#[test]
fn observers_informed() {
    let mut script = Script::new();
    let mut faults = ActiveFaults::new(&[1], false);
    faults.started(0, 1);
    let mut requests = Requests::default();
    let awaited = Awaited::Leader { name: NAME.to_vec(), seen: 0 };
    let observer = requests.began(SETTLE_NS, 2, 1, awaited);
    requests.observed(observer, 2);
    let mut check = |script: &Script, ns: u64| requests.check(&script.history, &faults, SETTLE_NS + ns);
    check(&script, 0).unwrap();
    check(&script, HAND_OVER_NS + 1).unwrap();
    // The next leader is an older candidate.
    script.apply(delete(FIRST)).unwrap();
    check(&script, HAND_OVER_NS + 2).unwrap();
    assert_eq!(violated(check(&script, 2 * HAND_OVER_NS + 3)), "election:observers-informed");
}

#[test]
fn proclaim() {
    let mut script = Script::new();
    assert_eq!(script.proclaimed(FIRST, 2, Some((b"e1", 2))), Ok(()));
    assert_eq!(violated(script.proclaimed(FIRST, 2, Some((b"e1", 3)))), "election:proclaim");
    assert_eq!(violated(script.proclaimed(FIRST, 2, Some((b"e2", 2)))), "election:proclaim");
    assert_eq!(violated(script.proclaimed(FIRST, 2, None)), "election:proclaim");
    assert_eq!(script.proclaimed(FIRST, 9, None), Ok(()));
    script.apply(delete(FIRST)).unwrap();
    assert_eq!(script.proclaimed(FIRST, 2, None), Ok(()));
}

#[test]
fn a_second_campaign_changes_the_value_and_may_resign() {
    let mut script = Script::new();
    script.campaign(7, b"e9").unwrap();
    let op = script.op;
    script.changes(&put(FIRST, b"e9", 7));
    assert_eq!(script.entry(op), Ok(()));
    script.changes(&delete(FIRST));
    assert_eq!(script.entry(op), Ok(()));
    assert_eq!(violated(script.entry(op)), "kv:at-most-once");
    // With the same value the only further entry is the deletion.
    script.campaign(8, b"e2").unwrap();
    let op = script.op;
    script.changes(&delete(SECOND));
    assert_eq!(script.entry(op), Ok(()));
    // The member does not change the value.
    let mut script = Script::new();
    script.campaign(7, b"e9").unwrap();
    assert_eq!(violated(script.entry(script.op)), "kv:correct-revision");
}

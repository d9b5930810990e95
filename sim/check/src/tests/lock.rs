//! Violations of each invariant of locks.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use etched_testkit::model::Model;

use crate::history::{ExpectedEntries, History};
use crate::lock::{Locks, is_wait_over};
use crate::silence::limits::{HAND_OVER_NS, SETTLE_NS};
use crate::silence::{ActiveFaults, Awaited, Requests};
use crate::{AcquireRequest, Checked, Outcome};

use super::{entry, violated};

/// Leases 7 and 8 are in the queue of one lock; 7 is the owner.
struct Script {
    history: History,
    locks: Locks,
    store: Model,
    index: u64,
    first: AcquireRequest,
    second: AcquireRequest,
}

const NAME: &[u8] = b"lock/1";

impl Script {
    fn new() -> Self {
        let locks = Locks::default();
        let (first, second) = (locks.requested(3, NAME, 7), locks.requested(4, NAME, 8));
        let (history, store) = (History::default(), Model::new());
        let mut script = Script { history, locks, store, index: 0, first, second };
        for (op, id) in [(1, 7), (2, 8)] {
            script
                .apply(op, Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl: 5 }), ExpectedEntries::One)
                .unwrap();
        }
        for (op, request) in [(3, script.first.clone()), (4, script.second.clone())] {
            script.apply(op, request.join(b""), ExpectedEntries::Lock(request.key().to_vec())).unwrap();
            script.history.returned(op, Outcome::Unknown).unwrap();
        }
        script
    }

    fn apply(&mut self, op: u64, request: Request, expected: ExpectedEntries) -> Checked {
        let _ = self.store.apply(&request);
        self.history.call_expecting(op, 1, request, expected);
        self.entry(op)
    }

    /// The next entry of `op`, which leads to the revision of `store`.
    fn entry(&mut self, op: u64) -> Checked {
        self.index += 1;
        entry(&mut self.history, self.index, op, self.store.revision())
    }

    fn delete(&mut self, op: u64, key: &[u8]) -> Checked {
        let delete = pb::DeleteRangeRequest { key: key.to_vec().into(), ..Default::default() };
        self.apply(op, Request::DeleteRange(delete), ExpectedEntries::One)
    }

    fn granted(&mut self, request: &AcquireRequest, key: &[u8], token: i64) -> Checked {
        self.locks.granted(&self.history, request, key, token)
    }
}

#[test]
fn owners_follow_each_other() {
    let mut script = Script::new();
    let (first, second) = (script.first.clone(), script.second.clone());
    assert_eq!(script.granted(&first, b"lock/1/7", 2), Ok(()));
    assert_eq!(script.locks.guarded_write(NAME, 2, 3), Ok(()));
    assert_eq!(script.delete(5, b"lock/1/7"), Ok(()));
    assert_eq!(script.granted(&second, b"lock/1/8", 3), Ok(()));
    assert_eq!(script.locks.guarded_write(NAME, 3, 5), Ok(()));
    // The first response is late.
    assert_eq!(script.granted(&first, b"lock/1/7", 2), Ok(()));
}

#[test]
fn mutual_exclusion() {
    let mut script = Script::new();
    let second = script.second.clone();
    assert_eq!(violated(script.granted(&second, b"lock/1/8", 3)), "lock:mutual-exclusion");
    // It had left the queue before it became the owner.
    script.delete(5, b"lock/1/8").unwrap();
    script.delete(6, b"lock/1/7").unwrap();
    assert_eq!(violated(script.granted(&second, b"lock/1/8", 3)), "lock:mutual-exclusion");
    let never = script.locks.requested(99, NAME, 7);
    assert_eq!(violated(script.granted(&never, b"lock/1/7", 2)), "lock:mutual-exclusion");
}

#[test]
fn fencing() {
    let mut script = Script::new();
    let first = script.first.clone();
    assert_eq!(violated(script.granted(&first, b"lock/1/7", 3)), "lock:fencing");
    assert_eq!(violated(script.granted(&first, b"lock/1/8", 2)), "lock:fencing");
    script.delete(5, b"lock/1/7").unwrap();
    let second = script.second.clone();
    assert_eq!(script.granted(&second, b"lock/1/8", 3), Ok(()));
    // Requested after a client had received token 3.
    let late = script.locks.requested(3, NAME, 7);
    assert_eq!(violated(script.granted(&late, b"lock/1/7", 2)), "lock:fencing");
    assert_eq!(script.locks.guarded_write(NAME, 3, 9), Ok(()));
    assert_eq!(script.locks.guarded_write(NAME, 2, 8), Ok(()));
    assert_eq!(violated(script.locks.guarded_write(NAME, 2, 10)), "lock:fencing");
    assert_eq!(violated(script.locks.guarded_write(NAME, 4, 7)), "lock:fencing");
}

#[test]
fn handed_on() {
    let mut script = Script::new();
    let (first, second) = (script.first.clone(), script.second.clone());
    assert!(is_wait_over(&script.history, &first));
    assert!(!is_wait_over(&script.history, &second));
    script.delete(5, b"lock/1/7").unwrap();
    assert!(is_wait_over(&script.history, &second));
    // A client whose key was deleted must receive an error.
    assert!(is_wait_over(&script.history, &first));
    let mut faults = ActiveFaults::new(&[1], false);
    faults.started(0, 1);
    let mut requests = Requests::default();
    requests.began(SETTLE_NS, 2, 1, Awaited::Acquire(second));
    requests.check(&script.history, &faults, SETTLE_NS).unwrap();
    let late = requests.check(&script.history, &faults, SETTLE_NS + HAND_OVER_NS + 1);
    assert_eq!(violated(late), "lock:handed-on");
}

#[test]
fn queue_left() {
    let mut script = Script::new();
    let mut faults = ActiveFaults::new(&[1], false);
    faults.started(0, 1);
    let mut requests = Requests::default();
    let request = requests.began(SETTLE_NS, 2, 1, Awaited::Acquire(script.second.clone()));
    requests.ended(&script.history, request);
    requests.check(&script.history, &faults, SETTLE_NS).unwrap();
    let late = SETTLE_NS + HAND_OVER_NS + 1;
    assert_eq!(violated(requests.check(&script.history, &faults, late)), "lock:queue-left");
    script.delete(5, b"lock/1/8").unwrap();
    assert_eq!(requests.check(&script.history, &faults, late), Ok(()));
}

#[test]
fn a_key_leaves_the_queue_once() {
    let mut script = Script::new();
    // The member deletes the key of the second request.
    script
        .store
        .apply(&Request::DeleteRange(pb::DeleteRangeRequest {
            key: b"lock/1/8".to_vec().into(),
            ..Default::default()
        }))
        .unwrap();
    assert_eq!(script.entry(4), Ok(()));
    assert_eq!(violated(script.entry(4)), "kv:at-most-once");
    // The member deletes another key.
    let mut script = Script::new();
    assert_eq!(violated(script.entry(4)), "kv:correct-revision");
}

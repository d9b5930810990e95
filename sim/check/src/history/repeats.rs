//! Operations that may have more than one log entry: a numbered write, which is carried out once however
//! often its client sends it, and a request for a lock, which joins a queue and leaves it again if the
//! client gives up (docs/reference/coordination.md).

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};

use etched::types::{RequestId, limits};
use etched_proto::{etcdserverpb as pb, mvccpb};
use etched_testkit::{Failure, Request, Response};
use tonic::Code;

use super::{Call, History, OpId, Origin};
use crate::lock_queue;

/// The log entries that an operation may have.
#[derive(Clone, Debug, PartialEq)]
pub enum ExpectedEntries {
    /// At most one.
    One,
    /// One for each attempt of a numbered write. Each attempt is an operation of its own.
    Numbered {
        /// The client's id.
        client: u64,
        /// The number of the write.
        sequence: u64,
    },
    /// One that puts this key into a lock's queue, and one that deletes it.
    Lock(Vec<u8>),
    /// The same for an election. A key that the lease already has in the queue gets the new value by an
    /// entry in between.
    Campaign {
        /// The key in the queue.
        key: Vec<u8>,
        /// The candidate's value.
        value: Vec<u8>,
        /// The lease of the key.
        lease: i64,
    },
    /// One that grants a lease for the lock with this name, then those that join the queue, leave it and revoke the
    /// lease (etcd:E7).
    LockWithoutLease(Vec<u8>),
    /// One for each of these requests, in this order.
    Remaining(VecDeque<Request>),
}

/// The last numbered writes of the clients that members remember.
#[derive(Debug, Default)]
pub(super) struct ClientTable {
    /// Number and response of each client's last write, and the count of writes up to it.
    writes: BTreeMap<u64, (u64, Response, u64)>,
    /// Number of new writes so far.
    count: u64,
}

impl ClientTable {
    /// The result of a write that is not carried out, because it or a later one was applied before.
    pub fn result_of_repeat(&self, expected: &ExpectedEntries) -> Option<Result<Response, Failure>> {
        let ExpectedEntries::Numbered { client, sequence } = expected else { return None };
        let (last, response, _) = self.writes.get(client)?;
        match sequence.cmp(last) {
            Ordering::Greater => None,
            Ordering::Equal => Some(Ok(response.clone())),
            Ordering::Less => Some(Err(superseded())),
        }
    }

    /// Remembers a write that was carried out. A failed one changed nothing and may be tried again. If there
    /// are too many clients, the one whose last new write is the oldest is forgotten.
    pub fn remember(&mut self, expected: &ExpectedEntries, result: &Result<Response, Failure>) {
        if let (ExpectedEntries::Numbered { client, sequence }, Ok(response)) = (expected, result) {
            self.count += 1;
            self.writes.insert(*client, (*sequence, response.clone(), self.count));
            if self.writes.len() > limits::MAX_RETRY_CLIENTS {
                let oldest = self.writes.iter().min_by_key(|(_, (.., count))| *count);
                let oldest = oldest.map(|(client, _)| *client);
                oldest.map(|client| self.writes.remove(&client));
            }
        }
    }
}

fn superseded() -> Failure {
    let text =
        "etched: a later write of this client was applied; the outcome of this one is not known any more";
    Failure::new(Code::FailedPrecondition, text)
}

impl Call {
    /// The request of the next log entry for a lock or an election: set the value of a key that was in
    /// the queue already, then delete the key. `None` if the operation may have no further entry.
    pub(super) fn next_entry(&mut self) -> Option<Request> {
        let joined = self.applied.as_ref()?.result.as_ref().ok()?;
        if let (ExpectedEntries::LockWithoutLease(name), Response::LeaseGrant(lease)) =
            (&self.expected, joined)
        {
            self.expected = ExpectedEntries::Remaining(lock_queue::join_and_give_up(name, lease.id).into());
        }
        if let ExpectedEntries::Remaining(requests) = &mut self.expected {
            return requests.pop_front();
        }
        let created = created_by(joined)?;
        match std::mem::replace(&mut self.expected, ExpectedEntries::One) {
            ExpectedEntries::Campaign { key, value, lease }
                if existing(joined).is_some_and(|kv| kv.value != value) =>
            {
                let set_value = lock_queue::set_value(&key, created, &value, lease);
                self.expected = ExpectedEntries::Lock(key);
                Some(set_value)
            }
            ExpectedEntries::Lock(key) | ExpectedEntries::Campaign { key, .. } => {
                Some(lock_queue::leave(&key, created))
            }
            _ => None,
        }
    }
}

/// The record of a key that was in the queue before its lease joined again.
fn existing(joined: &Response) -> Option<&mvccpb::KeyValue> {
    let Response::Txn(txn) = joined else { return None };
    match txn.responses.first()?.response.as_ref()? {
        pb::response_op::Response::ResponseRange(range) => range.kvs.first(),
        _ => None,
    }
}

/// The create revision of the key in the queue.
fn created_by(joined: &Response) -> Option<i64> {
    match joined {
        Response::Txn(txn) if txn.succeeded => Some(joined.revision()),
        _ => existing(joined).map(|kv| kv.create_revision),
    }
}

impl History {
    /// The invariant that is broken if the entry of `request_id` leads to another revision than the
    /// model's.
    pub(super) fn invariant_of_revision(
        &self,
        request_id: Option<RequestId>,
        expired: &[i64],
    ) -> &'static str {
        let op = match request_id.and_then(|id| self.proposed.get(&id)) {
            Some(Origin::Client(op)) => op,
            _ if !expired.is_empty() => return "lease:atomic",
            _ => return "kv:correct-revision",
        };
        let call = self.calls.get(op);
        if call.is_some_and(|call| call.caller.has_token()) {
            return "auth:permissions-enforced";
        }
        let applied = call.and_then(|call| call.applied.as_ref());
        if applied.is_some_and(|applied| applied.is_repeat) {
            "kv:exactly-once"
        } else {
            "kv:correct-revision"
        }
    }

    /// The create revision of the key with which operation `op` joined a queue, and the revision at
    /// which it joined or found the key there.
    pub fn joined(&self, op: OpId) -> Option<(i64, i64)> {
        let joined = self.calls.get(&op)?.applied.as_ref()?.result.as_ref().ok()?;
        Some((created_by(joined)?, joined.revision()))
    }
}

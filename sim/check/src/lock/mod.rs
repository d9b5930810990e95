//! Invariants of locks (`lock:` in sim/data/invariants.md), checked online; one file for each.
//!
//! The model's history shows the queue of a lock: the keys below its name by create revision, of which
//! the oldest is the owner's (docs/reference/coordination.md). A client whose lease has expired may still believe
//! that it owns the lock, so the checks judge its guarded writes, not its actions.

mod fencing;
mod handed_on;
mod mutual_exclusion;

use std::collections::BTreeMap;

use etched_testkit::Request;

use super::history::History;
use super::lock_queue;
use super::operation::OpId;
use super::violation::Checked;
pub use handed_on::{is_queued, is_wait_over};

/// A client's request for a lock, or its candidacy in an election.
#[derive(Clone, Debug)]
pub struct AcquireRequest {
    op: OpId,
    name: Vec<u8>,
    /// The client's key in the queue.
    key: Vec<u8>,
    lease: i64,
    /// The largest token of this lock that any client had received before the request.
    least_token: i64,
}

/// The checker; see the head of this file.
#[derive(Debug, Default)]
pub struct Locks {
    /// The largest token that a client has received, by lock.
    tokens: BTreeMap<Vec<u8>, i64>,
    /// Tokens of guarded writes, by lock and revision.
    guarded: BTreeMap<Vec<u8>, BTreeMap<i64, i64>>,
    acquired: u64,
}

impl Locks {
    /// How often a client acquired a lock.
    pub fn acquired(&self) -> u64 {
        self.acquired
    }

    /// A client is about to request the lock `name` with `lease`, as operation `op`.
    pub fn requested(&self, op: OpId, name: &[u8], lease: i64) -> AcquireRequest {
        let least_token = self.tokens.get(name).copied().unwrap_or(0);
        AcquireRequest { op, name: name.to_vec(), key: lock_queue::key(name, lease), lease, least_token }
    }

    /// The client acquired the lock: the response has its key and the fencing token.
    pub fn granted(
        &mut self,
        history: &History,
        request: &AcquireRequest,
        key: &[u8],
        token: i64,
    ) -> Checked {
        self.acquired += 1;
        fencing::check_token(history, request, key, token)?;
        mutual_exclusion::check(history, request)?;
        let largest = self.tokens.entry(request.name.clone()).or_default();
        *largest = token.max(*largest);
        Ok(())
    }
}

impl AcquireRequest {
    /// The operation.
    pub fn op(&self) -> OpId {
        self.op
    }

    /// The client's key in the queue.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// The transaction that joins the queue, with a candidate's value or an empty one.
    pub fn join(&self, value: &[u8]) -> Request {
        lock_queue::join(&self.key, value, self.lease)
    }
}

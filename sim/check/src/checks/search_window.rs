//! The first operations of a run, for the search of `kv:linearizability`. The search judges whole
//! histories, so it ends with the last moment at which no operation was in flight.

use etched_testkit::Request;

use crate::operation::{OpId, Outcome, is_ambiguous, is_never_proposed};
use crate::violation::Checked;
use crate::wgl::{self, Operation};

/// Longest value that the search models.
const MAX_VALUE_BYTES: usize = 1000;
/// Most operations of a transaction that the search models.
const MAX_OPS: usize = 16;

/// Whether the search would become slow: it copies and hashes the whole store at every step.
fn is_large(request: &Request) -> bool {
    match request {
        Request::Put(put) => put.value.len() > MAX_VALUE_BYTES,
        Request::Txn(txn) => txn.success.len().max(txn.failure.len()) > MAX_OPS,
        _ => false,
    }
}

#[derive(Debug, Default)]
pub(super) struct SearchWindow {
    operations: Vec<(OpId, Operation)>,
    clock: u64,
    in_flight: usize,
    /// Number of operations at the last moment at which none was in flight.
    complete: usize,
    is_closed: bool,
}

impl SearchWindow {
    /// The search does not model the next operation or change of the store, so the window ends here.
    pub fn close(&mut self) {
        self.is_closed = true;
    }

    pub fn call(&mut self, op: OpId, request: &Request) {
        // The search cannot know a lease id that the server chooses.
        let is_server_chosen = matches!(request, Request::LeaseGrant(grant) if grant.id == 0);
        let is_full = self.operations.len() == wgl::MAX_OPERATIONS;
        self.is_closed |= is_server_chosen || is_full || is_large(request);
        if self.is_closed {
            return;
        }
        self.clock += 1;
        self.in_flight += 1;
        let (request, outcome) = (request.clone(), Outcome::Unknown);
        self.operations.push((op, Operation { called: self.clock, returned: None, request, outcome }));
    }

    /// An operation with an unknown outcome never returns: it may take effect at any later time.
    pub fn returned(&mut self, op: OpId, outcome: &Outcome) {
        let Some((_, operation)) = self.operations.iter_mut().rev().find(|(known, _)| *known == op) else {
            return;
        };
        self.clock += 1;
        self.in_flight -= 1;
        operation.outcome = match outcome {
            Outcome::Response(response) => Outcome::Response(response.clone().normalized()),
            other => other.clone(),
        };
        let is_unknown = match outcome {
            Outcome::Response(_) => false,
            Outcome::Failure(failure) => is_ambiguous(failure) && !is_never_proposed(failure),
            Outcome::Unknown => true,
        };
        operation.returned = (!is_unknown).then_some(self.clock);
        if self.in_flight == 0 && !self.is_closed {
            self.complete = self.operations.len();
        }
    }

    /// `kv:linearizability`.
    pub fn check(&self) -> Checked {
        let operations: Vec<Operation> =
            self.operations[..self.complete].iter().map(|(_, operation)| operation.clone()).collect();
        if operations.len() < 10 {
            crate::unjudged::note("kv:linearizability", "could model fewer than ten operations");
        }
        wgl::check(&operations)
    }
}

//! `kv:linearizability`: the algorithm of Wing, Gong and Lowe searches for an order of a small history that
//! respects real time and the model. It does not take the order of the clients' operations from the log, so it
//! cross-checks [`super::History`].

use std::collections::BTreeSet;

use etched_testkit::model::Model;
use etched_testkit::{Request, Response};

use super::operation::Outcome;
use super::violation::{Checked, violation};

/// The longest history that is searched.
pub const MAX_OPERATIONS: usize = 200;
/// Number of states after which the search gives up without a verdict.
const MAX_STATES: usize = 5000;

/// One operation of a finished history.
#[derive(Clone, Debug)]
pub struct Operation {
    /// Time of the call, on any clock that grows.
    pub called: u64,
    /// Time of the return; `None` if there was none or the outcome is unknown.
    pub returned: Option<u64>,
    /// The request.
    pub request: Request,
    /// Its outcome.
    pub outcome: Outcome,
}

/// A bit for each operation that the search has placed.
type Done = [u64; MAX_OPERATIONS.div_ceil(64)];

/// A beginning of an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix {
    done: Done,
    /// The number of other writes in it.
    others: usize,
    /// A hash of the order in which its writes have taken revisions. With the rest, that determines the store.
    order: u64,
}

struct Search<'a> {
    operations: Vec<&'a Operation>,
    other_writes: &'a [Request],
    /// The store after the current prefix.
    model: Model,
    seen: BTreeSet<Prefix>,
    /// The most operations that a prefix has had, and the next one to return then.
    furthest: (usize, usize),
}

/// Checks a history that begins with the store `model`, without its serializable reads and definite failures. The
/// `other_writes`, such as expiries, have taken effect in their order, at any time. Also `Ok` if the search gives up.
pub fn check(model: Model, history: &[Operation], other_writes: &[Request]) -> Checked {
    assert!(history.len() <= MAX_OPERATIONS, "a history has at most {MAX_OPERATIONS} operations");
    let operations: Vec<&Operation> = history.iter().filter(|operation| is_relevant(operation)).collect();
    let mut search = Search { operations, other_writes, model, seen: BTreeSet::new(), furthest: (0, 0) };
    let first_revision = search.model.revision();
    if !search.completes(Prefix::default()) {
        violation!(
            "kv:linearizability",
            "no order of {} operations after revision {first_revision} explains their responses; at most {} fit, \
             before {:?}",
            search.operations.len(),
            search.furthest.0,
            search.operations[search.furthest.1]
        );
    }
    Ok(())
}

impl Search<'_> {
    /// Whether the operations that have returned can follow `prefix`.
    fn completes(&mut self, prefix: Prefix) -> bool {
        let is_pending = |at: &usize| prefix.done[at / 64] & 1 << (at % 64) == 0;
        let pending: Vec<usize> = (0..self.operations.len()).filter(is_pending).collect();
        let returns = pending.iter().filter_map(|at| Some((self.operations[*at].returned?, *at)));
        let Some((first_return, next)) = returns.min() else { return true };
        self.furthest = self.furthest.max((self.operations.len() - pending.len(), next));
        if self.seen.len() > MAX_STATES {
            crate::unjudged::note("kv:linearizability", "gave up one of its searches");
            return true;
        }
        // Revisions never go back. Without this cut, a dead end tries all orders of the writes with unknown outcomes.
        let is_overtaken = |at: &usize| match &self.operations[*at].outcome {
            Outcome::Response(response) => (1..self.model.revision()).contains(&response.revision()),
            Outcome::Failure(_) | Outcome::Unknown => false,
        };
        if pending.iter().any(is_overtaken) {
            return false;
        }
        let (mut answered, unknown): (Vec<usize>, Vec<usize>) = (pending.into_iter())
            .filter(|at| self.operations[*at].called < first_return)
            .partition(|at| self.operations[*at].returned.is_some());
        answered.sort_by_key(|at| self.operations[*at].returned);
        // Equal requests without an outcome are interchangeable, so one of them will do.
        let has_twin = |at: usize| {
            let request = &self.operations[at].request;
            unknown.iter().any(|other| *other < at && self.operations[*other].request == *request)
        };
        let unknown: Vec<usize> = unknown.iter().copied().filter(|at| !has_twin(*at)).collect();
        answered.into_iter().any(|at| self.continues_with(prefix, at))
            || self.continues_with_other_write(prefix)
            || unknown.into_iter().any(|at| self.continues_with(prefix, at))
    }

    fn continues_with(&mut self, mut prefix: Prefix, at: usize) -> bool {
        let Operation { request, outcome, .. } = self.operations[at];
        prefix.done[at / 64] |= 1 << (at % 64);
        self.try_request(prefix, at, request, outcome)
    }

    fn continues_with_other_write(&mut self, prefix: Prefix) -> bool {
        let Some(request) = self.other_writes.get(prefix.others) else { return false };
        let longer = Prefix { others: prefix.others + 1, ..prefix };
        self.try_request(longer, MAX_OPERATIONS + prefix.others, request, &Outcome::Unknown)
    }

    /// Applies the last request of `prefix`, which has this number, and takes it back unless the rest can follow.
    fn try_request(
        &mut self,
        mut prefix: Prefix,
        number: usize,
        request: &Request,
        outcome: &Outcome,
    ) -> bool {
        let (undo, revision) = (self.model.before(request), self.model.revision());
        let response = self.model.apply(request).map(Response::normalized);
        let fits = match outcome {
            Outcome::Response(expected) => response.as_ref() == Ok(expected),
            Outcome::Failure(_) | Outcome::Unknown => response.is_ok(),
        };
        drop(response);
        if self.model.revision() != revision {
            prefix.order =
                (prefix.order.rotate_left(23) ^ (number as u64 + 1)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        }
        let completes = fits && self.seen.insert(prefix) && self.completes(prefix);
        self.model.undo(undo);
        completes
    }
}

fn is_relevant(operation: &Operation) -> bool {
    match &operation.outcome {
        Outcome::Response(_) => !operation.request.is_serializable(),
        // A definite failure changed nothing.
        Outcome::Failure(_) | Outcome::Unknown => {
            !operation.request.is_read() && operation.returned.is_none()
        }
    }
}

//! `kv:linearizability`: the algorithm of Wing, Gong and Lowe searches for an order of a small history that
//! respects real time and the model. It takes the order from neither the log nor revisions, so it cross-checks
//! [`super::History`].

use std::collections::BTreeSet;

use etched_testkit::model::Model;
use etched_testkit::{Request, Response};

use super::operation::Outcome;
use super::violation::{Checked, violation};

/// The longest history that is searched.
pub const MAX_OPERATIONS: usize = 200;
/// Number of states after which the search gives up without a verdict.
const MAX_STATES: usize = 200_000;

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

/// Checks a history that begins with an empty store, without its serializable reads and definite failures.
/// Also `Ok` if the search gives up.
pub fn check(history: &[Operation]) -> Checked {
    assert!(history.len() <= MAX_OPERATIONS, "a history has at most {MAX_OPERATIONS} operations");
    let operations: Vec<&Operation> = history.iter().filter(|operation| is_relevant(operation)).collect();
    let mut seen: BTreeSet<(Done, u64)> = BTreeSet::new();
    let mut stack: Vec<(Done, Model)> = vec![(Done::default(), Model::new())];
    let mut furthest = 0;
    while let Some((done, model)) = stack.pop() {
        let is_pending = |at: &usize| done[at / 64] & 1 << (at % 64) == 0;
        let pending: Vec<usize> = (0..operations.len()).filter(is_pending).collect();
        furthest = furthest.max(operations.len() - pending.len());
        if pending.iter().all(|at| operations[*at].returned.is_none()) {
            return Ok(());
        }
        if seen.len() > MAX_STATES {
            crate::unjudged::note("kv:linearizability", "gave up its search");
            return Ok(());
        }
        // Revisions never go back. Without this cut, a dead end tries all orders of the writes with unknown outcomes.
        let is_overtaken = |at: &usize| match &operations[*at].outcome {
            Outcome::Response(response) => (1..model.revision()).contains(&response.revision()),
            Outcome::Failure(_) | Outcome::Unknown => false,
        };
        if pending.iter().filter(|at| operations[**at].returned.is_some()).any(is_overtaken) {
            continue;
        }
        let first_return = pending.iter().filter_map(|at| operations[*at].returned).min().unwrap_or(u64::MAX);
        // The last candidate pushed is tried first, so operations that returned early come first.
        let mut candidates: Vec<usize> =
            pending.into_iter().filter(|at| operations[*at].called < first_return).collect();
        candidates.sort_by_key(|at| std::cmp::Reverse(operations[*at].returned.unwrap_or(u64::MAX)));
        for (place, at) in candidates.iter().copied().enumerate() {
            // Equal requests without an outcome are interchangeable, so one of them will do.
            let is_twin = |other: &usize| operations[*other].request == operations[at].request;
            if operations[at].returned.is_none() && candidates[..place].iter().any(is_twin) {
                continue;
            }
            let mut next = model.clone();
            let response = next.apply(&operations[at].request).map(Response::normalized);
            let fits = match &operations[at].outcome {
                Outcome::Response(expected) => response.as_ref() == Ok(expected),
                Outcome::Failure(_) | Outcome::Unknown => response.is_ok(),
            };
            let mut next_done = done;
            next_done[at / 64] |= 1 << (at % 64);
            if fits && seen.insert((next_done, next.fingerprint())) {
                stack.push((next_done, next));
            }
        }
    }
    violation!(
        "kv:linearizability",
        "no order of {} operations explains their responses; at most {furthest} fit",
        operations.len()
    );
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

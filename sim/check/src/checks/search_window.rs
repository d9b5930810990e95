//! Cuts a run into short histories for the search of `kv:linearizability`.
//!
//! A window begins with the store that the log has led to. It has the operations that clients call from then on, and those
//! in flight at its end have unknown outcomes. Only the writes that none of them explains come from the log: expiries,
//! grants, the writes of locks, and those of earlier calls.

use etched_testkit::Request;
use etched_testkit::model::{Alarms, Model};

use crate::history::Effect;
use crate::operation::{OpId, Outcome, is_ambiguous, is_never_proposed};
use crate::violation::Checked;
use crate::wgl::{self, MAX_OPERATIONS, Operation};

/// The search takes exponential time in the writes with unknown outcomes.
const MAX_UNKNOWN: usize = 4;
/// Each window copies the store, so none begins once it is larger.
const MAX_MODEL_SIZE: usize = 20_000;

#[derive(Debug)]
struct Window {
    model: Model,
    operations: Vec<(OpId, Operation)>,
    other_writes: Vec<Request>,
    unknown: usize,
}

#[derive(Debug, Default)]
pub(super) struct SearchWindows {
    open: Option<Window>,
    clock: u64,
    /// The responses in all windows so far.
    responses: u64,
}

impl SearchWindows {
    /// `model` is the store after all committed entries.
    pub fn call(&mut self, op: OpId, request: &Request, model: &Model) {
        // The server may choose the ID of a lease, and may raise its TTL.
        if matches!(request, Request::LeaseGrant(_)) {
            return;
        }
        if self.open.is_none() && model.size() > MAX_MODEL_SIZE {
            return crate::unjudged::note("kv:linearizability", "stopped once the store was large");
        }
        let window = self.open.get_or_insert_with(|| {
            let mut model = model.clone();
            // The search leaves refused writes out.
            model.set_alarms(Alarms::default());
            Window { model, operations: Vec::new(), other_writes: Vec::new(), unknown: 0 }
        });
        if window.operations.len() < MAX_OPERATIONS {
            self.clock += 1;
            let (request, outcome) = (request.clone(), Outcome::Unknown);
            window.operations.push((op, Operation { called: self.clock, returned: None, request, outcome }));
        }
    }

    /// An operation with an unknown outcome never returns: it may take effect at any later time.
    pub fn returned(&mut self, op: OpId, outcome: &Outcome) -> Checked {
        let Some(window) = &mut self.open else { return Ok(()) };
        if let Some((_, operation)) = window.operations.iter_mut().rfind(|(known, _)| *known == op) {
            self.clock += 1;
            let is_unknown = match outcome {
                Outcome::Response(_) => false,
                Outcome::Failure(failure) => is_ambiguous(failure) && !is_never_proposed(failure),
                Outcome::Unknown => true,
            };
            operation.returned = (!is_unknown).then_some(self.clock);
            operation.outcome = match outcome {
                Outcome::Response(response) => Outcome::Response(response.clone().normalized()),
                other => other.clone(),
            };
            window.unknown += usize::from(is_unknown && !operation.request.is_read());
            self.responses += u64::from(matches!(outcome, Outcome::Response(_)));
        }
        let is_full = window.operations.len() == MAX_OPERATIONS || window.unknown == MAX_UNKNOWN;
        if is_full { self.close() } else { Ok(()) }
    }

    /// A log entry has these effects, which no client has seen yet.
    pub fn applied(&mut self, effects: Vec<Effect>) -> Checked {
        let Some(window) = &mut self.open else { return Ok(()) };
        if window.other_writes.len() + effects.len() > MAX_OPERATIONS {
            return self.close();
        }
        let is_known = |op| window.operations.iter().any(|(known, _)| *known == op);
        let others = effects.into_iter().filter(|effect| !effect.op.is_some_and(is_known));
        window.other_writes.extend(others.map(|effect| effect.request));
        Ok(())
    }

    /// Judges the open window. The next call begins another.
    pub fn close(&mut self) -> Checked {
        let Some(Window { model, operations, other_writes, .. }) = self.open.take() else { return Ok(()) };
        let operations: Vec<Operation> = operations.into_iter().map(|(_, operation)| operation).collect();
        wgl::check(model, &operations, &other_writes)
    }

    /// The run is over.
    pub fn finish(&mut self) -> Checked {
        if self.responses < 10 {
            crate::unjudged::note("kv:linearizability", "judged fewer than ten responses");
        }
        self.close()
    }
}

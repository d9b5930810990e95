//! Linearizability, checked online in amortised O(1) per operation.
//!
//! Every definite response names a revision, and with it the operation's [`Point`] in the one order of
//! the store. The history is linearizable if
//! 1. the committed log, replayed on the model, gives each entry the revision that the members report,
//! 2. each response is the model's at its point, and
//! 3. no operation is at an earlier point than one that had completed before it was called.
//!
//! The log gives order and revision only. The replay applies the client's own request, found by its
//! trace number, and so detects requests that changed on their way into the log.

mod alarms;
mod coordination;
mod inherit;
mod lease_change;
mod raise;
mod repeats;
mod responses;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etched::types::{LogPosition, RequestId};
use etched_proto::etcdserverpb as pb;
use etched_testkit::model::{Alarms, Model};
use etched_testkit::{Failure, Request, Response};

use super::operation::{OpId, Outcome, Point, is_ambiguous, is_never_proposed};
use super::permission::{Caller, Permissions, is_refusal};
use super::timing::Timing;
use super::violation::{Checked, violation};
pub use alarms::store_size;
pub use lease_change::LeaseChange;
use repeats::ClientTable;
pub use repeats::ExpectedEntries;

/// An operation that was called.
#[derive(Debug)]
struct Call {
    client: u64,
    caller: Caller,
    request: Request,
    expected: ExpectedEntries,
    /// The operations that had completed before this one was called.
    completed: Completed,
    /// Number of entries replayed before the call.
    replayed: u64,
    /// The compact revision after those entries.
    compact_revision: i64,
    applied: Option<Applied>,
}

/// The outcome of a call's first log entry on the model.
#[derive(Debug)]
struct Applied {
    position: LogPosition,
    result: Result<Response, Failure>,
    /// Whether the entry took a revision.
    wrote: bool,
    /// Whether the entry repeats a numbered write that had been applied before.
    is_repeat: bool,
}

/// The latest point of all completed operations.
#[derive(Clone, Copy, Debug, Default)]
struct Completed {
    point: Point,
    /// The operation at that point.
    op: OpId,
    compact_revision: i64,
}

/// A request that has changed the model.
#[derive(Debug)]
pub struct Effect {
    /// The operation whose own request it is.
    pub op: Option<OpId>,
    pub request: Request,
}

/// The origin of a logged request.
#[derive(Debug)]
enum Origin {
    Client(OpId),
    /// A member's own request, such as a tick of the lease clock.
    Server,
}

/// The checker; see the head of this file.
#[derive(Debug, Default)]
pub struct History {
    model: Model,
    calls: BTreeMap<OpId, Call>,
    finished: BTreeSet<OpId>,
    /// Operations that failed for good without an entry in the log.
    refused: BTreeSet<OpId>,
    proposed: BTreeMap<RequestId, Origin>,
    applied: BTreeSet<RequestId>,
    /// Leases that an entry ends, by the entry's index.
    expired: BTreeMap<u64, Vec<i64>>,
    /// The lease that an entry grants, by the entry's index.
    granted: BTreeMap<u64, i64>,
    timing: Timing,
    /// The revision to which an entry compacts, by the entry's index.
    compacted: BTreeMap<u64, i64>,
    raises: raise::Raises,
    client_table: ClientTable,
    permissions: Permissions,
    /// Changes since [`History::take_lease_changes`] was last called.
    lease_changes: Vec<LeaseChange>,
    completed: Completed,
    next_index: u64,
    replayed: u64,
    /// Those since [`History::take_effects`] was last called.
    effects: Vec<Effect>,
    /// Number of revisions that automatic compaction must keep.
    kept_revisions: Option<i64>,
    max_request_bytes: Option<usize>,
    quota_bytes: Option<u64>,
    /// The alarms after an entry, by the entry's index.
    alarms: BTreeMap<u64, Alarms>,
    /// By the error that an alarm causes: the number of replayed entries when it last ended or changed.
    alarm_active_until: BTreeMap<&'static str, u64>,
}

impl History {
    /// The same history for members with these timers.
    pub fn with_timing(self, timing: Timing) -> Self {
        History { timing, ..self }
    }

    /// The model after the whole committed log.
    pub fn model(&self) -> &Model {
        &self.model
    }

    /// The effects of all entries replayed since the last call, in order.
    pub(crate) fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Users and roles.
    pub fn permissions(&mut self) -> &mut Permissions {
        &mut self.permissions
    }

    /// The earliest point that an operation called from now on may have.
    pub fn completed_point(&self) -> Point {
        self.completed.point
    }

    /// A client is about to send a request with trace number `op`, which is never used again.
    pub fn call(&mut self, op: OpId, client: u64, request: Request) {
        self.call_expecting(op, client, request, ExpectedEntries::One);
    }

    /// The same for a request that may have more than one log entry.
    pub fn call_expecting(&mut self, op: OpId, client: u64, request: Request, expected: ExpectedEntries) {
        let caller = self.permissions.caller(None, None);
        let (completed, replayed) = (self.completed, self.replayed);
        let compact_revision = self.model.compact_revision();
        let call =
            Call { client, caller, request, expected, completed, replayed, compact_revision, applied: None };
        self.calls.insert(op, call);
    }

    /// The client of operation `op`, which is about to be sent, has a user.
    pub fn authenticate(&mut self, op: OpId, caller: Caller) {
        if let Some(call) = self.calls.get_mut(&op) {
            call.caller = caller;
        }
    }

    /// A member gave a request its id.
    pub fn proposed(&mut self, request_id: RequestId, trace: Option<OpId>) -> Checked {
        let origin = match trace {
            None => Origin::Server,
            Some(op)
                if self.calls.contains_key(&op)
                    || self.finished.contains(&op)
                    || self.permissions.is_change(op) =>
            {
                Origin::Client(op)
            }
            Some(op) => {
                violation!(
                    "kv:correct-response",
                    "{request_id:?} was proposed for operation {op}, which no client called"
                )
            }
        };
        self.proposed.insert(request_id, origin);
        Ok(())
    }

    /// A member reports that the entry at `index`, which it is about to apply, ends `leases` in this
    /// order. The replay takes the leases from here; the lease checks judge whether they were due.
    pub fn leases_expired(&mut self, index: u64, leases: &[i64]) {
        if index >= self.next_index {
            self.expired.insert(index, leases.to_vec());
        }
    }

    /// A member reports that the entry at `index`, which it is about to apply, grants lease `id`. The
    /// replay uses this id only if the client left the choice to the server.
    pub fn lease_granted(&mut self, index: u64, id: i64) {
        if index >= self.next_index {
            self.granted.insert(index, id);
        }
    }

    /// A member reports that the entry at `index`, which it is about to apply, compacts to `revision`. The
    /// replay uses the revision only if no client requested the compaction.
    pub fn compacted(&mut self, index: u64, revision: i64) {
        if index >= self.next_index {
            self.compacted.insert(index, revision);
        }
    }

    /// The effects on leases of all entries replayed since the last call, in order.
    pub fn take_lease_changes(&mut self) -> Vec<LeaseChange> {
        std::mem::take(&mut self.lease_changes)
    }

    /// A member applied an entry. Only the first report of each index is replayed.
    pub fn applied(
        &mut self,
        position: LogPosition,
        request_id: Option<RequestId>,
        revision: i64,
    ) -> Checked {
        if position.index < self.next_index {
            return Ok(());
        }
        self.next_index = position.index + 1;
        self.replayed += 1;
        let expired = self.expired.remove(&position.index).unwrap_or_default();
        self.replay_raise(position.index)?;
        let before = self.model.revision();
        // The first entry of a cluster was not proposed. Its members wrote it.
        if let Some(request_id) = request_id.filter(|id| *id != RequestId::default()) {
            self.replay(position, request_id, &expired)?;
        }
        if self.model.revision() != before {
            self.check_new_revision(position.index)?;
        }
        self.change_alarms(position.index);
        if self.model.revision() != revision {
            violation!(
                self.invariant_of_revision(request_id, &expired),
                "after {position:?} ({request_id:?}) the store is at revision {revision}, it must be at {}",
                self.model.revision()
            );
        }
        Ok(())
    }

    fn replay(&mut self, position: LogPosition, request_id: RequestId, expired: &[i64]) -> Checked {
        if !self.applied.insert(request_id) {
            violation!("kv:at-most-once", "{request_id:?} was applied again at {position:?}");
        }
        let op = match self.proposed.get(&request_id) {
            None => violation!(
                "kv:correct-response",
                "{position:?} holds {request_id:?}, which no member proposed"
            ),
            Some(Origin::Server) => return self.replay_own_entry(position, expired),
            Some(Origin::Client(op)) => *op,
        };
        if self.permissions.is_change(op) {
            return self.permissions.replay(op, position.index);
        }
        if self.refused.contains(&op) {
            violation!("kv:definite-refusal", "{position:?} holds operation {op}, which had been refused");
        }
        let Some(call) = self.calls.get_mut(&op) else {
            violation!("kv:at-most-once", "operation {op} was applied at {position:?} after it had ended");
        };
        if call.applied.is_some() {
            let expected = call.expected.clone();
            let Some(next) = call.next_entry() else {
                violation!(
                    "kv:at-most-once",
                    "operation {op} was applied again at {position:?} as {request_id:?}"
                );
            };
            let leases = self.permissions.keys_of_leases(&self.model, &next);
            if self.permissions.refuse(op, &call.caller, &next, position.index, &leases)?.is_some() {
                call.expected = expected;
                return Ok(());
            }
            // The client gets no response to this entry.
            let result = self.model.apply(&next);
            if result.is_ok() {
                self.lease_changes.extend(LeaseChange::of(&next));
                self.effects.push(Effect { op: None, request: next });
            }
            return Ok(());
        }
        self.replay_first_entry(op, position)
    }

    /// Applies the request of `op` to the model, unless its caller is refused or it repeats a write.
    fn replay_first_entry(&mut self, op: OpId, position: LogPosition) -> Checked {
        let Some(call) = self.calls.get_mut(&op) else { return Ok(()) };
        let unchanged = |result| Applied { position, result, wrote: false, is_repeat: false };
        let leases = self.permissions.keys_of_leases(&self.model, &call.request);
        let refused = self.permissions.refuse(op, &call.caller, &call.request, position.index, &leases)?;
        if let Some(failure) = refused {
            call.applied = Some(unchanged(Err(failure)));
            return Ok(());
        }
        if let Some(result) = self.client_table.result_of_repeat(&call.expected) {
            call.applied = Some(Applied { is_repeat: true, ..unchanged(result) });
            return Ok(());
        }
        // A grant that the alarm refuses reports no id, and the model refuses it with any.
        let granted =
            self.granted.remove(&position.index).or(self.model.alarms().no_space.then_some(i64::MAX));
        let Some(request) = as_logged(&call.request, granted, self.timing) else {
            violation!(
                "kv:correct-response",
                "{op} {call}, applied at {position:?}, was granted lease {granted:?}"
            );
        };
        let before = self.model.revision();
        let result = self.model.apply(&request);
        if result.is_ok() {
            self.lease_changes.extend(LeaseChange::of(&request));
            self.effects.push(Effect { op: Some(op), request: request.into_owned() });
        }
        self.client_table.remember(&call.expected, &result);
        let wrote = self.model.revision() != before;
        call.applied = Some(Applied { wrote, ..unchanged(result) });
        Ok(())
    }

    /// An entry that no client requested: a tick that ends leases, or an automatic compaction.
    fn replay_own_entry(&mut self, position: LogPosition, expired: &[i64]) -> Checked {
        if let Some(revision) = self.compacted.remove(&position.index) {
            let newest = self.model.revision();
            if let Some(kept) = self.kept_revisions.filter(|kept| revision > newest - kept) {
                violation!(
                    "kv:retention",
                    "{position:?} compacts to {revision} at revision {newest}, but must keep {kept} revisions"
                );
            }
            let compact = pb::CompactionRequest { revision, physical: false };
            if let Err(failure) = self.apply_own(Request::Compact(compact)) {
                violation!(
                    "kv:correct-response",
                    "{position:?} compacts to {revision}, which must fail: {failure}"
                );
            }
        }
        // No alarm holds up an expiry.
        let alarms = self.model.alarms();
        self.model.set_alarms(Alarms::default());
        for id in expired {
            if self.apply_own(Request::LeaseRevoke(pb::LeaseRevokeRequest { id: *id })).is_err() {
                violation!("lease:stays-ended", "{position:?} ends lease {id}, which does not exist");
            }
            self.lease_changes.push(LeaseChange::Ended(*id));
        }
        self.model.set_alarms(alarms);
        Ok(())
    }

    fn apply_own(&mut self, request: Request) -> Result<(), Failure> {
        self.model.apply(&request)?;
        self.effects.push(Effect { op: None, request });
        Ok(())
    }

    /// An operation ended for its client.
    pub fn returned(&mut self, op: OpId, outcome: Outcome) -> Checked {
        let Some(call) = self.calls.get(&op) else {
            violation!("kv:correct-response", "operation {op} returned without a call");
        };
        let is_read = call.request.is_read();
        self.permissions.request_ended(&call.caller, &outcome);
        let (completed, is_definite) = match outcome {
            Outcome::Unknown => (self.completed, false),
            Outcome::Failure(failure) if is_refusal(&failure) => (self.refused(op, &failure)?, true),
            Outcome::Failure(failure) if is_never_proposed(&failure) => {
                (self.not_applied(op, call, &failure)?, true)
            }
            Outcome::Failure(failure) if is_ambiguous(&failure) => (self.completed, false),
            Outcome::Failure(failure) => (self.failed(op, call, &failure)?, true),
            Outcome::Response(response) if is_read => (self.read(op, call, response.without_member())?, true),
            Outcome::Response(response) => (self.written(op, call, response.without_member())?, true),
        };
        self.completed = completed;
        if is_read || is_definite {
            if self.calls.remove(&op).is_some_and(|call| call.applied.is_none() && !is_read) {
                self.refused.insert(op);
            }
            self.finished.insert(op);
        }
        Ok(())
    }
}

/// The request as the member logs it: a lease has the id that the member chose, if the client left the
/// choice to it, and at least the shortest TTL (etcd:L1, etcd:L3). `None` if the chosen id is not valid.
fn as_logged(request: &Request, granted: Option<i64>, timing: Timing) -> Option<Cow<'_, Request>> {
    let Request::LeaseGrant(grant) = request else { return Some(Cow::Borrowed(request)) };
    let id = if grant.id == 0 { granted.filter(|id| *id > 0)? } else { grant.id };
    let ttl = grant.ttl.max(timing.shortest_ttl_s());
    Some(Cow::Owned(Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })))
}

impl Completed {
    /// The state after `op` has completed at `point`.
    fn with(self, point: Point, op: OpId, compact_revision: i64) -> Self {
        let compact_revision = self.compact_revision.max(compact_revision);
        if point > self.point {
            Completed { point, op, compact_revision }
        } else {
            Completed { compact_revision, ..self }
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "(client {}) {:?}", self.client, self.request)
    }
}

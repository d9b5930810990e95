//! Responses and errors: each must be the model's at the operation's point.

use etched_testkit::model::form;
use etched_testkit::{Failure, Request, Response};
use tonic::Code;

use super::{Call, Completed, History, OpId};
use crate::operation::Point;
use crate::permission::is_refusal;
use crate::ranges::{COMPACTED, FUTURE, all_ranges, chosen_ranges};
use crate::violation::{Checked, Violation, violation};

impl History {
    /// A history whose members keep this number of revisions when they compact automatically.
    pub fn keeping(kept_revisions: Option<i64>) -> Self {
        History { kept_revisions, ..History::default() }
    }

    /// The same, whose members must refuse writes of more bytes.
    pub fn limited_to(self, max_request_bytes: Option<usize>) -> Self {
        History { max_request_bytes, ..self }
    }

    /// The result of a write on the model, if it is in the log and its client has no response yet.
    pub fn applied_result(&self, op: OpId) -> Option<&Result<Response, Failure>> {
        self.calls.get(&op)?.applied.as_ref().map(|applied| &applied.result)
    }

    /// The member refused the request before it proposed anything.
    pub(super) fn not_applied(
        &self,
        op: OpId,
        call: &Call,
        failure: &Failure,
    ) -> Result<Completed, Violation> {
        match &call.applied {
            None => Ok(self.completed),
            Some(applied) => violation!(
                "kv:definite-refusal",
                "{op} {call} failed with `{failure}`, but it was applied at {:?}",
                applied.position
            ),
        }
    }

    pub(super) fn read(&self, op: OpId, call: &Call, response: Response) -> Result<Completed, Violation> {
        if !self.permissions.read_succeeded(&call.caller, &call.request) {
            violation!(
                "auth:permissions-enforced",
                "{op} {call} succeeded without permission: {:?}",
                call.caller
            );
        }
        let (revision, newest) = (response.revision(), self.model.revision());
        let Some(expected) = self.model.read_at(&call.request, revision).filter(|_| revision >= 1) else {
            violation!(
                "kv:correct-revision",
                "{op} {call} has a response of revision {revision}; {newest} is the newest"
            );
        };
        if expected.as_ref() != Ok(&response) {
            violation!(
                "kv:correct-response",
                "{op} {call} has the response {response:?}; at revision {revision} it is {expected:?}"
            );
        }
        if call.request.is_serializable() {
            return Ok(self.completed);
        }
        let point = Point::of_read(revision);
        if point < call.completed.point {
            let (at, by) = (call.completed.point.revision(), call.completed.op);
            violation!(
                "kv:no-stale-read",
                "{op} {call} has a response of revision {revision}, but operation {by} had completed at {at} before"
            );
        }
        let oldest =
            chosen_ranges(&call.request, &response).map(|range| range.revision).filter(|at| *at > 0).min();
        if let Some(oldest) = oldest.filter(|oldest| *oldest < call.completed.compact_revision) {
            let compacted = call.completed.compact_revision;
            violation!(
                "kv:no-stale-read",
                "{op} {call} read revision {oldest}, but the compaction to {compacted} had completed before"
            );
        }
        Ok(self.completed.with(point, op, 0))
    }

    pub(super) fn written(&self, op: OpId, call: &Call, response: Response) -> Result<Completed, Violation> {
        let Some(applied) = &call.applied else {
            violation!(
                "kv:durable-write",
                "{op} {call} has the response {response:?}, but no committed entry holds it"
            );
        };
        let position = applied.position;
        if let (Request::Put(put), Some(limit)) = (&call.request, self.max_request_bytes)
            && put.key.len() + put.value.len() > limit
        {
            let bytes = put.value.len();
            violation!(
                "kv:request-limit",
                "{op} of client {} put {bytes} bytes at {position:?}; a request has {limit} at most",
                call.client
            );
        }
        let expected = match &applied.result {
            Err(failure) => violation!(
                if is_refusal(failure) { "auth:permissions-enforced" } else { "kv:correct-response" },
                "{op} {call}, applied at {position:?}, has the response {response:?}; it must fail: {failure}"
            ),
            Ok(expected) => expected,
        };
        let (revision, right) = (response.revision(), expected.revision());
        if revision != right {
            violation!(
                "kv:correct-revision",
                "{op} {call}, applied at {position:?}, has a response of revision {revision}; it is {right}"
            );
        }
        if response != *expected {
            violation!(
                "kv:correct-response",
                "{op} {call}, applied at {position:?}, has the response {response:?}; it is {expected:?}"
            );
        }
        let point = if applied.wrote { Point::of_write(revision) } else { Point::of_read(revision) };
        // A repeated write has the response of its first attempt.
        if point < call.completed.point && !applied.is_repeat {
            let (at, by) = (call.completed.point.revision(), call.completed.op);
            violation!(
                "kv:correct-revision",
                "{op} {call} has a response of revision {revision}, but operation {by} had completed at {at} before"
            );
        }
        let compacted = match &call.request {
            Request::Compact(compact) => compact.revision,
            _ => 0,
        };
        Ok(self.completed.with(point, op, compacted))
    }

    /// A response confirmed the write `op` with the revision of its header and nothing else.
    pub fn confirmed(&self, op: OpId, revision: i64) -> Checked {
        let Some(call) = self.calls.get(&op) else { return Ok(()) };
        let Some(applied) = &call.applied else {
            violation!("kv:durable-write", "{op} {call} was confirmed, but no committed entry holds it");
        };
        let expected = applied.result.as_ref().map(Response::revision);
        if expected != Ok(revision) {
            violation!(
                "kv:correct-revision",
                "{op} {call}, applied at {:?}, was confirmed at revision {revision}; it is {expected:?}",
                applied.position
            );
        }
        Ok(())
    }

    /// Errors name no revision. A logged request fails as on the model. Any other error must be right at some time
    /// between the call and now, or a lagging member has decided from outdated state.
    pub(super) fn failed(&self, op: OpId, call: &Call, failure: &Failure) -> Result<Completed, Violation> {
        let right = match (form::check(&call.request), &call.applied) {
            (Err(expected), _) => expected == *failure,
            (Ok(()), Some(applied)) => applied.result.as_ref() == Err(failure),
            (Ok(()), None) if call.request.is_read() => self.read_may_fail(call, failure),
            // The member refused the write by its own state, without logging it.
            (Ok(()), None) => {
                self.had_alarm_since(call, failure)
                    || self.may_be_too_large(call, failure)
                    || self.model.clone().apply(&call.request).as_ref() == Err(failure)
            }
        };
        if !right {
            let applied = call.applied.as_ref().map(|applied| (applied.position, &applied.result));
            violation!("kv:correct-response", "{op} {call} failed with `{failure}`; the log has {applied:?}");
        }
        Ok(self.completed)
    }

    /// A request was refused because of its caller.
    pub(super) fn refused(&mut self, op: OpId, failure: &Failure) -> Result<Completed, Violation> {
        let Some(call) = self.calls.get(&op) else { return Ok(self.completed) };
        let applied = call.applied.as_ref().map(|applied| &applied.result);
        let is_right = match applied {
            Some(applied) => applied.as_ref() == Err(failure),
            None => {
                let since = (&self.model, call.completed.point.revision().max(1));
                self.permissions.may_refuse(&call.caller, since, &call.request, failure)
            }
        };
        if !is_right {
            violation!(
                "auth:permissions-enforced",
                "{op} {call} of {:?} failed with `{failure}`; the log has {applied:?}",
                call.caller
            );
        }
        Ok(self.completed)
    }

    fn read_may_fail(&self, call: &Call, failure: &Failure) -> bool {
        let serializable = call.request.is_serializable();
        let oldest = if serializable { 1 } else { call.completed.point.revision().max(1) };
        let is_txn = matches!(call.request, Request::Txn(_));
        let compacted = self.model.compact_revision();
        failure.code == Code::OutOfRange
            && all_ranges(&call.request).any(|range| match failure.text.as_str() {
                FUTURE => range.revision > oldest,
                COMPACTED => {
                    range.revision < compacted && (range.revision > 0 || (is_txn && range.revision < 0))
                }
                _ => false,
            })
    }
}

//! Changes of users and roles.

use etched_testkit::Failure;
use etched_testkit::users::{Change, DENIED, NO_USER, Need, OLD_REVISION, USER_EMPTY};
use tonic::Code;

use super::{Caller, Permissions, code_of, is_refusal};
use crate::operation::{OpId, Outcome, is_ambiguous};
use crate::violation::{Checked, violation};

/// A change that a client requests.
#[derive(Debug)]
pub(super) struct RequestedChange {
    caller: Caller,
    change: Change,
    applied: Option<Result<(), &'static str>>,
}

impl Permissions {
    /// `caller` is about to request a change, as operation `op`.
    pub fn change_requested(&mut self, op: OpId, caller: Caller, change: Change) {
        self.requested.insert(op, RequestedChange { caller, change, applied: None });
    }

    /// Whether operation `op` is a change of users or roles.
    pub(crate) fn is_change(&self, op: OpId) -> bool {
        self.requested.contains_key(&op)
    }

    /// A change was applied.
    pub(crate) fn replay(&mut self, op: OpId, index: u64) -> Checked {
        let refused = self.refused.remove(&index);
        let Some(requested) = self.requested.get(&op).filter(|change| change.applied.is_none()) else {
            violation!("kv:at-most-once", "the change {op} of users was applied again");
        };
        let (caller, change) = (&requested.caller, requested.change.clone());
        let mut next = self.newest().clone();
        let expected = next.apply(caller.user(), &change);
        let is_void = self.is_enabled() && self.is_void(caller, self.versions.len() - 1);
        let has_no_user = !caller.has_token() || self.may_have_been_disabled(caller);
        let is_right = match refused {
            _ if refused.is_some() && expected == refused.map_or(Ok(()), Err) => true,
            Some(error) if self.may_refuse_stranger(caller, error) => true,
            None => !is_void && !matches!(expected, Err(DENIED | USER_EMPTY | NO_USER)),
            // The user of a void token may have been deleted, and another one added with its name.
            Some(OLD_REVISION | NO_USER) => is_void,
            Some(USER_EMPTY) => self.is_enabled() && has_no_user,
            Some(_) => false,
        };
        if !is_right {
            violation!(
                "auth:permissions-enforced",
                "the log refuses {change:?} of {caller:?} with {refused:?}; expected {expected:?}"
            );
        }
        let result = refused.map_or(expected, Err);
        if result.is_ok() {
            self.counts.changes += 1;
            let revoked = match &change {
                Change::Disable => Some(None),
                Change::UserDelete(name) | Change::UserChangePassword(name, _) => Some(Some(name.clone())),
                _ => None,
            };
            self.revoked.extend(revoked.map(|user| (self.versions.len(), user)));
            self.versions.push(next);
            self.by_index.insert(index, self.versions.len() - 1);
        }
        if let Some(requested) = self.requested.get_mut(&op) {
            requested.applied = Some(result);
        }
        Ok(())
    }

    /// A change ended for its client.
    pub fn change_returned(&mut self, op: OpId, outcome: &Outcome) -> Checked {
        let Some(requested) = self.requested.get(&op) else {
            violation!("kv:correct-response", "the change {op} of users returned without a call");
        };
        let is_right = match outcome {
            Outcome::Unknown => true,
            Outcome::Failure(failure) if failure.code == Code::Unavailable && is_ambiguous(failure) => true,
            Outcome::Failure(failure) => match &requested.applied {
                Some(applied) => *applied == Err(&failure.text),
                None => self.may_refuse_change(&requested.caller, failure),
            },
            Outcome::Response(_) => requested.applied == Some(Ok(())),
        };
        if !is_right {
            violation!("auth:permissions-enforced", "{op} {requested:?} ended with {outcome:?}");
        }
        let caller = requested.caller.clone();
        self.request_ended(&caller, outcome);
        Ok(())
    }

    /// Whether a member may refuse a change with `failure` without logging it.
    fn may_refuse_change(&self, caller: &Caller, failure: &Failure) -> bool {
        !is_refusal(failure)
            || failure.code == code_of(&failure.text)
                && self.may_end(caller, false, &[vec![Need::Root]], Err(&failure.text))
    }
}

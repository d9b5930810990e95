//! Requests to the store that are logged. They are judged by the users at their place in the log.

use etched_testkit::model::Model;
use etched_testkit::users::{DENIED, LeaseKeys, NO_USER, Need, OLD_REVISION, USER_EMPTY};
use etched_testkit::{Failure, Request};

use super::rpcs::lease_keys;
use super::tokens::Proof;
use super::{Caller, Permissions, code_of};
use crate::operation::OpId;
use crate::violation::{Violation, violation};

/// Whether the keys of leases may matter for the permission of `request`.
pub(super) fn names_lease(request: &Request) -> bool {
    match request {
        Request::Put(put) => put.lease != 0,
        Request::Txn(_) | Request::LeaseRevoke(_) => true,
        _ => false,
    }
}

impl Permissions {
    /// `node` is about to propose the request of operation `op`, with the auth revision that it knows.
    pub fn proposed(&mut self, node: u32, op: OpId) {
        let changes = self.changes_at(self.tokens.applied_on(node));
        self.proposed.insert(op, changes);
    }

    /// The keys of all leases, if they matter for the permission of `request`.
    pub(crate) fn keys_of_leases(&self, model: &Model, request: &Request) -> LeaseKeys {
        if self.is_enabled() && names_lease(request) {
            lease_keys(model, model.revision())
        } else {
            LeaseKeys::new()
        }
    }

    /// A member reports the error with which it refuses the entry at `index`.
    pub fn entry_refused(&mut self, index: u64, error: &'static str) {
        self.refused.insert(index, error);
    }

    /// The error with which the request of `caller`, logged at `index`, fails because of its caller.
    /// `leases` are the keys of leases before the entry.
    pub(crate) fn refuse(
        &mut self,
        op: OpId,
        caller: &Caller,
        request: &Request,
        index: u64,
        leases: &LeaseKeys,
    ) -> Result<Option<Failure>, Violation> {
        let refused = self.refused.remove(&index);
        let is_right = match refused {
            None => !self.is_enabled() || self.may_apply(op, caller, request, &request.needs(leases)),
            Some(error) => self.is_enabled() && self.may_fail(op, caller, request, leases, error),
        };
        if !is_right {
            let outcome = refused.map_or("carried out".to_string(), |error| format!("refused: `{error}`"));
            violation!(
                "auth:permissions-enforced",
                "entry {index}, the {request:?} of {caller:?}, was {outcome}; the users are {:?}",
                self.newest()
            );
        }
        self.counts.permitted_writes += u64::from(refused.is_none() && caller.has_token());
        Ok(refused.map(|error| Failure::new(code_of(error), error)))
    }

    /// Whether the entry may have been proposed with the newest auth revision.
    fn may_be_current(&self, op: OpId) -> bool {
        let proposed = self.proposed.get(&op).map_or(self.versions.len() - 1, |changes| *changes);
        self.versions[proposed].revision() == self.newest().revision()
    }

    /// Whether the entry may be carried out while auth is enabled.
    fn may_apply(&self, op: OpId, caller: &Caller, request: &Request, needs: &[Need]) -> bool {
        let has_no_user = !caller.has_token() || self.may_have_been_disabled(caller);
        let has_valid_token = caller.has_token() && !self.is_void(caller, self.versions.len() - 1);
        let is_permitted = has_valid_token && self.newest().check(caller.user(), needs).is_ok();
        let accesses_keys = needs.iter().any(|need| matches!(need, Need::Read(_) | Need::Write(_)));
        match request {
            // The member that receives the request decides.
            Request::LeaseGrant(_) => {
                caller.proof() != Some(Proof::Certificate)
                    || self.may_end(caller, false, &[needs.to_vec()], Ok(()))
            }
            // Members compact without a user, and have checked the user of a client.
            Request::Compact(_) => has_no_user || is_permitted,
            Request::LeaseRevoke(_) if !accesses_keys => caller.has_token(),
            Request::LeaseRevoke(_) if self.is_root(caller) && has_valid_token => true,
            _ if !accesses_keys => true,
            _ => is_permitted && self.may_be_current(op),
        }
    }

    fn is_root(&self, caller: &Caller) -> bool {
        caller.user().is_some_and(|user| self.newest().has_role(user, "root"))
    }

    /// Whether the entry may be refused with `error` while auth is enabled.
    fn may_fail(
        &self,
        op: OpId,
        caller: &Caller,
        request: &Request,
        leases: &LeaseKeys,
        error: &'static str,
    ) -> bool {
        let is_older = self.versions[self.changes_on_member(caller)].revision() < self.newest().revision();
        match error {
            _ if matches!(request, Request::LeaseGrant(_)) => false,
            _ if self.may_refuse_stranger(caller, error) => true,
            USER_EMPTY => {
                let has_no_user = !caller.has_token() || self.may_have_been_disabled(caller);
                has_no_user && !matches!(request, Request::Compact(_))
            }
            OLD_REVISION => caller.has_token() && is_older,
            DENIED | NO_USER => {
                let is_current = matches!(request, Request::Compact(_)) || self.may_be_current(op);
                let checked = self.newest().check(caller.user(), &request.needs(leases));
                // The member denies all others before they take space in the log.
                let was_permitted = is_older || names_lease(request) || self.may_have_been_disabled(caller);
                caller.has_token()
                    && is_current
                    && was_permitted
                    && (checked == Err(error) || error == NO_USER && is_older)
            }
            _ => false,
        }
    }
}

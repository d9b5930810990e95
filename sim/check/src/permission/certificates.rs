//! Users whom a certificate names (etcd:A16).

use etched_testkit::users::{DENIED, INVALID_TOKEN, NO_USER, OLD_REVISION, Rpc};
use http::StatusCode;

use super::tokens::Proof;
use super::{Caller, Permissions};
use crate::violation::{Checked, violation};

impl Permissions {
    /// Whether the request may fail with `error` because the user in its certificate did not exist at some moment. The
    /// member looks the name up when the request arrives, and a later user of that name is another one.
    pub(super) fn may_refuse_stranger(&self, caller: &Caller, error: &str) -> bool {
        let Some(user) = caller.user().filter(|_| caller.proof() == Some(Proof::Certificate)) else {
            return false;
        };
        let was = |is_present| {
            self.versions[self.changes_on_member(caller)..].iter().any(|users| {
                users.content(&Rpc::UserGet(user.to_owned())).is_some_and(|it| it.is_ok() == is_present)
            })
        };
        let is_fitting =
            matches!(error, DENIED | NO_USER) || matches!(error, INVALID_TOKEN | OLD_REVISION) && was(true);
        is_fitting && was(false) && self.may_have_been_enabled(caller)
    }

    /// A request without a token to the JSON gateway ended. It is refused exactly if its certificate would count.
    pub fn gateway_returned(&self, caller: &Caller, status: StatusCode) -> Checked {
        let has_user = caller.proof() == Some(Proof::Certificate);
        let is_right = match status {
            StatusCode::BAD_REQUEST => has_user && self.may_have_been_enabled(caller),
            StatusCode::OK => !has_user || self.may_have_been_disabled(caller),
            _ => true,
        };
        if !is_right {
            violation!("auth:permissions-enforced", "the gateway responded to {caller:?} with {status}");
        }
        Ok(())
    }
}

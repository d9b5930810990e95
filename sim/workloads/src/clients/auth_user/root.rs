//! A client that may do everything: it logs in as root whenever a member asks for a user.

use std::time::Duration;

use etched_testkit::Request;
use etched_testkit::users::{INVALID_TOKEN, USER_EMPTY};
use sim_check::Outcome;
use sim_world::NodeId;

use super::AuthUser;
use crate::clients::session::CallOptions;
use crate::run_context::RunContext;

pub struct Root(AuthUser);

impl Root {
    pub fn new(context: &RunContext, node: NodeId, number: u64) -> Self {
        Root(AuthUser::new(context, node, number, false, "root".to_owned()))
    }

    /// Sends `request` to the member with this index, and once more after a login if it needs one. `None` without a
    /// connection.
    pub async fn call_at(&mut self, member: usize, request: Request, timeout: Duration) -> Option<Outcome> {
        match self.attempt(member, request.clone(), timeout).await? {
            Outcome::Failure(failure) if [INVALID_TOKEN, USER_EMPTY].contains(&failure.text.as_str()) => {
                self.0.log_in().await;
                self.attempt(member, request, timeout).await
            }
            outcome => Some(outcome),
        }
    }

    async fn attempt(&mut self, member: usize, request: Request, timeout: Duration) -> Option<Outcome> {
        let root = &mut self.0;
        if root.session.member() != root.session.run.members[member] {
            root.session.use_member(member);
        }
        root.session.connect().await?;
        let user = root.token.as_ref().map(|token| (root.caller(Some(token)), Some(token.text.clone())));
        let outcome =
            root.session.call_with(request, CallOptions { timeout, user, ..CallOptions::default() }).await?;
        if outcome.is_unknown() {
            root.session.use_member(member);
        }
        Some(outcome)
    }
}

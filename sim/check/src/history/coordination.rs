//! Permissions of requests to the Lock and Election services. Their writes are in the log; the wait in a
//! queue reads the keys of the queue.

use etched_testkit::Failure;
use etched_testkit::users::{INVALID_TOKEN, Need, USER_EMPTY, queue};
use tonic::Code;

use super::{ExpectedEntries, History, OpId};
use crate::permission::{RpcCall, RpcOutcome, code_of, is_refusal};
use crate::violation::{Checked, violation};

impl History {
    /// An RPC that does not go through the log ended for its client.
    pub fn rpc_returned(&mut self, call: &RpcCall, outcome: &RpcOutcome) -> Checked {
        self.permissions.rpc_returned(&self.model, call, outcome)
    }

    /// The request of operation `op` ended for its client. `name`: the client waited in this queue.
    pub fn coordination_returned(&mut self, op: OpId, name: Option<&[u8]>, outcome: &RpcOutcome) -> Checked {
        let Some(call) = self.calls.get(&op) else { return Ok(()) };
        let applied = call.applied.as_ref().map(|applied| &applied.result);
        let needs = name.map_or(Vec::new(), |name| vec![vec![Need::Read(queue(name))]]);
        let may_wait = |end: Result<(), &str>| {
            !needs.is_empty() && self.permissions.may_end(&call.caller, true, &needs, end)
        };
        let refusal = outcome.failure().filter(|failure| is_refusal(failure));
        let is_right = match (outcome, refusal, applied) {
            (RpcOutcome::Done, _, applied) => {
                matches!(applied, Some(Ok(_))) && (needs.is_empty() || may_wait(Ok(())))
            }
            (_, None, _) => true,
            (_, Some(refusal), _) if refusal.code != Code::Unknown => false,
            (_, Some(refusal), Some(Err(failure))) => refusal.text == failure.text,
            // The write was permitted, a later read or write was not.
            (_, Some(refusal), Some(Ok(_))) => {
                let writes_again = matches!(call.expected, ExpectedEntries::Campaign { .. });
                may_wait(Err(&refusal.text)) || writes_again && !needs.is_empty()
            }
            (_, Some(refusal), None) if matches!(refusal.text.as_str(), USER_EMPTY | INVALID_TOKEN) => {
                self.permissions.may_end(&call.caller, false, &[], Err(&refusal.text))
            }
            (_, Some(refusal), None) => {
                let since = (&self.model, call.completed.point.revision().max(1));
                let of_store = Failure::new(code_of(&refusal.text), &refusal.text);
                self.permissions.may_refuse(&call.caller, since, &call.request, &of_store)
            }
        };
        if !is_right {
            violation!(
                "auth:permissions-enforced",
                "{op} {call} of {:?} ended with {outcome:?}; the log has {applied:?}",
                call.caller
            );
        }
        let caller = call.caller.clone();
        self.permissions.rpc_ended(&caller, outcome);
        Ok(())
    }
}

//! Events of users, roles and the clients that have one.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use etched_testkit::users::{Change, Rpc};
use etched_testkit::{Failure, Request};

use super::Checks;
use crate::operation::{OpId, Outcome};
use crate::permission::{Caller, LoginCall, Permissions, RpcCall, RpcOutcome, SigningKeys, Token};
use crate::violation::{Checked, Violation};

impl Checks {
    /// The members sign their tokens.
    pub fn on_signing_keys(&mut self, keys: SigningKeys) {
        self.history.permissions().sign_with(keys);
    }

    /// From now on each member uses one of these keys.
    pub fn on_signing_keys_in_use(&mut self, in_use: RangeInclusive<usize>) {
        self.history.permissions().use_keys(in_use);
    }

    /// A client is about to log in at `node`. `clocks` are the clocks of all members.
    pub fn on_login_call(
        &mut self,
        name: &str,
        password: &str,
        node: u32,
        clocks: BTreeMap<u32, u64>,
    ) -> LoginCall {
        self.history.permissions().login_called(name, password, node, clocks)
    }

    /// The login ended: the token as the checks know it, or an error.
    pub fn on_login_return(
        &mut self,
        call: &LoginCall,
        outcome: Result<&str, &Failure>,
    ) -> Result<Option<Token>, Violation> {
        let checked = self.history.permissions().login_returned(call, outcome);
        self.violations.extend(checked.as_ref().err().cloned());
        checked
    }

    /// The caller of a request that a client is about to send to `node` with `token`.
    pub fn caller(&mut self, token: Option<&Token>, node: u32) -> Caller {
        self.history.permissions().caller(token, Some(node))
    }

    /// As [`Checks::on_call`], for a client with a user.
    pub fn on_authenticated_call(&mut self, op: OpId, client: u64, request: Request, caller: Caller) {
        self.on_call(op, client, request);
        self.history.authenticate(op, caller);
    }

    /// The client of operation `op` has a user. `op` is a request of the Lock or Election service.
    pub fn on_authenticated_acquire(&mut self, op: OpId, caller: Caller) {
        self.history.authenticate(op, caller);
    }

    /// A request of the Lock or Election service ended for a client with a user. `queue` is the name of the
    /// lock or the election that the client waited for.
    pub fn on_coordination_return(
        &mut self,
        op: OpId,
        queue: Option<&[u8]>,
        outcome: &RpcOutcome,
    ) -> Checked {
        let checked = self.history.coordination_returned(op, queue, outcome);
        self.record(checked)
    }

    /// `caller` is about to send an RPC that does not go through the log.
    pub fn on_rpc_call(&mut self, caller: Caller, rpc: Rpc) -> RpcCall {
        self.history.permissions().rpc_called(caller, rpc)
    }

    /// The RPC ended for its client.
    pub fn on_rpc_return(&mut self, call: &RpcCall, outcome: &RpcOutcome) -> Checked {
        let checked = self.history.rpc_returned(call, outcome);
        self.record(checked)
    }

    /// `caller` is about to request a change of users or roles.
    pub fn on_auth_change(&mut self, op: OpId, caller: Caller, change: Change) {
        self.ledger.change_requested(op, &change);
        self.history.permissions().change_requested(op, caller, change);
    }

    /// A change of users or roles ended for its client.
    pub fn on_auth_change_return(&mut self, op: OpId, outcome: &Outcome) -> Checked {
        let checked = self.history.permissions().change_returned(op, outcome);
        self.record(checked)
    }

    /// Users and roles.
    pub fn permissions(&mut self) -> &Permissions {
        self.history.permissions()
    }
}

//! RPCs that are decided by the member that receives them.

use etched_proto::etcdserverpb as pb;
use etched_testkit::model::Model;
use etched_testkit::users::{AuthContent, DENIED, INVALID_TOKEN, LeaseKeys, NO_USER, Need, Rpc, USER_EMPTY};
use etched_testkit::{Failure, Request, Response};
use tonic::Code;

use super::{Caller, Permissions, code_of, is_refusal};
use crate::operation::Outcome;
use crate::violation::{Checked, violation};

/// Errors that only a permitted caller may learn.
const AFTER_PERMISSION: [&str; 3] =
    ["election: no leader", "etcdserver: member not found", "etcdserver: bad leader transferee"];

/// An RPC that a client has sent.
#[derive(Clone, Debug)]
pub struct RpcCall {
    rpc: Rpc,
    caller: Caller,
    /// The revision of the member at the call, or an earlier one.
    revision: i64,
}

/// How an RPC ended.
#[derive(Clone, Debug, PartialEq)]
pub enum RpcOutcome {
    /// A response without users or roles.
    Done,
    /// A response that shows users or roles.
    Content(AuthContent),
    /// A response with the keys of a lease.
    Keys(Vec<Vec<u8>>),
    /// A watch that has received events, the last of them at this revision.
    Events(i64),
    /// A stream that ended without a message or an error.
    Silence,
    /// An error.
    Failure(Failure),
    /// Timeout or lost connection.
    Unknown,
}

impl RpcOutcome {
    pub(crate) fn failure(&self) -> Option<&Failure> {
        match self {
            RpcOutcome::Failure(failure) => Some(failure),
            _ => None,
        }
    }
}

impl Permissions {
    /// `caller` is about to send `rpc`.
    pub fn rpc_called(&self, caller: Caller, rpc: Rpc) -> RpcCall {
        let revision = self.published.get(&caller.node).copied().unwrap_or(1);
        RpcCall { rpc, caller, revision }
    }

    /// The RPC ended for its client.
    pub fn rpc_returned(&mut self, model: &Model, call: &RpcCall, outcome: &RpcOutcome) -> Checked {
        let refusal = outcome.failure().filter(|failure| is_refusal(failure));
        match call.rpc {
            Rpc::Watch(_) => self.counts.refused_watches += u64::from(refusal.is_some()),
            _ => self.counts.denied_requests += u64::from(refusal.is_some()),
        }
        let needs = match call.rpc {
            Rpc::LeaseKeepAlive(_) | Rpc::LeaseTimeToLive(_, true) | Rpc::LeaseLeases => {
                needs_since(model, call.revision, |leases| call.rpc.needs(leases))
            }
            _ => vec![call.rpc.needs(&LeaseKeys::new())],
        };
        let end = |end| self.may_end(&call.caller, call.rpc.is_linearizable(), &needs, end);
        let is_open = needs.iter().all(Vec::is_empty);
        let is_right = match outcome {
            RpcOutcome::Unknown => true,
            RpcOutcome::Done => end(Ok(())),
            RpcOutcome::Events(revision) => {
                end(Ok(())) && self.may_receive(&call.caller, &needs[0], *revision)
            }
            // Keys appear only in responses to requests for them.
            RpcOutcome::Keys(keys) => {
                let is_requested = matches!(call.rpc, Rpc::LeaseTimeToLive(_, true));
                (is_requested || keys.is_empty()) && end(Ok(()))
            }
            RpcOutcome::Silence => [DENIED, USER_EMPTY, INVALID_TOKEN].iter().any(|error| end(Err(error))),
            RpcOutcome::Content(content) => self.may_show(call, &needs, Ok(content)),
            RpcOutcome::Failure(failure) => match refusal {
                Some(refusal) if refusal.code != code_for(&call.rpc, &refusal.text) => false,
                Some(refusal) if refusal.text == NO_USER => {
                    end(Err(NO_USER)) || self.may_show(call, &needs, Err(NO_USER))
                }
                // An RPC that is open to everyone still refuses a void token.
                Some(refusal) => (!is_open || refusal.text == INVALID_TOKEN) && end(Err(&refusal.text)),
                // The member has found the caller permitted.
                None if failure.code == Code::Unimplemented
                    || AFTER_PERMISSION.contains(&failure.text.as_str()) =>
                {
                    end(Ok(()))
                }
                None if self.newest().content(&call.rpc).is_some()
                    && failure.code == Code::FailedPrecondition =>
                {
                    self.may_show(call, &needs, Err(&failure.text))
                }
                None => true,
            },
        };
        if !is_right {
            violation!(
                "auth:permissions-enforced",
                "{call:?} ended with {outcome:?}; it needs {needs:?}, and the users are {:?}",
                self.newest()
            );
        }
        self.rpc_ended(&call.caller, outcome);
        Ok(())
    }

    /// Whether `caller` has had what it `needs` for an event at some moment since the event's `revision`.
    fn may_receive(&self, caller: &Caller, needs: &[Need], revision: i64) -> bool {
        let first = self.revisions.get(&revision).map_or(0, |index| self.changes_at(*index));
        (first..self.versions.len()).any(|changes| self.verdict(changes, caller, needs).is_ok())
    }

    /// Notes the use of the caller's token.
    pub(crate) fn rpc_ended(&mut self, caller: &Caller, outcome: &RpcOutcome) {
        let ended = match outcome {
            RpcOutcome::Unknown | RpcOutcome::Silence => Outcome::Unknown,
            RpcOutcome::Failure(failure) if failure.code != Code::Unimplemented => {
                Outcome::Failure(failure.clone())
            }
            _ => Outcome::Response(Response::Put(pb::PutResponse::default())),
        };
        self.request_ended(caller, &ended);
    }

    /// Whether users and roles had this content, or gave this error, at a moment at which the caller was
    /// permitted to see them.
    fn may_show(&self, call: &RpcCall, needs: &[Vec<Need>], content: Result<&AuthContent, &str>) -> bool {
        let moments = call.caller.changes_at_call..self.versions.len();
        // A member ignores the token of a request that arrives while auth is disabled, as etcd does.
        let is_open = needs.iter().all(Vec::is_empty) && self.may_have_been_disabled(&call.caller);
        moments.into_iter().any(|changes| {
            let is_permitted =
                is_open || needs.iter().any(|needs| self.verdict(changes, &call.caller, needs).is_ok());
            let expected = self.versions[changes].content(&call.rpc);
            is_permitted
                && expected.is_some_and(|expected| expected.as_ref().map_err(|text| *text) == content)
        })
    }
}

/// The code of an error about the caller. The Election service hides codes (etcd:E6).
fn code_for(rpc: &Rpc, text: &str) -> Code {
    if matches!(rpc, Rpc::Leader(_)) { Code::Unknown } else { code_of(text) }
}

/// What a request has needed at any revision since `revision`, if `needs_with` tells that from the keys of leases.
pub(super) fn needs_since(
    model: &Model,
    revision: i64,
    needs_with: impl Fn(&LeaseKeys) -> Vec<Need>,
) -> Vec<Vec<Need>> {
    let mut leases = lease_keys(model, revision);
    let mut all = vec![needs_with(&leases)];
    for (_, changes) in model.changes(revision + 1, model.revision()) {
        for change in changes {
            leases.values_mut().for_each(|keys| {
                keys.remove(change.kv.key.as_ref() as &[u8]);
            });
            if change.kv.lease != 0 {
                leases.entry(change.kv.lease).or_default().insert(change.kv.key.to_vec());
            }
        }
        let needs = needs_with(&leases);
        if all.last() != Some(&needs) {
            all.push(needs);
        }
    }
    all
}

/// The keys of all leases at `revision`.
pub(super) fn lease_keys(model: &Model, revision: i64) -> LeaseKeys {
    let everything =
        pb::RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let mut leases = LeaseKeys::new();
    if let Some(Ok(Response::Range(all))) = model.read_at(&Request::Range(everything), revision) {
        for kv in all.kvs.into_iter().filter(|kv| kv.lease != 0) {
            leases.entry(kv.lease).or_default().insert(kv.key.to_vec());
        }
    }
    leases
}

//! Applies an entry of etcd's log with the result that it has in etcd. The log has refused requests, too: etcd checks
//! permissions and alarms only when it applies them.

use super::request::{self, Skipped};
use crate::auth::{ROOT, has_role};
use crate::backup::{EtcdEntry, EtcdRequest, RequestHeader};
use crate::node::NodeConfig;
use crate::state::State;
use crate::types::{
    Caller, Command, Envelope, Error, PutRequest, RequestId, RequestOp, TxnRequest, UNKNOWN_USER,
};

/// Whether `entry` may change the state.
pub(super) fn is_command(entry: &EtcdEntry) -> bool {
    entry.is_request() && EtcdRequest::parse(&entry.data).is_none_or(|it| !request::has_no_effect(it.kind))
}

/// Errors: why the entry's result in etcd is unknown.
pub(super) fn apply(state: &mut State, entry: &EtcdEntry, config: &NodeConfig) -> Result<(), String> {
    if !entry.is_request() {
        return Ok(());
    }
    let request = EtcdRequest::parse(&entry.data).ok_or("it is not a request")?;
    let command = match request::command(&request, entry.index, config) {
        Ok(command) => command,
        Err(Skipped::NoEffect) => return Ok(()),
        Err(Skipped::Unreadable(reason)) => return Err(reason),
    };
    let caller = caller(state, &request.header, &command);
    let envelope = Envelope { request_id: RequestId::default(), caller, client: None, command };
    if is_denied(state, &envelope)
        && let Command::Txn(txn) = &envelope.command
    {
        let command = Command::Txn(as_older_releases_check(txn));
        if !is_denied(&mut state.clone(), &Envelope { command, ..envelope }) {
            let user = request.header.user;
            return Err(format!("only some etcd releases permit this transaction by user {user:?}"));
        }
    }
    Ok(())
}

/// Applies `envelope`.
fn is_denied(state: &mut State, envelope: &Envelope) -> bool {
    let response = state.apply_deferring(envelope).response;
    matches!(response, Err(Error::PermissionDenied | Error::AuthOldRevision | Error::UserEmpty))
}

/// The caller for whom the state machine decides as etcd does for the user in `header`.
fn caller(state: &State, header: &RequestHeader, command: &Command) -> Option<Caller> {
    let view = state.view();
    let (auth, user) = (view.auth(), view.auth().user(&header.user));
    let id = user.map_or(UNKNOWN_USER, |user| user.id);
    let root = auth.user(ROOT).map(|root| Caller { user: root.id, auth_revision: auth.revision() });
    mutant!(EtcdPermissionsIgnored => return root);
    let has_keys = |id| state.leases().get(id).is_some_and(|lease| lease.keys().next().is_some());
    match command {
        Command::Compaction(_) | Command::Alarm(_) => None,
        // etcd does not look at the age of an administrator's token.
        Command::Auth(_) => Some(Caller { user: id, auth_revision: auth.revision() }),
        Command::LeaseRevoke { id } if !has_keys(*id) || user.is_some_and(|user| has_role(user, ROOT)) => {
            root
        }
        _ => Some(Caller { user: id, auth_revision: header.auth_revision }),
    }
}

/// Older releases check neither nested transactions nor the lease and `prev_kv` of a put in one. A data directory does
/// not tell which release has written it.
fn as_older_releases_check(txn: &TxnRequest) -> TxnRequest {
    let checked = |op: &RequestOp| match op {
        RequestOp::Txn(_) => None,
        RequestOp::Put(put) => Some(RequestOp::Put(PutRequest { lease: 0, prev_kv: false, ..put.clone() })),
        other => Some(other.clone()),
    };
    let branch = |ops: &[RequestOp]| ops.iter().filter_map(checked).collect();
    TxnRequest { compare: txn.compare.clone(), success: branch(&txn.success), failure: branch(&txn.failure) }
}

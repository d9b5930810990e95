//! Applies the entries of etcd's log with the results that they have in etcd. The log has refused requests, too: etcd
//! checks permissions and alarms only when it applies them.
//!
//! Where the releases that may have written the log give an entry different results, the replay fails.
//!
//! | Entry | Behaviour in etcd | Replay |
//! |---|---|---|
//! | A put in a nested transaction under NOSPACE | accepted by 3.4, and before 3.5.33, 3.6.14 and 3.7.1 | applied for 3.4, otherwise fails |
//! | A transaction without permission for a nested operation, or for the lease or `prev_kv` of a put | accepted before 3.4.44, 3.5.30 and 3.6.11 | fails before 3.7 |
//! | A transaction with a range that fails | before 3.7, rejected only by the member that responds | fails before 3.7, unless this member responded |
//! | A request without permission during an alarm | accepted by 3.4 and 3.5 until they restart | fails before 3.6 |
//! | A write after NOSPACE and CORRUPT were both active | 3.4 and 3.5 enforce only the last change until they restart | fails before 3.6 |
//! | A lease revocation by root with an outdated auth revision | rejected before 3.4.27 and 3.5.10 | fails before 3.6 |
//! | A permission for an empty key or range | stored before 3.4.25 and 3.5.8, which raises the auth revision | skipped; fails if that revision decides a later write |
//! | A write before the end of an alarm or the grant of its lease | 3.4 stores these without its index, so the database may be ahead | fails for 3.4 if the database has the later change |
//! | A request beyond Etched's limits, or a plain password of more than 72 bytes | may be accepted | fails |

use std::collections::BTreeSet;

use super::release::Release;
use super::request::{self, Skipped};
use crate::etcd::files::{EtcdEntry, EtcdRequest, RequestHeader};
use crate::node::NodeConfig;
use crate::state::State;
use crate::state::auth::ROOT;
use crate::types::limits::MAX_AUTH_NAME_BYTES;
use crate::types::{
    Alarm, AlarmChange, AlarmKind, AuthCommand, Caller, Command, Envelope, Error, KeyRange, PutRequest,
    RequestId, RequestOp, TxnRequest, UNKNOWN_USER,
};

/// Whether `entry` may change the state.
pub(super) fn is_command(entry: &EtcdEntry) -> bool {
    entry.is_request() && EtcdRequest::parse(&entry.data).is_none_or(|it| !request::has_no_effect(it.kind))
}

pub(super) struct Replay<'a> {
    pub state: State,
    config: &'a NodeConfig,
    release: Release,
    member_id: u64,
    /// Whether the database may hold the next entry already. etcd 3.4 stores its index only with some changes, but
    /// always with those of keys.
    may_be_stored: bool,
    /// How far etcd's auth revision may be below that of `state`...
    repeated_auth_changes: u64,
    /// ... and above it.
    skipped_auth_changes: u64,
    has_had_both_alarms: bool,
}

impl<'a> Replay<'a> {
    /// `state` is the database of `member_id`.
    pub fn new(state: State, config: &'a NodeConfig, release: Release, member_id: u64) -> Self {
        Replay {
            state,
            config,
            release,
            member_id,
            may_be_stored: release == Release::V3_4,
            repeated_auth_changes: 0,
            skipped_auth_changes: 0,
            has_had_both_alarms: false,
        }
    }

    /// Applies `entry`, which the `later` ones follow. Errors: why its result in etcd is unknown.
    pub fn apply(&mut self, entry: &EtcdEntry, later: &[EtcdEntry]) -> Result<(), String> {
        if !entry.is_request() {
            return Ok(());
        }
        let request = EtcdRequest::parse(&entry.data).ok_or("it is not a request")?;
        let command = match request::command(&request, entry.index, self.config, self.release) {
            Ok(command) => command,
            Err(Skipped::NoEffect) => return Ok(()),
            Err(Skipped::Unreadable(reason)) => return Err(reason),
        };
        let (header, revision, alarms) = (&request.header, self.state.revision(), self.state.alarms());
        self.has_had_both_alarms |= alarms.has(AlarmKind::NO_SPACE) && alarms.has(AlarmKind::CORRUPT);
        let ignores_alarms = self.release == Release::V3_4 && self.escapes_alarms(&command);
        let is_unclear_grant = self.is_unclear_grant(&command);
        let envelope = envelope(caller(&self.state, header, &command), command);
        match execute(&mut self.state, &envelope, ignores_alarms) {
            Err(error) => self.check_refusal(error, header, envelope.command),
            Ok(()) if is_unclear_grant => {
                Err("etcd may have either replaced a permission of this role or added another".to_owned())
            }
            Ok(()) if self.state.revision() > revision => self.check_write(header, &envelope.command, later),
            Ok(()) => {
                let is_auth_change = matches!(envelope.command, Command::Auth(_));
                self.repeated_auth_changes += u64::from(is_auth_change && self.may_be_stored);
                Ok(())
            }
        }
    }

    /// Whether older releases see no put in `command`, because they do not look into nested transactions.
    fn escapes_alarms(&self, command: &Command) -> bool {
        let is_put = |op: &RequestOp| matches!(op, RequestOp::Put(_));
        let is_hidden = matches!(command, Command::Txn(txn) if !txn.ops().any(is_put));
        is_hidden && !self.state.alarms().has(AlarmKind::CORRUPT)
    }

    /// etcd replaces only the first of the permissions that begin at a key, and an import does not keep their order.
    fn is_unclear_grant(&self, command: &Command) -> bool {
        let Command::Auth(AuthCommand::RoleGrantPermission { role, permission }) = command else {
            return false;
        };
        let view = self.state.view();
        let Some(granted) = view.auth().role(role) else { return false };
        let at_key = || granted.beginning_at(&permission.range.key);
        at_key().count() > 1
            && at_key().any(|(range, access)| *range == permission.range && access != permission.access)
    }

    /// Errors: etcd may have refused this change of keys.
    fn check_write(
        &mut self,
        header: &RequestHeader,
        command: &Command,
        later: &[EtcdEntry],
    ) -> Result<(), String> {
        let view = self.state.view();
        let highest_revision = view.auth().revision() + self.skipped_auth_changes;
        // Only newer releases let root revoke a lease with an outdated token.
        if view.auth().is_enabled()
            && header.auth_revision < highest_revision
            && (self.skipped_auth_changes > 0 || self.release.may_precede(6))
        {
            return Err(format!("only some etcd releases accept the token of user {:?} here", header.user));
        }
        if std::mem::take(&mut self.may_be_stored) && self.may_depend_on(later, command) {
            return Err("etcd 3.4 may have refused it because of an alarm or a missing lease".to_owned());
        }
        Ok(())
    }

    /// Whether `command` may have succeeded only because the database holds one of the `later` entries already.
    fn may_depend_on(&self, later: &[EtcdEntry], command: &Command) -> bool {
        let requests =
            later.iter().filter(|it| it.is_request()).filter_map(|it| EtcdRequest::parse(&it.data));
        let mut changes = requests
            .filter(|request| request::concerns_lease_or_alarm(request.kind))
            .filter_map(|request| request::command(&request, 0, self.config, self.release).ok());
        let mut raised: BTreeSet<AlarmKind> = self.state.alarms().iter().map(|alarm| alarm.kind).collect();
        let mut revoked = BTreeSet::new();
        changes.any(|change| {
            match change {
                Command::Alarm(AlarmChange::Raise(alarm)) => _ = raised.insert(alarm.kind),
                Command::LeaseRevoke { id } => _ = revoked.insert(id),
                Command::Alarm(AlarmChange::Disarm { kind, .. }) if !raised.contains(&kind) => {
                    return kind == AlarmKind::CORRUPT
                        || kind == AlarmKind::NO_SPACE && command.space_bytes() > 0;
                }
                Command::LeaseGrant { id, .. } if !revoked.contains(&id) => {
                    return command.puts().iter().any(|put| put.lease == id);
                }
                _ => {}
            }
            false
        })
    }

    /// Errors: etcd may have executed `command`, which `error` has prevented here.
    fn check_refusal(
        &mut self,
        error: Error,
        header: &RequestHeader,
        command: Command,
    ) -> Result<(), String> {
        let is_inert = |range: &KeyRange| range.key.is_empty() || range.is_empty();
        match (error, &command) {
            // Older releases store such a permission, which grants nothing.
            (Error::InvalidAuthMgmt, Command::Auth(AuthCommand::RoleGrantPermission { permission, .. }))
                if is_inert(&permission.range) =>
            {
                self.skipped_auth_changes += u64::from(self.release.may_precede(6));
            }
            (Error::PermissionNotGranted, Command::Auth(AuthCommand::RoleRevokePermission { range, .. })) => {
                self.skipped_auth_changes += u64::from(is_inert(range));
            }
            _ if is_etcds(error, &command) => {}
            (Error::InvalidAuthMgmt, _) => {
                return Err(format!("it has a name or a key of more than {MAX_AUTH_NAME_BYTES} bytes"));
            }
            _ => return Err(format!("Etched rejects it ({error}), but etcd does not")),
        }
        let kind = if matches!(command, Command::Txn(_)) { "transaction" } else { "request" };
        match error {
            _ if !self.may_have_had_effect(header, command) => Ok(()),
            Error::NoSpace | Error::Corrupt => {
                Err(format!("only some etcd releases accept this {kind} during an alarm"))
            }
            error if is_denial(error) => {
                Err(format!("only some etcd releases permit this {kind} by user {:?}", header.user))
            }
            _ => Err(format!("only some etcd members reject this {kind} ({error})")),
        }
    }

    /// Whether `command` changes the state under the most lenient rules of any release that may have applied it.
    fn may_have_had_effect(&self, header: &RequestHeader, mut command: Command) -> bool {
        let auth_revision = header.auth_revision.saturating_add(self.repeated_auth_changes);
        let mut caller = caller(&self.state, &RequestHeader { auth_revision, ..header.clone() }, &command);
        if let Command::Txn(txn) = &mut command
            && self.release.may_precede(7)
        {
            // A request's ID begins with the low bits of the member that answers it. The others skip its ranges.
            if header.id >> 48 != self.member_id & 0xffff {
                for branch in [&mut txn.success, &mut txn.failure] {
                    branch.retain(|op| !matches!(op, RequestOp::Range(_)));
                }
            }
            let checked = envelope(caller, Command::Txn(as_older_releases_check(txn)));
            if !execute(&mut self.state.clone(), &checked, false).is_err_and(is_denial) {
                caller = root(&self.state);
            }
        }
        // Until it restarts, such an etcd enforces only the last change of its alarms, and no permissions during one.
        let replaces_checks = self.release.may_precede(6);
        let has_alarm =
            [AlarmKind::NO_SPACE, AlarmKind::CORRUPT].iter().any(|it| self.state.alarms().has(*it));
        if replaces_checks && has_alarm {
            caller = root(&self.state);
        }
        let ignores_alarms = self.escapes_alarms(&command) || replaces_checks && self.has_had_both_alarms;
        let may_be_idle = matches!(command, Command::Txn(_) | Command::DeleteRange(_));
        let mut state = self.state.clone();
        execute(&mut state, &envelope(caller, command), ignores_alarms).is_ok()
            && (!may_be_idle || state.revision() > self.state.revision())
    }
}

fn envelope(caller: Option<Caller>, command: Command) -> Envelope {
    Envelope { request_id: RequestId::default(), caller, client: None, command }
}

/// An error means that nothing has changed.
fn execute(state: &mut State, request: &Envelope, ignores_alarms: bool) -> Result<(), Error> {
    let lifted: Vec<Alarm> = state.alarms().iter().filter(|_| ignores_alarms).copied().collect();
    let change = |state: &mut State, change| {
        state.apply_deferring(&envelope(None, Command::Alarm(change))).response.map(drop)
    };
    lifted
        .iter()
        .try_for_each(|it| change(state, AlarmChange::Disarm { kind: it.kind, member: it.member }))?;
    // etcd never has this error, so the import ends.
    let unread = |unread| {
        tracing::error!("{unread}");
        Error::Stopped
    };
    let response = state.try_apply(request).map_err(unread).and_then(|applied| applied.response);
    lifted.into_iter().try_for_each(|alarm| change(state, AlarmChange::Raise(alarm)))?;
    response.map(drop)
}

fn is_denial(error: Error) -> bool {
    matches!(error, Error::PermissionDenied | Error::AuthOldRevision | Error::UserEmpty)
}

/// Whether etcd has the rule behind `error`. Other errors come from Etched's own limits.
fn is_etcds(error: Error, command: &Command) -> bool {
    use AuthCommand::{RoleDelete, UserDelete, UserRevokeRole};
    match error {
        // These protect root.
        Error::InvalidAuthMgmt => {
            matches!(command, Command::Auth(UserDelete { .. } | UserRevokeRole { .. } | RoleDelete { .. }))
        }
        Error::KeyNotFound | Error::Compacted | Error::FutureRevision | Error::NoSpace | Error::Corrupt => {
            true
        }
        Error::LeaseNotFound | Error::LeaseExists | Error::LeaseTtlTooLarge => true,
        Error::UserNotFound | Error::UserAlreadyExist | Error::RootUserNotExist | Error::RootRoleNotExist => {
            true
        }
        Error::RoleNotFound | Error::RoleAlreadyExist | Error::RoleEmpty | Error::RoleNotGranted => true,
        Error::PermissionNotGranted => true,
        error => is_denial(error),
    }
}

fn root(state: &State) -> Option<Caller> {
    let view = state.view();
    view.auth().user(ROOT).map(|root| Caller { user: root.id, auth_revision: view.auth().revision() })
}

/// The caller for whom the state machine decides as etcd does for the user in `header`.
fn caller(state: &State, header: &RequestHeader, command: &Command) -> Option<Caller> {
    let view = state.view();
    let (auth, user) = (view.auth(), view.auth().user(&header.user));
    let id = user.map_or(UNKNOWN_USER, |user| user.id);
    let has_keys = |id| state.leases().get(id).is_some_and(|lease| lease.keys().next().is_some());
    match command {
        Command::Compaction(_) | Command::Alarm(_) => None,
        // etcd does not look at the age of an administrator's token.
        Command::Auth(_) => Some(Caller { user: id, auth_revision: auth.revision() }),
        Command::LeaseRevoke { id } if !has_keys(*id) || user.is_some_and(|user| user.has_role(ROOT)) => {
            root(state)
        }
        _ => Some(Caller { user: id, auth_revision: header.auth_revision }),
    }
}

/// Older releases check neither nested transactions nor the lease and `prev_kv` of a put in one.
fn as_older_releases_check(txn: &TxnRequest) -> TxnRequest {
    let checked = |op: &RequestOp| match op {
        RequestOp::Txn(_) => None,
        RequestOp::Put(put) => Some(RequestOp::Put(PutRequest { lease: 0, prev_kv: false, ..put.clone() })),
        other => Some(other.clone()),
    };
    let branch = |ops: &[RequestOp]| ops.iter().filter_map(checked).collect();
    TxnRequest { compare: txn.compare.clone(), success: branch(&txn.success), failure: branch(&txn.failure) }
}

//! Permission checks of commands, when they are applied, and of reads, on the view that they read.
//!
//! All members must decide alike (etcd bug #14571), so the check of a command uses only the replicated
//! state and the caller in the log. The keys that a request accesses follow from the request, including
//! nested transactions and both branches (etcd:T14), and from the keys of its lease (etcd:A8).

use std::collections::BTreeSet;

use super::{State, View};
use crate::state::auth::Needs;
use crate::state::lease::Question;
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{
    Access, AuthCommand, Caller, Command, DeleteRangeRequest, Duty, Envelope, Error, KeyRange, LeaseId,
    Login, PutRequest, RequestOp, Standing, TxnRequest, UNKNOWN_USER, UserId,
};

/// The keys that a request accesses.
#[derive(Default)]
struct Accessed<'a> {
    needs: Needs<'a>,
    /// All their keys are written.
    leases: BTreeSet<LeaseId>,
}

impl<'a> Accessed<'a> {
    /// A put on a lease needs write access to all keys of the lease, like a revoke (etcd:A8). A put that
    /// returns the previous record also needs read access (etcd:A9).
    fn put(mut self, put: &'a PutRequest) -> Self {
        let reads = put.prev_kv;
        self.needs.add_key(&put.key, if reads { Access::ReadWrite } else { Access::Write });
        if put.lease != 0 {
            self.leases.insert(put.lease);
        }
        self
    }

    /// etcd:A9.
    fn delete(mut self, delete: &'a DeleteRangeRequest) -> Self {
        let reads = delete.prev_kv;
        self.needs.add_range(&delete.range, if reads { Access::ReadWrite } else { Access::Write });
        self
    }

    /// etcd:T14.
    fn txn(mut self, txn: &'a TxnRequest) -> Self {
        for compare in &txn.compare {
            self.needs.add_range(&compare.range, Access::Read);
        }
        for op in txn.ops() {
            match op {
                RequestOp::Range(range) => self.needs.add_range(&range.range, Access::Read),
                RequestOp::Put(put) => self = self.put(put),
                RequestOp::DeleteRange(delete) => self = self.delete(delete),
                RequestOp::Txn(nested) => self = self.txn(nested),
            }
        }
        self
    }
}

fn changes_keys_or_leases(command: &Command) -> bool {
    let mut ops = command.transactions().into_iter().flat_map(TxnRequest::ops);
    matches!(
        command,
        Command::Put(_) | Command::DeleteRange(_) | Command::LeaseGrant { .. } | Command::LeaseRevoke { .. }
    ) || ops.any(|op| matches!(op, RequestOp::Put(_) | RequestOp::DeleteRange(_)))
}

impl State {
    /// Whether the caller may execute the command. Commands that only members propose need no permission,
    /// and neither does a lease grant, which accesses no keys.
    pub(super) fn permit(&self, envelope: &Envelope) -> Result<(), Error> {
        self.permit_command(envelope.caller, &envelope.command)
    }

    pub(super) fn permit_command(&self, caller: Option<Caller>, command: &Command) -> Result<(), Error> {
        if !self.auth.is_enabled() {
            return Ok(());
        }
        if self.auth.standing(caller.map(|caller| caller.user)) != Standing::Full
            && changes_keys_or_leases(command)
        {
            return Err(Error::PermissionDenied);
        }
        match command {
            Command::Put(put) => self.permit_keys(caller, Accessed::default().put(put)),
            Command::DeleteRange(delete) => self.permit_keys(caller, Accessed::default().delete(delete)),
            Command::Txn(txn) => self.permit_keys(caller, Accessed::default().txn(txn)),
            Command::LeaseRevoke { id } => {
                self.auth.permit_any(caller.map(|caller| caller.user))?;
                self.permit_lease(caller, *id, Access::Write)
            }
            Command::Auth(AuthCommand::Authenticate { .. }) => Ok(()),
            Command::Auth(_) | Command::Rule(_) => self.permit_admin(caller),
            // Those that members propose by themselves have no caller.
            Command::Compaction(_) if caller.is_some() => self.permit_duty(caller, Duty::Compact),
            Command::Alarm(_) if caller.is_some() => self.permit_duty(caller, Duty::Alarm),
            Command::Downgrade(_) if caller.is_some() => self.permit_admin(caller),
            Command::Compaction(_)
            | Command::Alarm(_)
            | Command::Downgrade(_)
            | Command::Publish(_)
            | Command::LeaseGrant { .. }
            | Command::LeaseTick(_)
            | Command::Members(_)
            | Command::Acknowledged(_)
            | Command::Settings(_)
            | Command::RaiseRevision(_)
            | Command::RaiseLevel(_) => Ok(()),
        }
    }

    /// Whether the caller has the role root (etcd:A2). Errors: as `Auth::permit_admin`; AuthOldRevision if
    /// the caller's token was voided after the proposing member had checked it.
    fn permit_admin(&self, caller: Option<Caller>) -> Result<(), Error> {
        self.auth.permit_admin(caller.map(|caller| caller.user))?;
        self.require_valid_token(caller)
    }

    /// The same with the role of `duty`, which earlier levels do not know.
    fn permit_duty(&self, caller: Option<Caller>, duty: Duty) -> Result<(), Error> {
        if self.level < SAFEGUARDS_LEVEL {
            return self.permit_admin(caller);
        }
        self.auth.permit_duty(caller.map(|caller| caller.user), duty)?;
        self.require_valid_token(caller)
    }

    fn require_valid_token(&self, caller: Option<Caller>) -> Result<(), Error> {
        let is_void = caller.is_some_and(|one| !self.auth.is_valid_token(one.user, one.auth_revision));
        sometimes!("a token is voided between a change of users and its place in the log", is_void);
        if is_void { Err(Error::AuthOldRevision) } else { Ok(()) }
    }

    fn permit_keys(&self, caller: Option<Caller>, accessed: Accessed<'_>) -> Result<(), Error> {
        self.auth.permit_all(caller, accessed.needs)?;
        accessed.leases.into_iter().try_for_each(|id| self.permit_lease(caller, id, Access::Write))
    }

    /// Whether the caller has `access` to all keys of the lease. A missing lease has none.
    fn permit_lease(&self, caller: Option<Caller>, id: LeaseId, access: Access) -> Result<(), Error> {
        if self.permit_admin(caller).is_ok() {
            return Ok(());
        }
        let Some(lease) = self.leases.get(id).filter(|it| it.attached().keys > 0) else { return Ok(()) };
        let Some(user) = self.auth.restricted_user(caller)? else { return Ok(()) };
        let question = Question { user: user.id, auth_revision: self.auth.revision(), access };
        let is_permitted = lease.is_permitted(question, self.auth.reach(user, access));
        if is_permitted { Ok(()) } else { Err(Error::PermissionDenied) }
    }
}

/// Checks of reads. The caller has the view's auth revision, so it is never too old.
impl View {
    /// The user of `login`; `None` while authentication is disabled. Errors: InvalidAuthToken if the token
    /// is void.
    pub fn user_of(&self, login: Option<Login>) -> Result<Option<UserId>, Error> {
        let auth = &self.0.auth;
        match login.filter(|_| auth.is_enabled()) {
            None => Ok(None),
            Some(Login { user: UNKNOWN_USER, .. }) => Ok(Some(UNKNOWN_USER)),
            Some(Login { user, since }) if auth.is_valid_token(user, since) => Ok(Some(user)),
            Some(_) => Err(Error::InvalidAuthToken),
        }
    }

    pub(crate) fn caller(&self, login: Option<Login>) -> Result<Option<Caller>, Error> {
        let auth_revision = self.0.auth.revision();
        Ok(self.user_of(login)?.map(|user| Caller { user, auth_revision }))
    }

    /// The login of a client whose certificate has the common name `name` (etcd:A16). Without such a user it has no
    /// permissions.
    pub(crate) fn certificate_login(&self, name: &str) -> Login {
        let user = self.0.auth.user(name).map_or(UNKNOWN_USER, |user| user.id);
        // A new password does not matter to the certificate.
        Login { user, since: u64::MAX }
    }

    /// Whether `login` is that of an existing user, whatever its roles. Errors as [`View::permit_range`].
    pub(crate) fn permit_user(&self, login: Option<Login>) -> Result<(), Error> {
        match self.user_of(login)? {
            Some(UNKNOWN_USER) => Err(Error::PermissionDenied),
            user => self.0.auth.permit_any(user),
        }
    }

    /// Whether `login` may propose `command`. Errors as [`View::permit_range`]; UserNotFound.
    pub(crate) fn permit_command(&self, login: Option<Login>, command: &Command) -> Result<(), Error> {
        if matches!(command, Command::LeaseGrant { .. } | Command::LeaseRevoke { .. }) {
            self.permit_user(login)?;
        }
        self.0.permit_command(self.caller(login)?, command)
    }

    /// Whether `login` may read `range`. Errors: UserEmpty, PermissionDenied, InvalidAuthToken.
    pub fn permit_range(&self, login: Option<Login>, range: &KeyRange) -> Result<(), Error> {
        self.0.auth.permit(self.caller(login)?, range, Access::Read)
    }

    /// Whether `login` may run `txn`. Errors as [`View::permit_range`].
    pub fn permit_txn(&self, login: Option<Login>, txn: &TxnRequest) -> Result<(), Error> {
        if !self.0.auth.is_enabled() {
            return Ok(());
        }
        self.0.permit_keys(self.caller(login)?, Accessed::default().txn(txn))
    }

    /// Whether `login` may read all keys of `leases` (etcd:MA14). Errors as [`View::permit_range`].
    pub fn permit_leases(&self, login: Option<Login>, leases: &[LeaseId]) -> Result<(), Error> {
        let user = self.user_of(login)?;
        if !self.0.auth.is_enabled() || self.0.auth.permit_admin(user).is_ok() {
            return Ok(());
        }
        self.permit_user(login)?;
        leases.iter().try_for_each(|id| self.permit_lease(login, *id, Access::Read))
    }

    /// Whether `login` may read, or write, all keys of lease `id` (etcd:A8, etcd:MA14). Errors as
    /// [`View::permit_range`].
    pub fn permit_lease(&self, login: Option<Login>, id: LeaseId, access: Access) -> Result<(), Error> {
        if !self.0.auth.is_enabled() {
            return Ok(());
        }
        self.permit_user(login)?;
        self.0.permit_lease(self.caller(login)?, id, access)
    }
}

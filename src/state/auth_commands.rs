//! Changes of users and roles (etcd:A1, etcd:A2, etcd:A7, etcd:A11, etcd:A12).

use super::State;
use crate::state::auth::{Auth, Permissions, ROOT};
use crate::types::limits::MAX_AUTH_NAME_BYTES;
use crate::types::{AuthCommand, Error, KeyRange, Permission, Response, User};

impl State {
    /// Executes a command that the caller is permitted to execute.
    pub(super) fn auth(&mut self, command: &AuthCommand) -> Result<Response, Error> {
        self.change_auth(|auth| execute(auth, command))
    }
}

fn execute(auth: &mut Auth, command: &AuthCommand) -> Result<Response, Error> {
    match command {
        AuthCommand::Authenticate { name, auth_revision, secret } => {
            return authenticate(auth, name, *auth_revision, secret);
        }
        AuthCommand::Enable => enable(auth)?,
        AuthCommand::Disable => disable(auth),
        AuthCommand::UserAdd { name, password_hash, no_password } => {
            user_add(auth, name, password_hash, *no_password)?;
        }
        AuthCommand::UserDelete { name } => user_delete(auth, name)?,
        AuthCommand::UserChangePassword { name, password_hash } => {
            user_change_password(auth, name, password_hash)?;
        }
        AuthCommand::UserGrantRole { user, role } => user_grant_role(auth, user, role)?,
        AuthCommand::UserRevokeRole { user, role } => user_revoke_role(auth, user, role)?,
        AuthCommand::RoleAdd { name } => role_add(auth, name)?,
        AuthCommand::RoleDelete { name } => role_delete(auth, name)?,
        AuthCommand::RoleGrantPermission { role, permission } => {
            role_grant_permission(auth, role, permission)?
        }
        AuthCommand::RoleRevokePermission { role, range } => role_revoke_permission(auth, role, range)?,
    }
    Ok(Response::Done)
}

/// Issues a token, unless users or roles have changed since the member checked the password
/// (etcd:A13).
fn authenticate(auth: &Auth, name: &str, auth_revision: u64, secret: &str) -> Result<Response, Error> {
    if !auth.is_enabled() {
        return Err(Error::AuthNotEnabled);
    }
    let user = auth.user(name).filter(|user| !user.no_password).ok_or(Error::AuthFailed)?;
    if auth_revision != auth.revision() {
        return Err(Error::AuthOldRevision);
    }
    Ok(Response::Authenticated { user: user.id, auth_revision, secret: secret.to_string() })
}

/// etcd:A1.
fn enable(auth: &mut Auth) -> Result<(), Error> {
    if auth.is_enabled() {
        return Ok(());
    }
    if !auth.user(ROOT).ok_or(Error::RootUserNotExist)?.has_role(ROOT) {
        return Err(Error::RootRoleNotExist);
    }
    auth.enable();
    Ok(())
}

fn disable(auth: &mut Auth) {
    if auth.is_enabled() {
        auth.disable();
        auth.advance_revision();
    }
}

fn user_add(auth: &mut Auth, name: &str, password_hash: &[u8], no_password: bool) -> Result<(), Error> {
    if name.is_empty() {
        return Err(Error::UserEmpty);
    }
    if auth.user(name).is_some() {
        return Err(Error::UserAlreadyExist);
    }
    if name.len().max(password_hash.len()) > MAX_AUTH_NAME_BYTES {
        return Err(Error::InvalidAuthMgmt);
    }
    let id = auth.advance_revision();
    auth.add_user(User {
        id,
        name: name.to_string(),
        password_hash: if no_password { Vec::new() } else { password_hash.to_vec() },
        no_password,
        password_revision: id,
        roles: Vec::new(),
    });
    Ok(())
}

fn user_delete(auth: &mut Auth, name: &str) -> Result<(), Error> {
    if auth.is_enabled() && name == ROOT {
        return Err(Error::InvalidAuthMgmt);
    }
    auth.remove_user(auth.user(name).ok_or(Error::UserNotFound)?.id);
    auth.advance_revision();
    Ok(())
}

fn user_change_password(auth: &mut Auth, name: &str, password_hash: &[u8]) -> Result<(), Error> {
    let user = auth.user(name).ok_or(Error::UserNotFound)?;
    if password_hash.len() > MAX_AUTH_NAME_BYTES {
        return Err(Error::InvalidAuthMgmt);
    }
    let (id, password_hash) = (user.id, if user.no_password { Vec::new() } else { password_hash.to_vec() });
    let password_revision = auth.advance_revision();
    auth.set_password(id, password_hash, password_revision);
    Ok(())
}

/// Granting a role again changes nothing (etcd:A11). The role root can be granted without existing.
fn user_grant_role(auth: &mut Auth, user: &str, role: &str) -> Result<(), Error> {
    let user = auth.user(user).ok_or(Error::UserNotFound)?;
    if role != ROOT && auth.role(role).is_none() {
        return Err(Error::RoleNotFound);
    }
    if !user.has_role(role) {
        auth.grant_role(user.id, role);
        auth.advance_revision();
    }
    Ok(())
}

fn user_revoke_role(auth: &mut Auth, user: &str, role: &str) -> Result<(), Error> {
    if auth.is_enabled() && user == ROOT && role == ROOT {
        return Err(Error::InvalidAuthMgmt);
    }
    let user = auth.user(user).ok_or(Error::UserNotFound)?;
    if !user.has_role(role) {
        return Err(Error::RoleNotGranted);
    }
    auth.revoke_role(user.id, role);
    auth.advance_revision();
    Ok(())
}

fn role_add(auth: &mut Auth, name: &str) -> Result<(), Error> {
    if name.is_empty() {
        return Err(Error::RoleEmpty);
    }
    if auth.role(name).is_some() {
        return Err(Error::RoleAlreadyExist);
    }
    if name.len() > MAX_AUTH_NAME_BYTES {
        return Err(Error::InvalidAuthMgmt);
    }
    auth.add_role(name, Permissions::default());
    auth.advance_revision();
    Ok(())
}

fn role_delete(auth: &mut Auth, name: &str) -> Result<(), Error> {
    if auth.is_enabled() && name == ROOT {
        return Err(Error::InvalidAuthMgmt);
    }
    auth.role(name).ok_or(Error::RoleNotFound)?;
    auth.remove_role(name);
    auth.advance_revision();
    Ok(())
}

/// etcd:A7.
fn role_grant_permission(auth: &mut Auth, role: &str, permission: &Permission) -> Result<(), Error> {
    let range = &permission.range;
    let is_too_long = range.key.len().max(range.range_end.len()) > MAX_AUTH_NAME_BYTES;
    if range.key.is_empty() || range.is_empty() || is_too_long {
        return Err(Error::InvalidAuthMgmt);
    }
    auth.role(role).ok_or(Error::RoleNotFound)?;
    auth.set_permission(role, range, Some(permission.access));
    auth.advance_revision();
    Ok(())
}

fn role_revoke_permission(auth: &mut Auth, role: &str, range: &KeyRange) -> Result<(), Error> {
    auth.role(role).ok_or(Error::RoleNotFound)?;
    if !auth.set_permission(role, range, None) {
        return Err(Error::PermissionNotGranted);
    }
    auth.advance_revision();
    Ok(())
}

/// Releases up to 0.1.2 imported permissions for the empty key, which grant nothing in etcd but cover keys here.
pub(super) fn revoke_empty_keys(auth: &mut Auth) {
    for (role, permissions) in auth.clone().roles() {
        let mut is_changed = false;
        for (range, _) in permissions.beginning_at(b"") {
            is_changed |= auth.set_permission(role, range, None);
        }
        if is_changed {
            auth.advance_revision();
        }
    }
}

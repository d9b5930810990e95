//! Passwords and permissions of the Auth service.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use etched_proto::authpb;
use etched_proto::authpb::permission::Type;

use crate::node::Password;
use crate::types::{Access, Error, KeyRange, Permission};

/// The password of a new user. The hash counts only without a plain password (etcd:A18).
///
/// Errors: NoPasswordUser for a hash that is not base64.
pub fn password_of_new_user(plain: String, hashed: &str) -> Result<Password, Error> {
    if hashed.is_empty() { Ok(Password::Plain(plain)) } else { changed_password(plain, hashed) }
}

/// The new password of a user. Without a plain password even an empty hash counts, as in etcd. Logins of that
/// user fail then.
///
/// Errors: NoPasswordUser for a hash that is not base64.
pub fn changed_password(plain: String, hashed: &str) -> Result<Password, Error> {
    if !plain.is_empty() {
        return Ok(Password::Plain(plain));
    }
    STANDARD.decode(hashed).map(Password::Hash).map_err(|_| Error::NoPasswordUser)
}

/// Errors: PermissionNotGiven (etcd:A7), InvalidAuthMgmt for an unknown type.
pub fn permission(permission: Option<&authpb::Permission>) -> Result<Permission, Error> {
    let permission = permission.ok_or(Error::PermissionNotGiven)?;
    let access = match Type::try_from(permission.perm_type) {
        Ok(Type::Read) => Access::Read,
        Ok(Type::Write) => Access::Write,
        Ok(Type::Readwrite) => Access::ReadWrite,
        Err(_) => return Err(Error::InvalidAuthMgmt),
    };
    Ok(Permission { access, range: KeyRange::new(permission.key.clone(), permission.range_end.clone()) })
}

/// The permissions of a role. `None` stands for the role root: it has no permissions of its own and is shown
/// with one for all keys.
pub fn role_permissions(permissions: Option<Vec<Permission>>) -> Vec<authpb::Permission> {
    let all_keys = || vec![Permission { access: Access::ReadWrite, range: KeyRange::new("", "\0") }];
    permissions.unwrap_or_else(all_keys).into_iter().map(shown_permission).collect()
}

fn shown_permission(permission: Permission) -> authpb::Permission {
    let perm_type = match permission.access {
        Access::Read => Type::Read,
        Access::Write => Type::Write,
        Access::ReadWrite => Type::Readwrite,
    };
    let KeyRange { key, range_end } = permission.range;
    authpb::Permission { perm_type: perm_type.into(), key, range_end }
}

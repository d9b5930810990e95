//! Users and roles as etcd stores them.

use std::collections::BTreeMap;

use bytes::Bytes;
use etched_proto::authpb::{self, permission::Type};
use prost::Message;

use super::buckets::{AUTH_ENABLED, AUTH_REVISION, Records};
use crate::backup::bbolt::FileError;
use crate::types::{Access, AuthRecord, KeyRange, Permission, Role, User};

/// Records of the bucket `auth`.
pub(super) fn scalars(auth: &AuthRecord) -> Records {
    vec![
        (AUTH_ENABLED.into(), vec![u8::from(auth.enabled)]),
        (AUTH_REVISION.into(), auth.revision.to_be_bytes().to_vec()),
    ]
}

/// Records of the bucket `authUsers`.
pub(super) fn users(auth: &AuthRecord) -> Records {
    let encoded = |user: &User| {
        let message = authpb::User {
            name: user.name.clone().into(),
            password: user.password_hash.clone().into(),
            roles: user.roles.clone(),
            options: Some(authpb::UserAddOptions { no_password: user.no_password }),
        };
        (user.name.clone().into_bytes(), message.encode_to_vec())
    };
    auth.users.iter().map(encoded).collect()
}

/// Records of the bucket `authRoles`.
pub(super) fn roles(auth: &AuthRecord) -> Records {
    let permission = |permission: &Permission| authpb::Permission {
        perm_type: match permission.access {
            Access::Read => Type::Read,
            Access::Write => Type::Write,
            Access::ReadWrite => Type::Readwrite,
        }
        .into(),
        key: permission.range.key.clone(),
        range_end: permission.range.range_end.clone(),
    };
    let encoded = |role: &Role| {
        let key_permission = role.permissions.iter().map(permission).collect();
        let message = authpb::Role { name: role.name.clone().into(), key_permission };
        (role.name.clone().into_bytes(), message.encode_to_vec())
    };
    auth.roles.iter().map(encoded).collect()
}

fn undecodable(kind: &str, name: &[u8]) -> FileError {
    FileError::Damaged(format!("the {kind} {:?} cannot be read", name.escape_ascii().to_string()))
}

fn text(bytes: Bytes) -> Option<String> {
    String::from_utf8(bytes.into()).ok()
}

/// Reads a user. The ids of users and the revisions of their passwords are not in the file, so the caller sets them.
pub(super) fn read_user(name: &[u8], value: &[u8]) -> Result<User, FileError> {
    let bad = || undecodable("user", name);
    let message = authpb::User::decode(value).map_err(|_| bad())?;
    let mut roles = message.roles;
    roles.sort();
    roles.dedup();
    Ok(User {
        id: 0,
        name: text(message.name).filter(|own| own.as_bytes() == name).ok_or_else(bad)?,
        password_hash: message.password.into(),
        no_password: message.options.is_some_and(|options| options.no_password),
        password_revision: 0,
        roles,
    })
}

/// etcd sorts the empty key after all others, so such a permission covers none. Here it would begin before all keys.
fn is_inert(permission: &authpb::Permission) -> bool {
    permission.key.is_empty()
}

/// Whether [`read_role`] leaves out a permission of this role.
pub(crate) fn has_inert_permission(value: &[u8]) -> bool {
    authpb::Role::decode(value).is_ok_and(|role| role.key_permission.iter().any(is_inert))
}

/// Reads a role.
pub(super) fn read_role(name: &[u8], value: &[u8]) -> Result<Role, FileError> {
    let bad = || undecodable("role", name);
    let message = authpb::Role::decode(value).map_err(|_| bad())?;
    let mut granted = BTreeMap::new();
    for permission in message.key_permission.into_iter().filter(|it| !is_inert(it)) {
        let access = match Type::try_from(permission.perm_type) {
            Ok(Type::Read) => Access::Read,
            Ok(Type::Write) => Access::Write,
            Ok(Type::Readwrite) => Access::ReadWrite,
            Err(_) => {
                let (name, key) = (name.escape_ascii(), permission.key.escape_ascii());
                return Err(FileError::Damaged(format!(
                    "the role \"{name}\" has a permission of unknown type {} for the key \"{key}\"; revoke it in etcd",
                    permission.perm_type
                )));
            }
        };
        let range = KeyRange::new(permission.key, permission.range_end);
        // etcd may hold several permissions for one range, and all of them count.
        let merged = granted.entry(range).or_insert(access);
        if *merged != access {
            *merged = Access::ReadWrite;
        }
    }
    let permissions = granted.into_iter().map(|(range, access)| Permission { access, range }).collect();
    Ok(Role { name: text(message.name).filter(|own| own.as_bytes() == name).ok_or_else(bad)?, permissions })
}

//! Users, roles and their changes on the wire.
//!
//! Decoding copies all strings. Users and roles live long, and slices would keep the whole input in memory.

use super::blob::Blob;
use super::mirror::{Mirror, mirror};
use super::wire_types::KeyRangeV1;
use crate::types::{Access, AuthCommand, AuthRecord, Permission, Role, User};

mirror! {
    /// Wire form of [`AuthCommand`]. New variants are only added at the end.
    pub(super) enum AuthCommandV1<'a> for AuthCommand {
        Enable,
        Disable,
        Authenticate { name: &'a str, auth_revision: u64, secret: &'a str },
        UserAdd { name: &'a str, #[serde(borrow)] password_hash: Blob<'a>, no_password: bool },
        UserDelete { name: &'a str },
        UserChangePassword { name: &'a str, #[serde(borrow)] password_hash: Blob<'a> },
        UserGrantRole { user: &'a str, role: &'a str },
        UserRevokeRole { user: &'a str, role: &'a str },
        RoleAdd { name: &'a str },
        RoleDelete { name: &'a str },
        RoleGrantPermission { role: &'a str, #[serde(borrow)] permission: PermissionV1<'a> },
        RoleRevokePermission { role: &'a str, #[serde(borrow)] range: KeyRangeV1<'a> },
    }
}

mirror! {
    enum AccessV1 for Access {
        Read,
        Write,
        ReadWrite,
    }
}

mirror! {
    pub(super) struct PermissionV1<'a> for Permission {
        access: AccessV1,
        #[serde(borrow)]
        range: KeyRangeV1<'a>,
    }
}

mirror! {
    /// Wire form of [`AuthRecord`].
    pub(crate) struct AuthV1<'a> for AuthRecord {
        enabled: bool,
        enabled_revision: u64,
        revision: u64,
        #[serde(borrow)]
        users: Vec<UserV1<'a>>,
        #[serde(borrow)]
        roles: Vec<RoleV1<'a>>,
    }
}

mirror! {
    struct UserV1<'a> for User {
        id: u64,
        name: &'a str,
        #[serde(borrow)]
        password_hash: Blob<'a>,
        no_password: bool,
        password_revision: u64,
        #[serde(borrow)]
        roles: Vec<&'a str>,
    }
}

mirror! {
    struct RoleV1<'a> for Role {
        name: &'a str,
        #[serde(borrow)]
        permissions: Vec<PermissionV1<'a>>,
    }
}

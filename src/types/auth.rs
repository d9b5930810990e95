//! Users, roles and permissions, in etcd's terms (sim/data/api.md).

use super::KeyRange;

/// Identifies a user: the auth revision that added it. A new user with a deleted user's name has a
/// new id, so tokens of the deleted user stay void.
pub type UserId = u64;

/// The id that no user has. A certificate may name a user that does not exist.
pub const UNKNOWN_USER: UserId = 0;

/// The user that a request's token names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Login {
    /// The user.
    pub user: UserId,
    /// The auth revision at which the token was issued.
    pub since: u64,
}

/// The user that proposes a command, as the proposing member saw it (etcd:A3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The user that the token names.
    pub user: UserId,
    /// The auth revision at which the member checked the token.
    pub auth_revision: u64,
}

/// The kind of access that a request needs or a permission allows (etcd:A6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Access {
    /// Read records.
    Read,
    /// Change records.
    Write,
    /// Both.
    ReadWrite,
}

impl Access {
    /// Whether it includes reading.
    pub fn reads(self) -> bool {
        self != Access::Write
    }

    /// Whether it includes writing.
    pub fn writes(self) -> bool {
        self != Access::Read
    }
}

/// Access to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// The kind of access.
    pub access: Access,
    /// The keys.
    pub range: KeyRange,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// See [`UserId`].
    pub id: UserId,
    /// Never empty.
    pub name: String,
    /// bcrypt hash of the password. A user without a valid hash cannot log in.
    pub password_hash: Vec<u8>,
    /// The user was added with `no_password` and never logs in by password (etcd:A13).
    pub no_password: bool,
    /// The auth revision at which the password was set. Older tokens are void.
    pub password_revision: u64,
    /// Names of the user's roles. Invariant: sorted and unique. Only `root` may be listed without
    /// existing as a role.
    pub roles: Vec<String>,
}

/// A role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Never empty.
    pub name: String,
    /// Invariant: sorted by the range's first key, and no two have the same range.
    pub permissions: Vec<Permission>,
}

/// All users and roles, as stored in a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthRecord {
    /// Whether requests are authorized.
    pub enabled: bool,
    /// The auth revision at which authentication was last enabled. Older tokens are void.
    pub enabled_revision: u64,
    /// Starts at 1 and grows by one with each change (etcd:A3).
    pub revision: u64,
    /// By name.
    pub users: Vec<User>,
    /// By name.
    pub roles: Vec<Role>,
}

impl Default for AuthRecord {
    fn default() -> Self {
        AuthRecord { enabled: false, enabled_revision: 0, revision: 1, users: Vec::new(), roles: Vec::new() }
    }
}

impl AuthRecord {
    /// Whether users, roles or the enabled flag have ever changed.
    pub fn has_changed(&self) -> bool {
        *self != AuthRecord::default()
    }

    /// Number of users, roles and permissions.
    pub(crate) fn entries(&self) -> usize {
        self.users.len() + self.roles.iter().map(|role| 1 + role.permissions.len()).sum::<usize>()
    }

    /// Sets the auth revision, and makes void all tokens that were issued at an earlier one.
    pub fn void_tokens(&mut self, revision: u64) {
        (self.revision, self.enabled_revision) = (revision, revision);
        self.users.iter_mut().for_each(|user| user.password_revision = revision);
    }
}

/// A change of users, roles or the enabled flag. Add variants at the end only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthCommand {
    /// AuthEnable.
    Enable,
    /// AuthDisable.
    Disable,
    /// Authenticate, proposed after the member has checked the password.
    Authenticate {
        /// The user's name.
        name: String,
        /// The auth revision at which the password was checked.
        auth_revision: u64,
        /// The random part of the token.
        secret: String,
    },
    /// UserAdd.
    UserAdd {
        /// The user's name.
        name: String,
        /// See [`User::password_hash`].
        password_hash: Vec<u8>,
        /// See [`User::no_password`].
        no_password: bool,
    },
    /// UserDelete.
    UserDelete {
        /// The user's name.
        name: String,
    },
    /// UserChangePassword.
    UserChangePassword {
        /// The user's name.
        name: String,
        /// See [`User::password_hash`].
        password_hash: Vec<u8>,
    },
    /// UserGrantRole.
    UserGrantRole {
        /// The user's name.
        user: String,
        /// The role's name.
        role: String,
    },
    /// UserRevokeRole.
    UserRevokeRole {
        /// The user's name.
        user: String,
        /// The role's name.
        role: String,
    },
    /// RoleAdd.
    RoleAdd {
        /// The role's name.
        name: String,
    },
    /// RoleDelete.
    RoleDelete {
        /// The role's name.
        name: String,
    },
    /// RoleGrantPermission.
    RoleGrantPermission {
        /// The role's name.
        role: String,
        /// Replaces the role's permission with the same range.
        permission: Permission,
    },
    /// RoleRevokePermission.
    RoleRevokePermission {
        /// The role's name.
        role: String,
        /// Must equal the permission's range.
        range: KeyRange,
    },
}

//! Users and roles of the v2 API, and what requests say about them. They are unrelated to those of the v3 API.

use super::path::Path;

/// Clients see whether a list was never given.
pub(crate) type List = Option<Vec<String>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct User {
    pub name: String,
    pub password_hash: Vec<u8>,
    pub roles: List,
}

/// Patterns of keys. One that ends with `*` is a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Permissions {
    pub read: List,
    pub write: List,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Role {
    pub name: String,
    pub permissions: Permissions,
}

/// Who has sent a request, as far as its member could tell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// It has no credentials.
    Guest,
    /// Its credentials are wrong, or were not examined.
    Unverified,
    /// It has given the password with this hash. Without one, its certificate names the user.
    User { name: String, password_hash: Option<Vec<u8>> },
}

/// What a request must be allowed.
#[derive(Clone, Debug)]
pub(crate) enum Need {
    Root,
    Key { key: Vec<u8>, is_recursive: bool, writes: bool },
}

impl Need {
    pub(super) fn key(path: &Path, has_final_slash: bool, is_recursive: bool, writes: bool) -> Need {
        let key = path.as_bytes().iter().copied().chain(has_final_slash.then_some(b'/')).collect();
        Need::Key { key, is_recursive, writes }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AuthChange {
    /// Creates the user, unless roles are granted or revoked, or it exists and no `roles` are given. Its hash is empty
    /// if no password is.
    PutUser {
        user: User,
        grant: Vec<String>,
        revoke: Vec<String>,
    },
    DeleteUser(String),
    AddRole(Role),
    UpdateRole {
        name: String,
        grant: Option<Permissions>,
        revoke: Option<Permissions>,
    },
    DeleteRole(String),
    Enable(bool),
}

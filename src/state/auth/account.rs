//! One user.

use std::sync::Arc;

use im::OrdSet;

use crate::types::{User, UserId, UserLimits};

/// The name of a user or a role.
pub type Name = Arc<str>;

/// A [`User`] whose roles are shared with its clones, and change in logarithmic time.
#[derive(Clone, Debug)]
pub struct Account {
    /// See [`User::id`].
    pub id: UserId,
    /// Never empty.
    pub name: Name,
    /// See [`User::password_hash`].
    pub password_hash: Vec<u8>,
    /// See [`User::no_password`].
    pub no_password: bool,
    /// See [`User::password_revision`].
    pub password_revision: u64,
    pub(super) roles: OrdSet<Name>,
    /// Invariant: not [`UserLimits::NONE`].
    pub(super) limits: Option<Arc<UserLimits>>,
}

impl Account {
    /// Whether the user has the role called `role`.
    pub fn has_role(&self, role: &str) -> bool {
        self.roles.contains(role)
    }

    /// What the user may ask for.
    pub fn limits(&self) -> UserLimits {
        self.limits.as_deref().copied().unwrap_or(UserLimits::NONE)
    }

    /// The names of the user's roles, in order.
    pub fn roles(&self) -> impl ExactSizeIterator<Item = &str> {
        self.roles.iter().map(Name::as_ref)
    }

    /// The user as it is stored.
    pub(super) fn record(&self) -> User {
        User {
            id: self.id,
            name: self.name.to_string(),
            password_hash: self.password_hash.clone(),
            no_password: self.no_password,
            password_revision: self.password_revision,
            roles: self.roles().map(str::to_owned).collect(),
        }
    }
}

//! Users and roles as a backup holds them.

use std::collections::BTreeSet;

use super::{Permission, Users};

impl Users {
    /// Each user with its password and its roles, by name.
    pub fn all_users(&self) -> impl Iterator<Item = (&str, Option<&str>, &BTreeSet<String>)> {
        self.users.iter().map(|(name, user)| (name.as_str(), user.password.as_deref(), &user.roles))
    }

    /// Each role with its permissions, by name.
    pub fn all_roles(&self) -> impl Iterator<Item = (&str, &[Permission])> {
        self.roles.iter().map(|(name, permissions)| (name.as_str(), permissions.as_slice()))
    }

    /// A recovery raises the auth revision too.
    pub fn bump_revision(&mut self, by: u64) {
        self.changes += by;
    }
}

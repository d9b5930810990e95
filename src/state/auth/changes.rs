//! Changes of users and roles. Each keeps the indexes, the size and the hashes up to date.

use std::sync::Arc;

use im::OrdSet;

use super::account::{Account, Name};
use super::permissions::Permissions;
use super::tally::{Tally, whole_role, whole_user};
use super::{Auth, limits};
use crate::types::{Access, AuthCommand, Digest, KeyRange, User, UserId};

impl Auth {
    /// Adds a user whose name and id are unused.
    pub(crate) fn add_user(&mut self, user: User) {
        let User { id, name, password_hash, no_password, password_revision, roles } = user;
        let name = Name::from(name);
        let user = Account {
            id,
            name,
            password_hash,
            no_password,
            password_revision,
            roles: OrdSet::new(),
            limits: None,
        };
        self.insert_user(user);
        roles.iter().for_each(|role| self.grant_role(id, role));
    }

    pub(crate) fn remove_user(&mut self, id: UserId) {
        for role in &self.take_user(id).roles {
            self.holders.remove(&(role.clone(), id));
            self.tally -= Tally::of_membership(id, role);
        }
    }

    pub(crate) fn set_password(&mut self, id: UserId, password_hash: Vec<u8>, password_revision: u64) {
        let user = self.take_user(id);
        self.insert_user(Account { password_hash, password_revision, ..user });
    }

    pub(crate) fn grant_role(&mut self, id: UserId, role: &str) {
        let role = self.roles.get_key_value(role).map_or_else(|| role.into(), |(name, _)| name.clone());
        let mut user = self.take_user(id);
        if user.roles.insert(role.clone()).is_none() {
            self.tally += Tally::of_membership(id, &role);
            self.holders.insert((role, id));
        }
        self.insert_user(user);
    }

    pub(crate) fn revoke_role(&mut self, id: UserId, role: &str) {
        let mut user = self.take_user(id);
        if let Some(role) = user.roles.remove(role) {
            self.tally -= Tally::of_membership(id, &role);
            self.holders.remove(&(role, id));
        }
        self.insert_user(user);
    }

    /// Adds a role whose name is unused.
    pub(crate) fn add_role(&mut self, name: &str, permissions: Permissions) {
        self.tally += Tally::of_role(name, &permissions);
        self.rehash(|| whole_role(name, &permissions));
        let name = Name::from(name);
        permissions
            .ordered()
            .for_each(|(range, access)| self.grants.change(&name, range, None, Some(access)));
        assert!(self.roles.insert(name, permissions).is_none(), "a role is added once");
    }

    /// Removes a role, also from its users (etcd:A11).
    pub(crate) fn remove_role(&mut self, name: &str) {
        let (role, permissions) = self.roles.remove_with_key(name).expect("the role exists");
        permissions
            .ordered()
            .for_each(|(range, access)| self.grants.change(&role, range, Some(access), None));
        self.tally -= Tally::of_role(name, &permissions);
        self.rehash(|| whole_role(name, &permissions).wrapping_neg());
        let holders: Vec<UserId> = self.holders_of(name).collect();
        holders.into_iter().for_each(|id| self.revoke_role(id, name));
    }

    /// Grants `access` to `range`, or revokes the permission for it. Returns whether the role had one.
    pub(crate) fn set_permission(&mut self, role: &str, range: &KeyRange, access: Option<Access>) -> bool {
        let (name, mut permissions) = self.roles.remove_with_key(role).expect("the role exists");
        self.rehash(|| whole_role(role, &permissions).wrapping_neg());
        let before = permissions.set(range, access);
        self.rehash(|| whole_role(role, &permissions));
        self.grants.change(&name, range, before, access);
        self.roles.insert(name, permissions);
        let tally = |access: Option<Access>| access.map(|it| Tally::of_permission(role, range, it));
        self.tally -= tally(before).unwrap_or_default();
        self.tally += tally(access).unwrap_or_default();
        before.is_some()
    }

    /// Whether `command` visits at least `limit` entries.
    pub(crate) fn visits_many(&self, command: &AuthCommand, limit: usize) -> bool {
        let roles = |name: &str| self.user(name).map_or(0, |user| user.roles.len());
        let permissions = |name: &str| self.role(name).map_or(0, Permissions::len);
        let visited = match command {
            AuthCommand::UserDelete { name } => roles(name),
            AuthCommand::RoleDelete { name } => {
                let visited = |id| self.whole_hash.map_or(1, |_| self.by_id[&id].roles.len());
                permissions(name) + self.holders_of(name).take(limit).map(visited).sum::<usize>()
            }
            _ if self.whole_hash.is_none() => 0,
            AuthCommand::UserChangePassword { name: user, .. }
            | AuthCommand::UserGrantRole { user, .. }
            | AuthCommand::UserRevokeRole { user, .. } => roles(user),
            AuthCommand::RoleGrantPermission { role, .. }
            | AuthCommand::RoleRevokePermission { role, .. } => permissions(role),
            _ => 0,
        };
        visited >= limit
    }

    fn holders_of(&self, role: &str) -> impl Iterator<Item = UserId> {
        let role = Name::from(role);
        self.holders.range((role.clone(), UserId::MIN)..=(role, UserId::MAX)).map(|(_, id)| *id)
    }

    /// Leaves the user's entries in `holders`.
    pub(super) fn take_user(&mut self, id: UserId) -> Account {
        let user = self.by_id.remove(&id).expect("the user exists");
        self.users.remove(&user.name);
        self.limited.remove(&user.name);
        self.limits_hash = self.limits_hash.wrapping_sub(limits::hash(&user));
        self.tally -= Tally::of_user(&user);
        self.rehash(|| whole_user(&user).wrapping_neg());
        Arc::unwrap_or_clone(user)
    }

    pub(super) fn insert_user(&mut self, user: Account) {
        self.limited.extend(user.limits.as_ref().map(|_| user.name.clone()));
        self.limits_hash = self.limits_hash.wrapping_add(limits::hash(&user));
        self.tally += Tally::of_user(&user);
        self.rehash(|| whole_user(&user));
        let user = Arc::new(user);
        let replaced = [self.by_id.insert(user.id, user.clone()), self.users.insert(user.name.clone(), user)];
        assert!(replaced.iter().all(Option::is_none), "users have different names and ids");
    }

    fn rehash(&mut self, difference: impl FnOnce() -> Digest) {
        self.whole_hash = self.whole_hash.map(|sum| sum.wrapping_add(difference()));
    }
}

//! All users and roles: what they permit, and how they change.

use std::collections::BTreeSet;
use std::sync::Arc;

use im::OrdMap;

use super::command::{Outcome, Refusal, Reply};
use super::node::OVERHEAD_BYTES;
use super::patterns::Patterns;
use super::users::{AuthChange, Caller, List, Need, Permissions, Role, User};
use crate::types::{Digest, Hasher, Subject};

const ROOT: &str = "root";
const GUEST: &str = "guest";
/// The size of all users and roles. They are accepted when the store is full, and digested at each change.
const MAX_BYTES: u64 = 16 << 20;

#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    /// `None` until the first change.
    pub(super) is_enabled: Option<bool>,
    users: OrdMap<String, Arc<User>>,
    roles: OrdMap<String, Arc<IndexedRole>>,
    pub(super) bytes: u64,
    pub(super) digest: Digest,
}

fn refused<T>(status: u16, text: impl std::fmt::Display) -> Result<T, Refusal> {
    Err(Refusal::Auth(status, format!("auth: {text}")))
}

impl Permissions {
    pub fn is_empty(&self) -> bool {
        self.read.iter().chain(&self.write).all(Vec::is_empty)
    }
}

#[derive(Debug)]
struct IndexedRole {
    role: Arc<Role>,
    read: Patterns,
    write: Patterns,
}

impl IndexedRole {
    fn new(role: Role) -> Arc<IndexedRole> {
        let (read, write) = (Patterns::of(&role.permissions.read), Patterns::of(&role.permissions.write));
        Arc::new(IndexedRole { role: Arc::new(role), read, write })
    }

    fn allows(&self, key: &[u8], is_recursive: bool, writes: bool) -> bool {
        match writes {
            true => self.write.matches(&self.role.permissions.write, key, is_recursive),
            false => self.read.matches(&self.role.permissions.read, key, is_recursive),
        }
    }
}

impl Role {
    fn unlimited(name: &str) -> Role {
        let all = Some(vec!["/*".to_owned()]);
        Role { name: name.to_owned(), permissions: Permissions { read: all.clone(), write: all } }
    }
}

impl User {
    fn with_root_role(mut self: Arc<User>) -> Arc<User> {
        if self.name == ROOT && !self.roles.iter().flatten().any(|role| role == ROOT) {
            Arc::make_mut(&mut self).roles.get_or_insert_default().push(ROOT.to_owned());
        }
        self
    }
}

/// The size and the hash of a user or role.
fn measure(subject: Subject, texts: [&[u8]; 2], lists: [&List; 2]) -> (u64, Digest) {
    let (mut hasher, mut bytes) = (Hasher::new(subject), OVERHEAD_BYTES);
    lists.iter().for_each(|list| hasher.word(list.as_ref().map_or(u64::MAX, |list| list.len() as u64)));
    for text in texts.into_iter().chain(lists.into_iter().flatten().flatten().map(String::as_bytes)) {
        hasher.bytes(text);
        bytes += (size_of::<String>() + text.len()) as u64;
    }
    (bytes, hasher.finish())
}

fn measure_user(user: &User) -> (u64, Digest) {
    measure(Subject::V2User, [user.name.as_bytes(), &user.password_hash], [&user.roles, &None])
}

fn measure_role(Role { name, permissions }: &Role) -> (u64, Digest) {
    measure(Subject::V2Role, [name.as_bytes(), b""], [&permissions.read, &permissions.write])
}

/// Reads.
impl Access {
    pub fn is_enabled(&self) -> bool {
        self.is_enabled == Some(true)
    }

    /// Changes with any user or role, and with whether they are in force.
    pub fn digest(&self) -> (Digest, bool) {
        (self.digest, self.is_enabled())
    }

    /// As they are stored.
    pub(super) fn users(&self) -> impl Iterator<Item = &Arc<User>> {
        self.users.values()
    }

    /// Without the built-in role `root`.
    pub(super) fn roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        self.roles.values().map(|it| &it.role)
    }

    /// As clients see them, by name.
    pub fn into_users(self) -> impl Iterator<Item = Arc<User>> {
        self.users.into_iter().map(|(_, user)| user.with_root_role())
    }

    /// As clients see them, by name.
    pub fn into_roles(mut self) -> impl Iterator<Item = Arc<Role>> {
        self.roles.insert(ROOT.to_owned(), IndexedRole::new(Role::unlimited(ROOT)));
        self.roles.into_iter().map(|(_, it)| it.role.clone())
    }

    pub fn user(&self, name: &str) -> Result<Arc<User>, Refusal> {
        match self.users.get(name) {
            Some(user) => Ok(user.clone().with_root_role()),
            None => refused(404, format_args!("User {name} does not exist.")),
        }
    }

    pub fn role(&self, name: &str) -> Result<Arc<Role>, Refusal> {
        match self.roles.get(name) {
            _ if name == ROOT => Ok(Arc::new(Role::unlimited(ROOT))),
            Some(it) => Ok(it.role.clone()),
            None => refused(404, format_args!("Role {name} does not exist.")),
        }
    }

    pub fn permit(&self, caller: &Caller, need: &Need) -> Result<(), Refusal> {
        let allows = |role: &str, is_guest: bool| match need {
            _ if role == ROOT => true,
            Need::Root => false,
            // As in etcd, a guest's pattern without `*` also covers a recursive request for that directory.
            Need::Key { key, is_recursive, writes } => {
                self.roles.get(role).is_some_and(|it| it.allows(key, *is_recursive && !is_guest, *writes))
            }
        };
        let is_allowed = match caller {
            _ if !self.is_enabled() => true,
            Caller::Guest => allows(GUEST, true),
            Caller::Unverified => false,
            Caller::User { name, password_hash } => self.users.get(name).is_some_and(|user| {
                password_hash.as_ref().is_none_or(|hash| *hash == user.password_hash)
                    && (name == ROOT || user.roles.iter().flatten().any(|role| allows(role, false)))
            }),
        };
        if is_allowed { Ok(()) } else { Err(Refusal::Denied) }
    }
}

/// `list` as a set, after `change` has been made for each of `items`.
fn merged(
    list: &List,
    items: &[String],
    mut change: impl FnMut(&mut BTreeSet<String>, &String) -> Result<(), Refusal>,
) -> Result<List, Refusal> {
    let mut set: BTreeSet<String> = list.iter().flatten().cloned().collect();
    items.iter().try_for_each(|item| change(&mut set, item))?;
    Ok(Some(set.into_iter().collect()))
}

/// Changes.
impl Access {
    /// The change that must precede `change`. Enabling authentication would otherwise create the role `guest` with all
    /// permissions, as in etcd and in the logs of earlier releases.
    pub fn precaution(&self, change: &AuthChange) -> Option<AuthChange> {
        let adds_guest = matches!(change, AuthChange::Enable(true))
            && !self.is_enabled()
            && self.users.contains_key(ROOT)
            && !self.roles.contains_key(GUEST);
        let permissions = Permissions { read: Some(Vec::new()), write: Some(Vec::new()) };
        adds_guest.then(|| AuthChange::AddRole(Role { name: GUEST.to_owned(), permissions }))
    }

    /// Executes a change, and returns the indexes that it takes in etcd, which keeps users and roles among the keys.
    pub(super) fn change(&mut self, change: &AuthChange) -> (Outcome, u64) {
        let (is_first, roles) = (self.is_enabled.is_none(), self.roles.len());
        let outcome = self.try_change(change);
        let adds_guest = matches!(change, AuthChange::Enable(_)) && self.roles.len() > roles;
        // etcd first creates three directories and a key, even for a delete that then finds nothing.
        if matches!(change, AuthChange::DeleteUser(_))
            || matches!(change, AuthChange::DeleteRole(name) if name != ROOT)
        {
            self.is_enabled.get_or_insert(false);
        }
        let layout = if is_first && self.is_enabled.is_some() { 4 } else { 0 };
        let indexes = layout + u64::from(outcome.is_ok()) + u64::from(adds_guest);
        (outcome, indexes)
    }

    fn try_change(&mut self, change: &AuthChange) -> Outcome {
        let mut next = Access { is_enabled: Some(self.is_enabled()), ..self.clone() };
        let reply = match change {
            AuthChange::PutUser { user, grant, revoke } => next.put_user(user, grant, revoke),
            AuthChange::DeleteUser(name) => next.delete_user(name),
            AuthChange::AddRole(role) => next.add_role(role),
            AuthChange::UpdateRole { name, grant, revoke } => next.update_role(name, grant, revoke),
            AuthChange::DeleteRole(name) => next.delete_role(name),
            AuthChange::Enable(is_enabled) => next.enable(*is_enabled),
        }?;
        if next.bytes > MAX_BYTES.max(self.bytes) {
            return refused(
                413,
                format_args!("Users and roles would exceed {MAX_BYTES} bytes; delete some."),
            );
        }
        *self = next;
        Ok(reply)
    }

    pub(super) fn set_user(&mut self, name: &str, user: Option<User>) {
        let old = self.users.remove(name);
        self.account(old.as_deref().map(measure_user), user.as_ref().map(measure_user));
        self.users.extend(user.map(|user| (name.to_owned(), Arc::new(user))));
    }

    pub(super) fn set_role(&mut self, name: &str, role: Option<Role>) {
        let old = self.roles.remove(name);
        self.account(old.map(|it| measure_role(&it.role)), role.as_ref().map(measure_role));
        self.roles.extend(role.map(|role| (name.to_owned(), IndexedRole::new(role))));
    }

    fn account(&mut self, old: Option<(u64, Digest)>, new: Option<(u64, Digest)>) {
        let (old, new) = (old.unwrap_or_default(), new.unwrap_or_default());
        self.bytes = self.bytes - old.0 + new.0;
        self.digest = self.digest.wrapping_sub(old.1).wrapping_add(new.1);
    }

    fn put_user(&mut self, given: &User, grant: &[String], revoke: &[String]) -> Outcome {
        let (name, has_roles) = (&given.name, given.roles.iter().flatten().next().is_some());
        let exists = self.users.contains_key(name);
        if grant.is_empty() && revoke.is_empty() && (has_roles || !exists) {
            if given.password_hash.is_empty() {
                return refused(400, format_args!("Cannot create user {name} with an empty password"));
            } else if exists {
                return refused(409, format_args!("User {name} already exists."));
            }
            let user = Arc::unwrap_or_clone(Arc::new(given.clone()).with_root_role());
            self.set_user(name, Some(user.clone()));
            // etcd reports a creation only if it has had to find out.
            return Ok(Reply::User { user, is_created: !has_roles });
        }
        let old = self.user(name)?;
        let roles = merged(&old.roles, grant, |roles, role| match roles.insert(role.clone()) {
            true => Ok(()),
            false => refused(409, format_args!("Granting duplicate role {role} for user {name}")),
        })?;
        let roles = merged(&roles, revoke, |roles, role| match roles.remove(role) {
            true => Ok(()),
            false => refused(409, format_args!("Revoking ungranted role {role} for user {name}")),
        })?;
        let hash = if given.password_hash.is_empty() { &old.password_hash } else { &given.password_hash };
        let user = User { name: name.clone(), password_hash: hash.clone(), roles };
        if user == *old {
            return refused(400, "User not updated. Use grant/revoke/password to update the user.");
        }
        self.set_user(name, Some(user.clone()));
        Ok(Reply::User { user, is_created: false })
    }

    fn delete_user(&mut self, name: &str) -> Outcome {
        if name == ROOT && self.is_enabled() {
            return refused(403, "Cannot delete root user while auth is enabled.");
        } else if !self.users.contains_key(name) {
            return refused(404, format_args!("User {name} does not exist"));
        }
        self.set_user(name, None);
        Ok(Reply::Done)
    }

    fn add_role(&mut self, role: &Role) -> Outcome {
        if self.roles.contains_key(changeable(&role.name)?) {
            return refused(409, format_args!("Role {} already exists.", role.name));
        }
        self.set_role(&role.name, Some(role.clone()));
        Ok(Reply::Role { role: role.clone(), is_created: true })
    }

    fn update_role(
        &mut self,
        name: &str,
        grant: &Option<Permissions>,
        revoke: &Option<Permissions>,
    ) -> Outcome {
        let old = self.role(changeable(name)?)?;
        let Permissions { mut read, mut write } = old.permissions.clone();
        if let Some(grant) = grant {
            for (kind, list, more) in [("read", &mut read, &grant.read), ("write", &mut write, &grant.write)]
            {
                *list = merged(list, more.as_deref().unwrap_or_default(), |set, it| {
                    match set.insert(it.clone()) {
                        true => Ok(()),
                        false => refused(409, format_args!("Granting duplicate {kind} permission {it}")),
                    }
                })?;
            }
        }
        if let Some(revoke) = revoke {
            for (list, less) in [(&mut read, &revoke.read), (&mut write, &revoke.write)] {
                *list = merged(list, less.as_deref().unwrap_or_default(), |set, it| {
                    set.remove(it);
                    Ok(())
                })?;
            }
        }
        let role = Role { name: name.to_owned(), permissions: Permissions { read, write } };
        if role == *old {
            return refused(400, "Role not updated. Use grant/revoke to update the role.");
        }
        self.set_role(name, Some(role.clone()));
        Ok(Reply::Role { role, is_created: false })
    }

    fn delete_role(&mut self, name: &str) -> Outcome {
        if !self.roles.contains_key(changeable(name)?) {
            return refused(404, format_args!("Role {name} doesn't exist."));
        }
        self.set_role(name, None);
        Ok(Reply::Done)
    }

    fn enable(&mut self, is_enabled: bool) -> Outcome {
        if is_enabled == self.is_enabled() {
            return refused(409, if is_enabled { "already enabled" } else { "already disabled" });
        } else if is_enabled && !self.users.contains_key(ROOT) {
            return refused(409, "No root user available, please create one");
        }
        if is_enabled && !self.roles.contains_key(GUEST) {
            self.set_role(GUEST, Some(Role::unlimited(GUEST)));
        }
        self.is_enabled = Some(is_enabled);
        Ok(Reply::Done)
    }
}

fn changeable(role: &str) -> Result<&str, Refusal> {
    if role == ROOT { refused(403, "Cannot modify role root: is root role.") } else { Ok(role) }
}

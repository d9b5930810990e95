//! The replicated users and roles, and the permission checks (etcd:A1–A18). Passwords arrive here as
//! hashes, and tokens as the user that they name.

#[path = "../deprecated/auth.rs"]
mod deprecated;

#[cfg(mutants)]
#[path = "../mutants/auth.rs"]
mod mutants;

use std::sync::Arc;

use im::OrdMap;

use crate::types::{Access, AuthRecord, Caller, Error, KeyRange, KeySet, Role, User, UserId};

/// Name of the user that must exist to enable authentication, and of the role that allows everything
/// (etcd:A1, etcd:A2).
pub const ROOT: &str = "root";

/// All users and roles. A clone copies a few pointers.
#[derive(Clone, Debug)]
pub struct Auth {
    enabled: bool,
    /// The auth revision at which authentication was last enabled, 0 before. Invariant:
    /// `enabled_revision <= revision`.
    enabled_revision: u64,
    /// Starts at 1 and grows by one with each change.
    revision: u64,
    users: OrdMap<String, Arc<User>>,
    roles: OrdMap<String, Arc<Role>>,
    /// The permissions of each user over all its roles. Invariant: derived from `users` and `roles`;
    /// each method that changes one of them updates it.
    grants: OrdMap<UserId, Arc<Grant>>,
}

/// The permissions of one user.
#[derive(Debug)]
struct Grant {
    /// The user's name.
    name: String,
    /// Whether the user has the role root.
    is_root: bool,
    reads: KeySet,
    writes: KeySet,
}

impl Default for Auth {
    fn default() -> Self {
        Auth {
            enabled: false,
            enabled_revision: 0,
            revision: 1,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            grants: OrdMap::new(),
        }
    }
}

/// Permission checks. While authentication is disabled, everything is allowed.
impl Auth {
    /// Whether `caller` has `access` to all keys of `range` (etcd:A6).
    ///
    /// Errors: UserEmpty without a caller (etcd:A4), AuthOldRevision (etcd:A3), PermissionDenied.
    pub fn permit(&self, caller: Option<Caller>, range: &KeyRange, access: Access) -> Result<(), Error> {
        self.permit_if(caller, access, |granted| {
            mutant!(OpenRangeIsOneKey if range.is_from_key() => return granted.contains_key(&range.key));
            granted.contains_range(range)
        })
    }

    /// Whether `caller` has `access` to `key`. Errors as [`Auth::permit`].
    pub fn permit_key(&self, caller: Option<Caller>, key: &[u8], access: Access) -> Result<(), Error> {
        self.permit_if(caller, access, |granted| granted.contains_key(key))
    }

    fn permit_if(
        &self,
        caller: Option<Caller>,
        access: Access,
        covers: impl Fn(&KeySet) -> bool,
    ) -> Result<(), Error> {
        if !self.enabled {
            return Ok(());
        }
        let caller = caller.ok_or(Error::UserEmpty)?;
        if caller.auth_revision < self.revision && !mutant!(OldRevisionPermitted) {
            sometimes!("users change between a write and its place in the log");
            return Err(Error::AuthOldRevision);
        }
        let grant = self.grants.get(&caller.user).ok_or(Error::PermissionDenied)?;
        let granted = grant.is_root
            || (!access.reads() || covers(&grant.reads)) && (!access.writes() || covers(&grant.writes));
        if granted { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// Whether `user` has the role root (etcd:A2).
    ///
    /// Errors: UserEmpty without a user, UserNotFound, PermissionDenied.
    pub fn permit_admin(&self, user: Option<UserId>) -> Result<(), Error> {
        if !self.enabled {
            return Ok(());
        }
        let grant = self.grants.get(&user.ok_or(Error::UserEmpty)?).ok_or(Error::UserNotFound)?;
        if grant.is_root { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// Whether the request came with a valid token. Errors: UserEmpty.
    pub fn permit_any(&self, user: Option<UserId>) -> Result<(), Error> {
        mutant!(TokenNotNeeded if self.enabled && user.is_none() => return Ok(()));
        if self.enabled && user.is_none() { Err(Error::UserEmpty) } else { Ok(()) }
    }

    /// Whether `user` may read the user called `name`: its own or, with the role root, any (etcd:A10).
    /// Errors as [`Auth::permit_admin`].
    pub fn permit_user_get(&self, user: Option<UserId>, name: &str) -> Result<(), Error> {
        // As in etcd, a request without a user has the empty name, which no user has.
        let own_name = user.and_then(|id| self.user_by_id(id)).map_or("", |user| &user.name);
        if own_name == name { Ok(()) } else { self.permit_admin(user) }
    }

    /// Whether `user` may read the role called `name`: one of its own or, with the role root, any
    /// (etcd:A10). Errors as [`Auth::permit_admin`].
    pub fn permit_role_get(&self, user: Option<UserId>, name: &str) -> Result<(), Error> {
        let has_role = user.and_then(|id| self.user_by_id(id)).is_some_and(|user| has_role(user, name));
        if has_role { Ok(()) } else { self.permit_admin(user) }
    }

    /// Whether a token of user `id`, issued at auth revision `since`, is valid. Disabling
    /// authentication, a new password and the user's deletion void it.
    pub fn is_valid_token(&self, id: UserId, since: u64) -> bool {
        let user = self.user_by_id(id);
        mutant!(VoidedTokensCount => return self.enabled && user.is_some());
        mutant!(TokenOutlivesUser =>
            return self.enabled
                && since >= self.enabled_revision
                && user.is_none_or(|user| since >= user.password_revision));
        self.enabled
            && (since >= self.enabled_revision || mutant!(TokenSurvivesDisable))
            && user.is_some_and(|user| since >= user.password_revision)
    }
}

impl Auth {
    /// Whether requests are authorized.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Starts at 1 and grows by one with each change (etcd:A3).
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Differs between two states if any permission may differ. Enabling authentication leaves the revision as it is.
    pub(crate) fn version(&self) -> (u64, bool) {
        (self.revision, self.enabled)
    }

    /// The auth revision at which authentication was last enabled, 0 before.
    pub fn enabled_revision(&self) -> u64 {
        self.enabled_revision
    }

    /// The user called `name`.
    pub fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// The user `id`.
    pub fn user_by_id(&self, id: UserId) -> Option<&User> {
        self.grants.get(&id).and_then(|grant| self.user(&grant.name))
    }

    /// The role called `name`.
    pub fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(Arc::as_ref)
    }

    /// All users, by name.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.users.values().map(Arc::as_ref)
    }

    /// All roles, by name.
    pub fn roles(&self) -> impl Iterator<Item = &Role> {
        self.roles.values().map(Arc::as_ref)
    }

    /// Enables authentication.
    pub fn enable(&mut self) {
        (self.enabled, self.enabled_revision) = (true, self.revision);
    }

    /// Disables authentication.
    pub fn disable(&mut self) {
        self.enabled = false;
    }

    /// Sets the auth revision, and voids the tokens of all earlier ones.
    pub fn void_tokens(&mut self, revision: u64) {
        (self.revision, self.enabled_revision) = (revision, revision);
    }

    /// Increments the auth revision and returns it.
    pub fn advance_revision(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    /// Adds a user or replaces the one of the same name, which is returned.
    pub fn put_user(&mut self, user: User) -> Option<Arc<User>> {
        let grant = Arc::new(self.grant(&user));
        self.grants.insert(user.id, grant);
        self.users.insert(user.name.clone(), Arc::new(user))
    }

    /// Removes and returns the user called `name`.
    pub fn remove_user(&mut self, name: &str) -> Option<Arc<User>> {
        let user = self.users.remove(name)?;
        self.grants.remove(&user.id);
        Some(user)
    }

    /// Adds a role or replaces the one of the same name, which is returned.
    pub fn put_role(&mut self, role: Role) -> Option<Arc<Role>> {
        let name = role.name.clone();
        let before = self.roles.insert(name.clone(), Arc::new(role));
        mutant!(RevokedPermissionStays if mutants::has_less(self.role(&name), before.as_deref()) =>
            return before);
        self.update_grants(&name);
        before
    }

    /// Removes and returns the role called `name`. The caller removes the name from its users.
    pub fn remove_role(&mut self, name: &str) -> Option<Arc<Role>> {
        let role = self.roles.remove(name)?;
        self.update_grants(name);
        Some(role)
    }

    /// Updates the grants of all users that have `role`.
    fn update_grants(&mut self, role: &str) {
        let users: Vec<Arc<User>> =
            self.users.values().filter(|user| has_role(user, role)).cloned().collect();
        for user in users {
            let grant = Arc::new(self.grant(&user));
            self.grants.insert(user.id, grant);
        }
    }

    fn grant(&self, user: &User) -> Grant {
        let keys = |allows: fn(Access) -> bool| {
            let considered = user.roles.len();
            mutant!(OnlyFirstRoleCounts if considered > 1 => let considered = 1);
            let roles = user.roles.iter().take(considered).filter_map(|name| self.roles.get(name));
            let permissions = roles.flat_map(|role| &role.permissions);
            permissions.filter(|one| allows(one.access)).map(|one| &one.range).collect()
        };
        Grant {
            name: user.name.clone(),
            is_root: has_role(user, ROOT),
            reads: keys(Access::reads),
            writes: keys(Access::writes),
        }
    }
}

/// Whether `user` has the role called `role`.
pub fn has_role(user: &User, role: &str) -> bool {
    user.roles.iter().any(|name| name == role)
}

/// Checkpoints.
impl Auth {
    /// All users and roles as they are stored.
    pub fn record(&self) -> AuthRecord {
        AuthRecord {
            enabled: self.enabled,
            enabled_revision: self.enabled_revision,
            revision: self.revision,
            users: self.users().cloned().collect(),
            roles: self.roles().cloned().collect(),
        }
    }

    /// Restores users and roles. Errors: the name of a repeated or invalid user or role.
    pub fn restore(record: AuthRecord) -> Result<Auth, String> {
        let AuthRecord { enabled, enabled_revision, revision, users, roles } = record;
        let mut auth = Auth { enabled, enabled_revision, revision, ..Auth::default() };
        if revision == 0 || enabled_revision > revision {
            return Err(format!("auth revision {revision}"));
        }
        for role in roles {
            let name = role.name.clone();
            if name.is_empty() || auth.roles.insert(name.clone(), Arc::new(role)).is_some() {
                return Err(name);
            }
        }
        for user in users {
            let name = user.name.clone();
            let is_valid = !name.is_empty() && (2..=revision).contains(&user.id);
            if !is_valid || auth.grants.contains_key(&user.id) || auth.put_user(user).is_some() {
                return Err(name);
            }
        }
        mutant!(GrantsNotRestored => mutants::clear_grants(&mut auth));
        Ok(auth)
    }
}

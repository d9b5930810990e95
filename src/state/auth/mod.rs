//! The replicated users and roles, and the permission checks (etcd:A1–A18). Passwords arrive here as
//! hashes, and tokens as the user that they name.

mod account;
mod changes;
mod coverage;
mod grants;
#[cfg(any(test, mutants))]
mod invariants;
mod limits;
#[cfg(mutants)]
#[path = "../../mutants/auth.rs"]
mod mutants;
mod needs;
mod permissions;
mod sweep;
mod tally;
#[cfg(test)]
mod tests;

pub use account::Account;
pub(crate) use needs::Needs;
pub use permissions::Permissions;

use std::sync::Arc;

use account::Name;
use grants::Grants;
use im::{OrdMap, OrdSet};
use tally::Tally;

use crate::types::limits::ESSENTIAL_AUTH_BYTES;
use crate::types::{AuthCommand, AuthRecord, Digest, Error, Role, Standing, UserId};

/// The most copies of their names and keys that exist while users and roles are saved, and the memory of an entry then.
const SAVE_COPIES: u64 = 3;
const SAVED_ENTRY_BYTES: u64 = 160;

/// Name of the user that must exist to enable authentication, and of the role that allows everything
/// (etcd:A1, etcd:A2).
pub const ROOT: &str = "root";

/// See [`Auth::version`].
pub(crate) type AuthVersion = (u64, bool, Digest);

/// All users and roles. A clone copies a few pointers.
#[derive(Clone, Debug)]
pub struct Auth {
    enabled: bool,
    /// The auth revision at which authentication was last enabled, 0 before. Invariant:
    /// `enabled_revision <= revision`.
    enabled_revision: u64,
    /// Starts at 1 and grows by one with each change.
    revision: u64,
    users: OrdMap<Name, Arc<Account>>,
    /// The same users.
    by_id: OrdMap<UserId, Arc<Account>>,
    roles: OrdMap<Name, Permissions>,
    /// Each role of each user.
    holders: OrdSet<(Name, UserId)>,
    grants: Grants,
    /// The users that have limits, and the sum of the hashes of those.
    limited: OrdSet<Name>,
    limits_hash: Digest,
    tally: Tally,
    /// See [`Auth::hash_as_wholes`].
    whole_hash: Option<Digest>,
}

impl Default for Auth {
    fn default() -> Self {
        Auth {
            enabled: false,
            enabled_revision: 0,
            revision: 1,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            by_id: OrdMap::new(),
            holders: OrdSet::new(),
            grants: Grants::default(),
            limited: OrdSet::new(),
            limits_hash: 0,
            tally: Tally::default(),
            whole_hash: Some(0),
        }
    }
}

/// Permission checks. While authentication is disabled, everything is allowed.
impl Auth {
    /// Whether `user` has the role root (etcd:A2).
    ///
    /// Errors: UserEmpty without a user, UserNotFound, PermissionDenied.
    pub fn permit_admin(&self, user: Option<UserId>) -> Result<(), Error> {
        if !self.enabled {
            return Ok(());
        }
        let user = self.user_by_id(user.ok_or(Error::UserEmpty)?).ok_or(Error::UserNotFound)?;
        let is_admin = user.has_role(ROOT) && user.limits().standing == Standing::Full;
        if is_admin { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// Whether the request came with a valid token. Errors: UserEmpty; PermissionDenied for a suspended user.
    pub fn permit_any(&self, user: Option<UserId>) -> Result<(), Error> {
        match user {
            None if self.enabled => Err(Error::UserEmpty),
            _ if self.standing(user) == Standing::Suspended => Err(Error::PermissionDenied),
            _ => Ok(()),
        }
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
        let has_role = user.and_then(|id| self.user_by_id(id)).is_some_and(|user| user.has_role(name));
        if has_role { Ok(()) } else { self.permit_admin(user) }
    }

    /// Whether a token of user `id`, issued at auth revision `since`, is valid. Disabling
    /// authentication, a new password and the user's deletion void it.
    pub fn is_valid_token(&self, id: UserId, since: u64) -> bool {
        let user = self.user_by_id(id);
        mutant!(VoidedTokensCount => return self.enabled && user.is_some());
        self.enabled
            && (since >= self.enabled_revision)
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

    /// Differs between two states if any permission may differ. Enabling authentication leaves the revision as it is, and
    /// so does a change of limits.
    pub(crate) fn version(&self) -> AuthVersion {
        (self.revision, self.enabled, self.limits_hash)
    }

    /// The auth revision at which authentication was last enabled, 0 before.
    pub fn enabled_revision(&self) -> u64 {
        self.enabled_revision
    }

    /// The user called `name`.
    pub fn user(&self, name: &str) -> Option<&Account> {
        self.users.get(name).map(Arc::as_ref)
    }

    /// The user `id`.
    pub fn user_by_id(&self, id: UserId) -> Option<&Account> {
        self.by_id.get(&id).map(Arc::as_ref)
    }

    /// The permissions of the role called `name`.
    pub fn role(&self, name: &str) -> Option<&Permissions> {
        self.roles.get(name)
    }

    /// All users, by name.
    pub fn users(&self) -> impl ExactSizeIterator<Item = &Account> {
        self.users.values().map(Arc::as_ref)
    }

    /// All roles, by name.
    pub fn roles(&self) -> impl ExactSizeIterator<Item = (&str, &Permissions)> {
        self.roles.iter().map(|(name, permissions)| (name.as_ref(), permissions))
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
}

/// Sizes.
impl Auth {
    /// The memory of all users and roles. The quota counts it.
    pub fn bytes(&self) -> u64 {
        self.tally.bytes
    }

    /// Number of users, roles, permissions and roles of users.
    pub(crate) fn entries(&self) -> u64 {
        self.tally.entries
    }

    /// The further memory that a checkpoint or a snapshot needs for a moment.
    pub(crate) fn save_bytes(&self) -> u64 {
        SAVE_COPIES * self.tally.text_bytes + SAVED_ENTRY_BYTES * self.tally.entries
    }

    /// Whether `command` needs space in any state.
    pub(crate) fn may_grow(command: &AuthCommand) -> bool {
        tally::added_bytes(command) > 0
    }

    /// The space that `command` may need. 0 if even a full store accepts it.
    pub(crate) fn space_bytes(&self, command: &AuthCommand) -> u64 {
        let added = tally::added_bytes(command);
        if self.bytes() + added > ESSENTIAL_AUTH_BYTES { added } else { 0 }
    }
}

/// The part of the state's digest.
impl Auth {
    /// The sum of the hashes of all users and roles.
    pub(crate) fn hash(&self) -> Digest {
        self.whole_hash.unwrap_or(self.tally.hash)
    }

    /// Chooses whether a role and its permissions, or a user and its roles, have one hash. Each change then hashes the
    /// whole again. Otherwise each entry has its own.
    pub(crate) fn hash_as_wholes(&mut self, as_wholes: bool) {
        self.whole_hash = as_wholes.then(|| self.whole_hash.unwrap_or_else(|| self.hash_wholes()));
    }

    /// Computes [`Auth::hash`] from scratch.
    pub(crate) fn recompute_hash(&self) -> Digest {
        if self.whole_hash.is_some() {
            return self.hash_wholes();
        }
        let roles = self.roles().map(|(name, permissions)| Tally::of_role(name, permissions));
        let held = self.users().flat_map(|user| user.roles().map(|role| Tally::of_membership(user.id, role)));
        self.users().map(Tally::of_user).chain(roles).chain(held).sum::<Tally>().hash
    }

    /// The same as if users and roles were hashed as wholes.
    pub(crate) fn hash_wholes(&self) -> Digest {
        let roles = self.roles().map(|(name, permissions)| tally::whole_role(name, permissions));
        self.users().map(tally::whole_user).chain(roles).fold(0, Digest::wrapping_add)
    }
}

/// Checkpoints.
impl Auth {
    /// All users and roles as they are stored.
    pub fn record(&self) -> AuthRecord {
        let role =
            |(name, all): (&str, &Permissions)| Role { name: name.to_owned(), permissions: all.list() };
        AuthRecord {
            enabled: self.enabled,
            enabled_revision: self.enabled_revision,
            revision: self.revision,
            users: self.users().map(Account::record).collect(),
            roles: self.roles().map(role).collect(),
        }
    }

    /// Restores users and roles, hashed as wholes. Errors: the name of a repeated or invalid user or role.
    pub fn restore(record: AuthRecord) -> Result<Auth, String> {
        let AuthRecord { enabled, enabled_revision, revision, users, roles } = record;
        let mut auth = Auth { enabled, enabled_revision, revision, whole_hash: None, ..Auth::default() };
        if revision == 0 || enabled_revision > revision {
            return Err(format!("auth revision {revision}"));
        }
        for Role { name, permissions: listed } in roles {
            let mut permissions = Permissions::default();
            let is_unique = listed.iter().all(|it| permissions.set(&it.range, Some(it.access)).is_none());
            if name.is_empty() || !is_unique || auth.role(&name).is_some() {
                return Err(name);
            }
            auth.add_role(&name, permissions);
        }
        for user in users {
            let is_valid = !user.name.is_empty() && (2..=revision).contains(&user.id);
            if !is_valid || auth.user_by_id(user.id).is_some() || auth.user(&user.name).is_some() {
                return Err(user.name);
            }
            auth.add_user(user);
        }
        auth.hash_as_wholes(true);
        mutant!(GrantsNotRestored => mutants::clear_grants(&mut auth));
        Ok(auth)
    }
}

//! The size and the hashes of users and roles.
//!
//! Members of different builds compare digests, so the order of fields must never change.

use std::iter::Sum;
use std::ops::{AddAssign, SubAssign};

use super::account::Account;
use super::permissions::Permissions;
use crate::types::{Access, AuthCommand, Digest, Hasher, KeyRange, Subject, UserId};

/// The memory of each kind of entry besides its names and keys. The first entry of a tree allocates a whole node.
const USER_BYTES: u64 = 576;
const ROLE_BYTES: u64 = 1536;
const MEMBERSHIP_BYTES: u64 = 96;
const PERMISSION_BYTES: u64 = 928;
/// The length of a bcrypt hash, which [`USER_BYTES`] includes.
const HASH_BYTES: usize = 60;

/// Sums over entries: users, roles, permissions, and the pairs of a user and its role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub entries: u64,
    /// Their names and keys.
    pub text_bytes: u64,
    /// Their memory.
    pub bytes: u64,
    pub hash: Digest,
}

impl Tally {
    fn of_entry(text_bytes: usize, bytes: u64, hasher: Hasher) -> Tally {
        Tally { entries: 1, text_bytes: text_bytes as u64, bytes, hash: hasher.finish() }
    }

    /// Without its roles.
    pub fn of_user(user: &Account) -> Tally {
        let bytes = user_bytes(&user.name, &user.password_hash);
        Tally::of_entry(user.name.len() + user.password_hash.len(), bytes, user_hasher(user))
    }

    pub fn of_membership(user: UserId, role: &str) -> Tally {
        let mut hasher = Hasher::new(Subject::Membership);
        hasher.word(user);
        hasher.bytes(role.as_bytes());
        Tally::of_entry(role.len(), MEMBERSHIP_BYTES, hasher)
    }

    /// With its permissions.
    pub fn of_role(name: &str, permissions: &Permissions) -> Tally {
        let mut tally = Tally::of_entry(name.len(), role_bytes(name), role_hasher(name));
        let role = tally.hash;
        tally += permissions.ordered().map(|(range, access)| permission(role, range, access)).sum();
        tally
    }

    pub fn of_permission(role: &str, range: &KeyRange, access: Access) -> Tally {
        permission(role_hasher(role).finish(), range, access)
    }
}

fn permission(role: Digest, range: &KeyRange, access: Access) -> Tally {
    let mut hasher = Hasher::new(Subject::Permission);
    hasher.digest(role);
    hash_permission(&mut hasher, range, access);
    Tally::of_entry(range.key.len() + range.range_end.len(), permission_bytes(range), hasher)
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Tally) {
        self.entries += other.entries;
        self.text_bytes += other.text_bytes;
        self.bytes += other.bytes;
        self.hash = self.hash.wrapping_add(other.hash);
    }
}

impl SubAssign for Tally {
    fn sub_assign(&mut self, other: Tally) {
        self.entries -= other.entries;
        self.text_bytes -= other.text_bytes;
        self.bytes -= other.bytes;
        self.hash = self.hash.wrapping_sub(other.hash);
    }
}

impl Sum for Tally {
    fn sum<I: Iterator<Item = Tally>>(tallies: I) -> Tally {
        let mut sum = Tally::default();
        tallies.for_each(|tally| sum += tally);
        sum
    }
}

/// The most that `command` adds to [`Tally::bytes`].
pub(super) fn added_bytes(command: &AuthCommand) -> u64 {
    match command {
        AuthCommand::UserAdd { name, password_hash, .. } => user_bytes(name, password_hash),
        AuthCommand::UserChangePassword { password_hash, .. } => excess_bytes(password_hash),
        AuthCommand::UserGrantRole { .. } => MEMBERSHIP_BYTES,
        AuthCommand::RoleAdd { name } => role_bytes(name),
        AuthCommand::RoleGrantPermission { permission, .. } => permission_bytes(&permission.range),
        AuthCommand::Enable
        | AuthCommand::Disable
        | AuthCommand::Authenticate { .. }
        | AuthCommand::UserDelete { .. }
        | AuthCommand::UserRevokeRole { .. }
        | AuthCommand::RoleDelete { .. }
        | AuthCommand::RoleRevokePermission { .. } => 0,
    }
}

fn user_bytes(name: &str, password_hash: &[u8]) -> u64 {
    USER_BYTES + name.len() as u64 + excess_bytes(password_hash)
}

fn excess_bytes(password_hash: &[u8]) -> u64 {
    password_hash.len().saturating_sub(HASH_BYTES) as u64
}

fn role_bytes(name: &str) -> u64 {
    ROLE_BYTES + name.len() as u64
}

/// The end of a single key is a copy of it, once for reads and once for writes.
fn permission_bytes(range: &KeyRange) -> u64 {
    let end = if range.is_single() { 2 * range.key.len() } else { range.range_end.len() };
    PERMISSION_BYTES + (range.key.len() + end) as u64
}

/// One hash over a user and all its roles.
pub(super) fn whole_user(user: &Account) -> Digest {
    let mut hasher = user_hasher(user);
    hasher.word(user.roles().len() as u64);
    user.roles().for_each(|role| hasher.bytes(role.as_bytes()));
    hasher.finish()
}

/// One hash over a role and all its permissions.
pub(super) fn whole_role(name: &str, permissions: &Permissions) -> Digest {
    let mut hasher = role_hasher(name);
    hasher.word(permissions.len() as u64);
    permissions.ordered().for_each(|(range, access)| hash_permission(&mut hasher, range, access));
    hasher.finish()
}

fn user_hasher(user: &Account) -> Hasher {
    let mut hasher = Hasher::new(Subject::User);
    hasher.word(user.id);
    hasher.bytes(user.name.as_bytes());
    hasher.bytes(&user.password_hash);
    hasher.word(u64::from(user.no_password));
    hasher.word(user.password_revision);
    hasher
}

fn role_hasher(name: &str) -> Hasher {
    let mut hasher = Hasher::new(Subject::Role);
    hasher.bytes(name.as_bytes());
    hasher
}

fn hash_permission(hasher: &mut Hasher, range: &KeyRange, access: Access) {
    hasher.word(u64::from(access.reads()) | u64::from(access.writes()) << 1);
    hasher.bytes(&range.key);
    hasher.bytes(&range.range_end);
}

//! The keys that a request accesses, and whether its caller may.

use std::ops::ControlFlow;

use super::account::Account;
use super::coverage::{Coverage, Position};
use super::sweep::{Lookup, Sweep};
use super::{Auth, ROOT};
use crate::types::{Access, Caller, Error, KeyRange, RangeEnd, Standing};

/// Visiting this many roles is cheaper than a lookup among all permissions.
const FEW_ROLES: usize = 8;

/// The keys that a request reads and writes. They are checked together, so that each role is looked at once.
#[derive(Default)]
pub(crate) struct Needs<'a>(Vec<(&'a [u8], RangeEnd<'a>, Access)>);

impl<'a> Needs<'a> {
    pub fn add_key(&mut self, key: &'a [u8], access: Access) {
        self.0.push((key, RangeEnd::Before(key), access));
    }

    /// An empty range needs its first key.
    pub fn add_range(&mut self, range: &'a KeyRange, access: Access) {
        self.0.push((&range.key, end_of(range), access));
    }
}

fn end_of(range: &KeyRange) -> RangeEnd<'_> {
    match range.is_from_key() {
        true => RangeEnd::Open,
        false => RangeEnd::Before(&range.range_end),
    }
}

/// While authentication is disabled, everything is allowed.
impl Auth {
    /// Whether `caller` has `access` to all keys of `range` (etcd:A6).
    ///
    /// Errors: UserEmpty without a caller (etcd:A4), AuthOldRevision (etcd:A3), PermissionDenied.
    pub fn permit(&self, caller: Option<Caller>, range: &KeyRange, access: Access) -> Result<(), Error> {
        self.permit_sorted(caller, &[(&range.key, end_of(range), access)])
    }

    /// The same for several ranges. A request without any needs no caller.
    pub(crate) fn permit_all(
        &self,
        caller: Option<Caller>,
        Needs(mut needs): Needs<'_>,
    ) -> Result<(), Error> {
        needs.sort_unstable_by_key(|(key, ..)| *key);
        if needs.is_empty() { Ok(()) } else { self.permit_sorted(caller, &needs) }
    }

    fn permit_sorted(
        &self,
        caller: Option<Caller>,
        needs: &[(&[u8], RangeEnd<'_>, Access)],
    ) -> Result<(), Error> {
        let Some(user) = self.restricted_user(caller)? else { return Ok(()) };
        let (mut reads, mut writes) = (self.sweep(user, Access::Read), self.sweep(user, Access::Write));
        let is_permitted = needs.iter().all(|(key, end, access)| {
            (!access.reads() || reads.covers(key, *end)) && (!access.writes() || writes.covers(key, *end))
        });
        if is_permitted { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// The user of `caller`, unless it may access all keys. Errors as [`Auth::permit`].
    pub(crate) fn restricted_user(&self, caller: Option<Caller>) -> Result<Option<&Account>, Error> {
        if !self.enabled {
            return Ok(None);
        }
        let caller = caller.ok_or(Error::UserEmpty)?;
        if caller.auth_revision < self.revision {
            sometimes!("users change between a write and its place in the log");
            return Err(Error::AuthOldRevision);
        }
        let user = self.user_by_id(caller.user).filter(|user| user.limits().standing != Standing::Suspended);
        let user = user.ok_or(Error::PermissionDenied)?;
        Ok(Some(user).filter(|user| !user.has_role(ROOT)))
    }

    /// For keys in ascending order: an end up to which `user` may read, or write, from that key on. `None` if it may not.
    pub(crate) fn reach<'a>(
        &'a self,
        user: &'a Account,
        access: Access,
    ) -> impl FnMut(&[u8]) -> Option<RangeEnd<'a>> {
        let mut sweep = self.sweep(user, access);
        move |key| sweep.reach(key)
    }

    fn sweep<'a>(
        &'a self,
        user: &'a Account,
        access: Access,
    ) -> Sweep<'a, impl Iterator<Item = &'a Coverage>, impl FnMut(&[u8]) -> Lookup<'a>> {
        assert_ne!(access, Access::ReadWrite, "reads and writes are checked apart");
        let considered = user.roles.len();
        // An iterator over a tree allocates, and most requests need only one of the two sweeps.
        let names = std::iter::once(user).flat_map(Account::roles).take(considered);
        let roles = names.filter_map(|name| self.roles.get(name));
        // The lookups of one sweep may waste as many steps as visiting the user's roles would take.
        let mut misses_left = if user.roles.len() > knob!(FEW_ROLES, 1) { user.roles.len() } else { 0 };
        Sweep::new(roles.map(move |role| role.coverage(access)), move |key: &[u8]| {
            self.look_up(user, access, key, &mut misses_left)
        })
    }

    /// Searches the roles that permit `key` for one of `user`. That spares a user with many roles a visit to each.
    fn look_up(&self, user: &Account, access: Access, key: &[u8], misses_left: &mut usize) -> Lookup<'_> {
        if *misses_left == 0 {
            return Lookup::Unknown;
        }
        let found = self.grants.visit(key, access, |role| {
            if user.has_role(role)
                && let Position::Inside(end) = self.roles[role].coverage(access).locate(key)
            {
                return ControlFlow::Break(Lookup::Permitted(end));
            }
            *misses_left -= 1;
            if *misses_left == 0 { ControlFlow::Break(Lookup::Unknown) } else { ControlFlow::Continue(()) }
        });
        found.break_value().unwrap_or(Lookup::Denied)
    }
}

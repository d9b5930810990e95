//! The limits of users, and what they and the roles of operators mean for permissions.

use std::sync::Arc;

use super::{Account, Auth};
use crate::types::{Caller, Digest, Duty, Error, Hasher, Standing, Subject, UserId, UserLimits};

/// 0 for a user without limits.
pub(super) fn hash(user: &Account) -> Digest {
    let Some(UserLimits { requests, bytes, leases, watchers, standing }) = user.limits.as_deref() else {
        return 0;
    };
    let standing = match standing {
        Standing::Full => 0,
        Standing::ReadOnly => 1,
        Standing::Suspended => 2,
    };
    let mut hasher = Hasher::new(Subject::UserLimits);
    hasher.bytes(user.name.as_bytes());
    [*requests, *bytes, *leases, *watchers, standing].into_iter().for_each(|word| hasher.word(word));
    hasher.finish()
}

impl Auth {
    /// Leaves the auth revision as it is, because a new one would fail the writes that others have under way.
    pub(crate) fn set_limits(&mut self, id: UserId, limits: UserLimits) {
        let user = self.take_user(id);
        self.insert_user(Account { limits: (limits != UserLimits::NONE).then(|| Arc::new(limits)), ..user });
    }

    pub(crate) fn limits_hash(&self) -> Digest {
        self.limits_hash
    }

    /// The users that have limits, by name.
    pub(crate) fn limited_users(&self) -> impl Iterator<Item = &Account> {
        self.limited.iter().map(|name| &*self.users[name])
    }

    /// The user `id`, if limits apply to it.
    pub(crate) fn limited(&self, id: UserId) -> Option<&Account> {
        let applies = self.enabled && !self.limited.is_empty();
        applies.then(|| self.user_by_id(id)).flatten().filter(|user| user.limits.is_some())
    }

    /// The same for the user of `caller`.
    pub(crate) fn limited_user(&self, caller: Option<Caller>) -> Option<&Account> {
        self.limited(caller?.user)
    }

    pub(crate) fn standing(&self, user: Option<UserId>) -> Standing {
        user.and_then(|id| self.limited(id)).map_or(Standing::Full, |user| user.limits().standing)
    }

    /// Whether `user` has the role root or that of `duty`. Errors as [`Auth::permit_admin`].
    pub fn permit_duty(&self, user: Option<UserId>, duty: Duty) -> Result<(), Error> {
        let has_role = user.and_then(|id| self.user_by_id(id)).is_some_and(|user| user.has_role(duty.role()));
        if has_role && self.standing(user) == Standing::Full { Ok(()) } else { self.permit_admin(user) }
    }
}

//! Checks the indexes and sums of users and roles against a recount.

use std::ops::ControlFlow;

use super::tally::Tally;
use super::{Auth, limits};
use crate::types::{Access, Digest};

impl Auth {
    pub(crate) fn check_invariants(&self) {
        assert!(self.enabled_revision <= self.revision);
        assert_eq!(self.by_id.len(), self.users.len());
        assert!(self.users().all(|user| self.by_id[&user.id].name == user.name), "both maps have each user");

        let limited = self.users().filter(|user| user.limits.is_some()).map(|user| &user.name);
        assert!(self.limited.iter().eq(limited), "the users with limits are listed");
        assert_eq!(self.limits_hash, self.users().map(limits::hash).fold(0, Digest::wrapping_add));

        let held = || self.users().flat_map(|user| user.roles.iter().map(|role| (role.clone(), user.id)));
        assert_eq!(self.holders, held().collect());
        let roles = self.roles().map(|(name, permissions)| Tally::of_role(name, permissions));
        let memberships = held().map(|(role, user)| Tally::of_membership(user, &role));
        assert_eq!(self.tally, self.users().map(Tally::of_user).chain(roles).chain(memberships).sum());
        self.check_grants();
    }

    /// The index of permissions has the right roles for the first key of each.
    fn check_grants(&self) {
        let all = || self.roles().flat_map(|(name, it)| it.ordered().map(move |granted| (name, granted)));
        for (_, (first, _)) in all() {
            for wanted in [Access::Read, Access::Write] {
                let allows = |access: Access| if wanted.reads() { access.reads() } else { access.writes() };
                let granting =
                    all().filter(|(_, (range, access))| allows(*access) && range.contains(&first.key));
                let mut found = Vec::new();
                let _ = self.grants.visit::<()>(&first.key, wanted, |role| {
                    found.push(role.to_string());
                    ControlFlow::Continue(())
                });
                found.sort();
                assert!(granting.map(|(name, _)| name).eq(&found), "{wanted:?} of {first:?} by {found:?}");
            }
        }
    }
}

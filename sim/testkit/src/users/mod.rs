//! A deliberately simple model of users, roles and permissions (etcd:A1–A3, etcd:A6, etcd:A11).

mod cover;
mod needs;
mod queries;
mod restore;

use std::collections::{BTreeMap, BTreeSet};

use cover::covered;
pub use needs::{LeaseKeys, Need, Rpc, queue};
pub use queries::{AUTH_FAILED, AuthContent};

/// A range of keys on the wire: key and range_end.
pub type Range = (Vec<u8>, Vec<u8>);

/// A change of users or roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// AuthEnable.
    Enable,
    /// AuthDisable.
    Disable,
    /// UserAdd: user, password. A user without a password cannot log in.
    UserAdd(String, Option<String>),
    /// UserDelete.
    UserDelete(String),
    /// UserChangePassword: user, password.
    UserChangePassword(String, String),
    /// UserGrantRole: user, role.
    UserGrantRole(String, String),
    /// UserRevokeRole: user, role.
    UserRevokeRole(String, String),
    /// RoleAdd.
    RoleAdd(String),
    /// RoleDelete.
    RoleDelete(String),
    /// RoleGrantPermission: role, permission.
    Grant(String, Permission),
    /// RoleRevokePermission: role, range.
    Revoke(String, Range),
}

/// The permission of a role for a range of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    /// Read the records.
    pub read: bool,
    /// Write them.
    pub write: bool,
    /// The keys.
    pub range: Range,
}

/// All users and roles.
#[derive(Clone, Debug, Default)]
pub struct Users {
    enabled: bool,
    /// Number of changes that raise the auth revision (etcd:A3).
    changes: u64,
    users: BTreeMap<String, User>,
    roles: BTreeMap<String, Vec<Permission>>,
}

#[derive(Clone, Debug, Default)]
struct User {
    password: Option<String>,
    roles: BTreeSet<String>,
}

const ROOT: &str = "root";
/// The user lacks a permission.
pub const DENIED: &str = "etcdserver: permission denied";
/// The request has no user.
pub const USER_EMPTY: &str = "etcdserver: user name is empty";
/// The token is void or unknown.
pub const INVALID_TOKEN: &str = "etcdserver: invalid auth token";
/// Users or roles have changed since the token was checked.
pub const OLD_REVISION: &str = "etcdserver: revision of auth store is old";
/// The user does not exist.
pub const NO_USER: &str = "etcdserver: user name not found";
const NO_ROLE: &str = "etcdserver: role name not found";
const PROTECTED: &str = "etcdserver: invalid auth management";

impl Users {
    /// Whether auth is enabled.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// The auth revision (etcd:A3).
    pub fn revision(&self) -> u64 {
        1 + self.changes
    }

    /// Carries out a change that `user` requested. Errors are etcd's texts, and change nothing.
    pub fn apply(&mut self, user: Option<&str>, change: &Change) -> Result<(), &'static str> {
        self.check(user, &[Need::Root])?;
        let before = self.clone();
        self.carry_out(change)?;
        let is_repeated = match change {
            Change::Enable => true,
            Change::Disable => !before.enabled,
            Change::UserGrantRole(user, role) => before.has_role(user, role),
            _ => false,
        };
        self.changes += u64::from(!is_repeated);
        Ok(())
    }

    /// Whether `user` fulfils all `needs`. Errors: UserEmpty, UserNotFound, PermissionDenied, as texts.
    pub fn check(&self, user: Option<&str>, needs: &[Need]) -> Result<(), &'static str> {
        if !self.enabled || needs.is_empty() {
            return Ok(());
        }
        // As in etcd, a request without a user has the empty name, which no user has.
        if user.is_none() && needs == [Need::SameUser(String::new())] {
            return Ok(());
        }
        let name = user.ok_or(USER_EMPTY)?;
        if self.has_role(name, ROOT) {
            return Ok(());
        }
        for need in needs {
            let (is_met, error) = match need {
                Need::Token => (true, DENIED),
                Need::User => (self.users.contains_key(name), DENIED),
                Need::Root => (false, if self.users.contains_key(name) { DENIED } else { NO_USER }),
                Need::SameUser(other) => (name == other, DENIED),
                Need::OwnRole(role) => (self.has_role(name, role), DENIED),
                Need::Read(range) => (self.has_access(name, range, |permission| permission.read), DENIED),
                Need::Write(range) => (self.has_access(name, range, |permission| permission.write), DENIED),
            };
            if !is_met {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Whether `user` has `role`.
    pub fn has_role(&self, user: &str, role: &str) -> bool {
        self.users.get(user).is_some_and(|user| user.roles.contains(role))
    }

    fn has_access(&self, user: &str, (key, end): &Range, grants: fn(&Permission) -> bool) -> bool {
        let Some(user) = self.users.get(user) else { return false };
        let permissions = user.roles.iter().filter_map(|role| self.roles.get(role)).flatten();
        let granted: Vec<&Range> = permissions.filter(|one| grants(one)).map(|one| &one.range).collect();
        covered(&granted, key, end)
    }

    fn carry_out(&mut self, change: &Change) -> Result<(), &'static str> {
        match change {
            Change::Enable => self.enable(),
            Change::Disable => {
                self.enabled = false;
                Ok(())
            }
            Change::UserAdd(name, _) if self.users.contains_key(name) => {
                Err("etcdserver: user name already exists")
            }
            Change::UserAdd(name, password) => {
                let user = User { password: password.clone(), roles: BTreeSet::new() };
                self.users.insert(name.clone(), user);
                Ok(())
            }
            Change::UserDelete(name) if self.enabled && name == ROOT => Err(PROTECTED),
            Change::UserDelete(name) => self.users.remove(name).map(drop).ok_or(NO_USER),
            Change::UserChangePassword(name, password) => {
                let user = self.users.get_mut(name).ok_or(NO_USER)?;
                if user.password.is_some() {
                    user.password = Some(password.clone());
                }
                Ok(())
            }
            Change::UserGrantRole(user, role) => self.user_grant_role(user, role),
            Change::UserRevokeRole(user, role) => self.user_revoke_role(user, role),
            Change::RoleAdd(name) if self.roles.contains_key(name) => {
                Err("etcdserver: role name already exists")
            }
            Change::RoleAdd(name) => {
                self.roles.insert(name.clone(), Vec::new());
                Ok(())
            }
            Change::RoleDelete(name) => self.role_delete(name),
            Change::Grant(role, permission) => self.role_grant_permission(role, permission),
            Change::Revoke(role, range) => self.role_revoke_permission(role, range),
        }
    }

    fn enable(&mut self) -> Result<(), &'static str> {
        if self.enabled {
            return Ok(());
        }
        let root = self.users.get(ROOT).ok_or("etcdserver: root user does not exist")?;
        if !root.roles.contains(ROOT) {
            return Err("etcdserver: root user does not have root role");
        }
        self.enabled = true;
        Ok(())
    }

    fn user_grant_role(&mut self, user: &str, role: &str) -> Result<(), &'static str> {
        let user = self.users.get_mut(user).ok_or(NO_USER)?;
        if role != ROOT && !self.roles.contains_key(role) {
            return Err(NO_ROLE);
        }
        user.roles.insert(role.to_string());
        Ok(())
    }

    fn user_revoke_role(&mut self, user: &str, role: &str) -> Result<(), &'static str> {
        if self.enabled && user == ROOT && role == ROOT {
            return Err(PROTECTED);
        }
        let user = self.users.get_mut(user).ok_or(NO_USER)?;
        if user.roles.remove(role) { Ok(()) } else { Err("etcdserver: role is not granted to the user") }
    }

    fn role_delete(&mut self, name: &str) -> Result<(), &'static str> {
        if self.enabled && name == ROOT {
            return Err(PROTECTED);
        }
        self.roles.remove(name).ok_or(NO_ROLE)?;
        self.users.values_mut().for_each(|user| user.roles.retain(|role| role != name));
        Ok(())
    }

    fn role_grant_permission(&mut self, role: &str, permission: &Permission) -> Result<(), &'static str> {
        let permissions = self.roles.get_mut(role).ok_or(NO_ROLE)?;
        permissions.retain(|one| one.range != permission.range);
        permissions.push(permission.clone());
        Ok(())
    }

    fn role_revoke_permission(&mut self, role: &str, range: &Range) -> Result<(), &'static str> {
        let permissions = self.roles.get_mut(role).ok_or(NO_ROLE)?;
        let before = permissions.len();
        permissions.retain(|one| one.range != *range);
        if permissions.len() < before {
            Ok(())
        } else {
            Err("etcdserver: permission is not granted to the role")
        }
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb as pb;

    use super::*;
    use crate::Request;

    fn range(key: &str, end: &str) -> Range {
        (key.into(), end.into())
    }

    /// Authentication is enabled. `ann` may read `[a, c)`.
    fn users() -> Users {
        let mut users = Users::default();
        assert!(users.apply(None, &Change::Enable).is_err());
        let permission = Permission { read: true, write: false, range: range("a", "c") };
        for change in [
            Change::UserAdd("root".into(), Some("x".into())),
            Change::UserAdd("ann".into(), Some("y".into())),
            Change::UserAdd("bob".into(), None),
            Change::RoleAdd("r".into()),
            Change::Grant("r".into(), permission),
            Change::UserGrantRole("ann".into(), "r".into()),
            Change::UserGrantRole("root".into(), "root".into()),
            Change::Enable,
        ] {
            users.apply(None, &change).expect("no user is needed");
        }
        users
    }

    #[test]
    fn permissions_follow_users_and_roles() {
        let mut users = users();
        let none = LeaseKeys::new();
        let get = Request::Range(pb::RangeRequest { key: "a".into(), ..Default::default() }).needs(&none);
        let put = Request::Put(pb::PutRequest { key: "a".into(), ..Default::default() }).needs(&none);
        assert_eq!((users.check(Some("ann"), &get), users.check(Some("ann"), &put)), (Ok(()), Err(DENIED)));
        assert_eq!((users.check(Some("root"), &put), users.check(None, &get)), (Ok(()), Err(USER_EMPTY)));
        let watch = |end: &str| Rpc::Watch(range("b", end)).needs(&none);
        assert_eq!(users.check(Some("ann"), &watch("")), Ok(()));
        assert_eq!(users.check(Some("ann"), &watch("\0")), Err(DENIED));
        assert_eq!(users.apply(Some("ann"), &Change::Disable), Err(DENIED));
        assert_eq!(users.apply(Some("eve"), &Change::Disable), Err(NO_USER));
        assert_eq!(users.apply(Some("root"), &Change::UserDelete("root".into())), Err(PROTECTED));
        users.apply(Some("root"), &Change::RoleDelete("r".into())).unwrap();
        assert_eq!(users.check(Some("ann"), &get), Err(DENIED));
        users.apply(Some("root"), &Change::Disable).unwrap();
        assert_eq!(users.check(None, &put), Ok(()));
    }

    #[test]
    fn keys_of_leases_count() {
        let users = users();
        let leases = LeaseKeys::from([(7, [b"a".to_vec()].into()), (8, [b"z".to_vec()].into())]);
        let check = |rpc: Rpc| users.check(Some("ann"), &rpc.needs(&leases));
        assert_eq!(check(Rpc::LeaseTimeToLive(7, true)), Ok(()));
        assert_eq!(check(Rpc::LeaseTimeToLive(8, true)), Err(DENIED));
        assert_eq!(check(Rpc::LeaseTimeToLive(8, false)), Ok(()));
        assert_eq!(check(Rpc::LeaseKeepAlive(7)), Err(DENIED));
        assert_eq!(check(Rpc::LeaseKeepAlive(9)), Ok(()));
        assert_eq!(check(Rpc::LeaseLeases), Err(DENIED));
        let revoke = Request::LeaseRevoke(pb::LeaseRevokeRequest { id: 7 });
        assert_eq!(users.check(Some("ann"), &revoke.needs(&leases)), Err(DENIED));
        assert_eq!(users.check(Some("root"), &revoke.needs(&leases)), Ok(()));
    }

    #[test]
    fn repeated_changes_keep_the_auth_revision() {
        let mut users = users();
        let mut revision_after = |change| {
            users.apply(Some("root"), &change).expect("root may do all");
            users.revision()
        };
        assert_eq!(revision_after(Change::Enable), 8);
        assert_eq!(revision_after(Change::UserGrantRole("ann".into(), "r".into())), 8);
        assert_eq!(revision_after(Change::RoleAdd("s".into())), 9);
        assert_eq!(revision_after(Change::Disable), 10);
        assert_eq!(revision_after(Change::Disable), 10);
    }

    #[test]
    fn logins() {
        let users = users();
        assert_eq!(users.log_in("ann", "y"), Ok(()));
        assert_eq!(users.log_in("ann", "x"), Err(AUTH_FAILED));
        assert_eq!(users.log_in("eve", "x"), Err(AUTH_FAILED));
        assert!(users.log_in("bob", "").is_err_and(|error| error.contains("no password user")));
        assert!(Users::default().log_in("ann", "y").is_err_and(|error| error.contains("not enabled")));
    }
}

//! Users and roles against plain lists, and the work that checks and changes take.

use std::cell::Cell;

use proptest::prelude::*;

use super::coverage::Coverage;
use super::sweep::{Lookup, Sweep};
use super::*;
use crate::types::{Access, Caller, KeyRange, KeySet, Permission, RangeEnd, User};

const ANN: UserId = 2;
const ROLES: [&str; 3] = ["a", "b", "c"];

fn user(id: UserId, roles: &[&str]) -> User {
    let (name, roles) = (format!("user {id}"), roles.iter().map(ToString::to_string).collect());
    User { id, name, password_hash: Vec::new(), no_password: true, password_revision: id, roles }
}

fn enabled() -> Auth {
    let roles = ROLES.map(|name| Role { name: name.into(), permissions: Vec::new() }).into();
    let users = vec![user(ANN, &ROLES)];
    Auth::restore(AuthRecord { enabled: true, enabled_revision: 1, revision: 1000, users, roles }).unwrap()
}

/// Whether one of the merged ranges that allow an access contains `wanted` (etcd:A6).
fn model_permits(all: &[Vec<Permission>], wanted: &KeyRange, access: Access) -> bool {
    let kinds: [fn(Access) -> bool; 2] = [Access::reads, Access::writes];
    kinds.into_iter().filter(|kind| kind(access)).all(|kind| {
        let granted: KeySet = all.iter().flatten().filter(|it| kind(it.access)).map(|it| &it.range).collect();
        let mut with_wanted = granted.clone();
        with_wanted.insert(wanted);
        granted.contains_key(&wanted.key) && with_wanted == granted
    })
}

fn some_range() -> impl Strategy<Value = KeyRange> {
    ("[abc][a\0]?", "|\0|[abcd][a\0]?").prop_map(|(key, end)| KeyRange::new(key, end))
}

fn some_access() -> impl Strategy<Value = Access> {
    prop::sample::select(&[Access::Read, Access::Write, Access::ReadWrite][..])
}

proptest! {
    #[test]
    fn roles_agree_with_lists_of_permissions(
        changes in prop::collection::vec((0..3usize, some_range(), prop::option::of(some_access())), 0..40),
        wanted in prop::collection::vec((some_range(), some_access()), 1..4),
        as_wholes: bool,
        further_roles in prop_oneof![Just(0), Just(10)],
    ) {
        let (mut auth, mut model) = (enabled(), [const { Vec::<Permission>::new() }; 3]);
        for name in (0..further_roles).map(|n: u8| n.to_string()) {
            auth.add_role(&name, Permissions::default());
            auth.grant_role(ANN, &name);
        }
        let tally = auth.tally;
        auth.hash_as_wholes(as_wholes);
        let caller = Some(Caller { user: ANN, auth_revision: auth.revision() });
        let revokes: Vec<_> = changes.iter().map(|(role, range, _)| (*role, range.clone(), None)).collect();
        for (role, range, access) in changes.into_iter().chain(revokes) {
            let (before, listed) = (auth.clone(), model[role].clone());
            let at = listed.iter().position(|it| it.range == range);
            prop_assert_eq!(auth.set_permission(ROLES[role], &range, access), at.is_some());
            match (at, access) {
                (Some(at), Some(access)) => model[role][at].access = access,
                (Some(at), None) => drop(model[role].remove(at)),
                (None, access) => model[role].extend(access.map(|access| Permission { access, range })),
            }
            model[role].sort_by(|left, right| left.range.key.cmp(&right.range.key));
            prop_assert_eq!(&auth.role(ROLES[role]).unwrap().list(), &model[role]);
            prop_assert_eq!(before.role(ROLES[role]).unwrap().list(), listed, "a clone does not change");
            let (mut needs, mut all) = (Needs::default(), true);
            for (range, access) in &wanted {
                let expected = model_permits(&model, range, *access);
                prop_assert_eq!(auth.permit(caller, range, *access).is_ok(), expected, "{:?}", range);
                needs.add_range(range, *access);
                all &= expected;
            }
            prop_assert_eq!(auth.permit_all(caller, needs).is_ok(), all);
            prop_assert_eq!(auth.hash(), auth.recompute_hash());
        }
        prop_assert_eq!(auth.tally, tally);
    }
}

#[test]
fn a_role_changes_without_its_users_and_ends_only_for_them() {
    let mut auth = enabled();
    auth.hash_as_wholes(false);
    (3..100).for_each(|id| auth.add_user(user(id, &[ROLES[id as usize % 2]])));
    let before = auth.clone();
    auth.set_permission("a", &KeyRange::single("k"), Some(Access::Read));
    assert!(auth.users.ptr_eq(&before.users));
    auth.remove_role("a");
    for (id, user) in &before.by_id {
        assert_eq!(Arc::ptr_eq(user, &auth.by_id[id]), !user.has_role("a"));
        assert!(!auth.by_id[id].has_role("a"));
    }
    assert_eq!(auth.tally, Auth::restore(auth.record()).unwrap().tally);
    (2..100).for_each(|id| auth.remove_user(id));
    ["b", "c"].into_iter().for_each(|role| auth.remove_role(role));
    assert!(auth.tally == Tally::default() && auth.holders.is_empty());
}

#[test]
fn a_sweep_takes_each_role_once_and_only_if_needed() {
    let key = |n: usize| format!("{n:04}");
    let role = |n| {
        let mut coverage = Coverage::default();
        coverage.add(&KeyRange::new(key(n), key(n + 1)), 1);
        coverage
    };
    let (roles, taken) = ((0..1000).rev().map(role).collect::<Vec<_>>(), Cell::new(0));
    let sweep =
        || Sweep::new(roles.iter().inspect(|_| taken.set(taken.get() + 1)), |_: &[u8]| Lookup::Unknown);
    assert!(sweep().covers(b"0000", RangeEnd::Before(b"1000")));
    assert_eq!(taken.take(), 1000);
    assert!(sweep().covers(b"0999", RangeEnd::Before(b"1000")));
    assert_eq!(taken.take(), 1);
    assert!(!sweep().covers(b"0000", RangeEnd::Open));
}

#[test]
fn a_user_with_many_roles_has_only_their_present_permissions() {
    let mut auth = enabled();
    let prefix = |n: usize| KeyRange::new(format!("{n:02}/"), format!("{n:02}0"));
    for n in 0..40 {
        auth.add_role(&n.to_string(), Permissions::default());
        auth.set_permission(&n.to_string(), &prefix(n), Some(Access::Read));
    }
    (0..40).step_by(2).for_each(|n| auth.grant_role(ANN, &n.to_string()));
    auth.set_permission("4", &prefix(4), None);
    auth.remove_role("6");
    for auth in [Auth::restore(auth.record()).unwrap(), auth] {
        let caller = Some(Caller { user: ANN, auth_revision: auth.revision() });
        let permitted =
            |access| Vec::from_iter((0..10).filter(|n| auth.permit(caller, &prefix(*n), access).is_ok()));
        assert_eq!((permitted(Access::Read), permitted(Access::Write)), (vec![0, 2, 8], vec![]));
    }
}

#[test]
fn a_user_with_many_roles_is_checked_however_many_others_permit_the_key() {
    let mut auth = enabled();
    for n in 0..40 {
        auth.add_role(&format!("{n:02}"), Permissions::default());
        auth.set_permission(&format!("{n:02}"), &KeyRange::new("a", "z"), Some(Access::Write));
    }
    for n in 0..10 {
        auth.add_role(&format!("own {n}"), Permissions::default());
        auth.grant_role(ANN, &format!("own {n}"));
    }
    auth.set_permission("own 9", &KeyRange::single("k"), Some(Access::Write));
    let caller = Some(Caller { user: ANN, auth_revision: auth.revision() });
    let is_permitted = |key| auth.permit(caller, &KeyRange::single(key), Access::Write).is_ok();
    assert_eq!(["j", "k", "z"].map(is_permitted), [false, true, false]);
}

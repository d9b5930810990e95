//! The store alone. `tests/v2/differential` compares far more requests with etcd.

use std::sync::Arc;

use proptest::prelude::*;

use super::event::Code;
use super::history::{FIRST_INDEX, MAX_BYTES};
use super::*;
use crate::types::limits::LEASE_GRACE_MS;

pub(crate) fn put(key: &str, value: &str) -> Write {
    Write {
        method: Method::Put,
        path: Path::clean(key.as_bytes()),
        has_final_slash: false,
        value: value.as_bytes().into(),
        expiry: None,
        is_directory: false,
        is_recursive: false,
        is_refresh: false,
        prev_exist: None,
        prev_value: Vec::new(),
        prev_index: 0,
    }
}

pub(crate) fn delete(key: &str) -> Write {
    Write { method: Method::Delete, is_recursive: true, ..put(key, "") }
}

pub(crate) fn lasting(ttl_ms: u64, write: Write) -> Write {
    Write { expiry: Some(Expiry { wall_ns: 7, timer: Timer::Pending { ttl_ms } }), ..write }
}

pub(crate) fn add_user(name: &str, roles: &[&str]) -> AuthChange {
    let roles = Some(roles.iter().map(|role| (*role).to_owned()).collect());
    let user = User { name: name.to_owned(), password_hash: b"hash".to_vec(), roles };
    AuthChange::PutUser { user, grant: Vec::new(), revoke: Vec::new() }
}

fn write(store: &mut Store, write: &Write) -> Result<Action, Code> {
    store.write(write, 0, &mut Vec::new()).map(|event| event.action).map_err(|error| error.code)
}

fn tick(store: &mut Store, clock: u64) -> Vec<Change> {
    let mut changes = Vec::new();
    store.tick(clock, &mut changes);
    changes
}

fn listed(store: &Store, key: &str, is_recursive: bool) -> Vec<String> {
    let listing =
        Listing::new(Arc::new(store.clone()), Path::clean(key.as_bytes()), is_recursive).expect("it exists");
    let name = |path: Path| String::from_utf8_lossy(path.as_bytes()).into_owned();
    listing.filter_map(|step| if let Step::Enter(path, _) = step { Some(name(path)) } else { None }).collect()
}

#[test]
fn no_path_leads_above_the_root() {
    for (text, clean) in [("", ""), ("//a/./b/", "/a/b"), ("/../../2/users", "/2/users"), ("a/../..", "")] {
        assert_eq!(Path::clean(text.as_bytes()).as_bytes(), clean.as_bytes());
    }
}

#[test]
fn a_listing_skips_hidden_entries_and_a_delete_does_not_touch_similar_names() {
    let mut store = Store::default();
    for key in ["/a/_h/x", "/a/`", "/a/Z", "/a/b/c", "/a.b/x", "/a0/x", "/a-/x"] {
        assert_eq!(write(&mut store, &put(key, "v")), Ok(Action::Set));
    }
    assert_eq!(listed(&store, "/a", true), ["/a", "/a/Z", "/a/`", "/a/b", "/a/b/c"]);
    assert_eq!(listed(&store, "/a", false), ["/a", "/a/Z", "/a/`", "/a/b"]);
    assert_eq!(
        write(&mut store, &Write { is_recursive: false, is_directory: true, ..delete("/a") }),
        Err(Code::DirectoryNotEmpty)
    );
    assert_eq!(write(&mut store, &delete("/a")), Ok(Action::Delete));
    assert_eq!(listed(&store, "/", true), ["", "/a-", "/a-/x", "/a.b", "/a.b/x", "/a0", "/a0/x"]);
}

#[test]
fn a_listing_continues_across_runs_hidden_entries_and_directories() {
    let (mut store, mut expected) = (Store::default(), vec!["/d".to_owned()]);
    for first in ["A", "_", "a"] {
        for number in 0..2 * tree::RUN_NODES + 1 {
            let key = format!("/d/{first}{number:03}");
            let inner = (number == 100).then(|| format!("{key}/inner"));
            write(&mut store, &put(inner.as_ref().unwrap_or(&key), "v")).expect("a write");
            expected.extend([key].into_iter().chain(inner).filter(|_| first != "_"));
        }
    }
    assert_eq!(listed(&store, "/d", true), expected);
    assert_eq!(store.rebuilt().map(|it| it.digest()), Ok(store.digest()));
}

#[test]
fn large_values_make_deletes_and_ticks_slow() {
    for (value_bytes, is_slow) in [(10, false), (100_000, true)] {
        let mut store = Store::default();
        for key in ["/d/a", "/d/b"] {
            write(&mut store, &lasting(1000, put(key, &"v".repeat(value_bytes)))).expect("a write");
        }
        assert_eq!(store.is_slow(&Command::Write(Caller::Guest, delete("/d")), 50), is_slow);
        assert_eq!(store.is_tick_slow(0, 50), is_slow, "timers start");
        tick(&mut store, 0);
        assert_eq!([500, 5000].map(|clock| store.is_tick_slow(clock, 50)), [false, is_slow], "they end");
    }
}

#[test]
fn a_ttl_begins_with_the_next_tick_and_a_refresh_has_no_event() {
    let mut store = Store::default();
    write(&mut store, &lasting(1000, Write { is_directory: true, ..put("/d", "") })).expect("a directory");
    write(&mut store, &lasting(500, put("/d/k", "v"))).expect("a key");
    assert!(tick(&mut store, 60_000).is_empty());
    write(&mut store, &lasting(5000, Write { is_refresh: true, ..put("/d/k", "") })).expect("a refresh");
    assert!(store.events_from(store.index()).expect("known").next().is_none());
    assert!(tick(&mut store, 61_000 + LEASE_GRACE_MS - 1).is_empty());
    let [Change { event, removed }] = &tick(&mut store, 61_000 + LEASE_GRACE_MS)[..] else {
        panic!("one expiry")
    };
    assert_eq!((event.action, &removed[..]), (Action::Expire, &[Path::clean(b"/d/k")][..]));
    assert_eq!((store.first_timer(), store.bytes()), (None, 0));
}

#[test]
fn the_history_has_a_thousand_indexes_and_a_bounded_size() {
    let mut store = Store::default();
    (0..1200).for_each(|_| assert!(write(&mut store, &put("/k", "v")).is_ok()));
    assert_eq!(store.events_from(store.index() - 999).map(Iterator::count), Ok(1000));
    assert_eq!(
        store.events_from(store.index() - 1000).map(Iterator::count).map_err(|it| it.code),
        Err(Code::HistoryCleared)
    );
    let large = put("/k", &"v".repeat(8 << 20));
    (0..6).for_each(|_| assert!(write(&mut store, &large).is_ok()));
    assert!(store.resident_bytes() - store.bytes() <= MAX_BYTES);
    assert!(store.events_from(store.index() - 2).is_ok() && store.events_from(store.index() - 5).is_err());
}

#[test]
fn the_first_delete_of_a_user_takes_indexes_as_in_etcd_although_it_fails() {
    let mut store = Store::default();
    let changes = [
        AuthChange::DeleteRole("root".to_owned()),
        AuthChange::DeleteUser("ann".to_owned()),
        add_user("ann", &[]),
    ];
    let indexes = changes.map(|change| {
        let outcome = store.apply(&Command::Auth(Caller::Guest, change), 0, &mut Vec::new());
        (outcome.is_ok(), store.index() - FIRST_INDEX)
    });
    assert_eq!(indexes, [(false, 0), (false, 4), (true, 5)]);
}

#[test]
fn a_write_is_checked_against_the_users_at_its_place_in_the_log() {
    let mut store = Store::default();
    let user = |hash: &str| Caller::User { name: "root".to_owned(), password_hash: Some(hash.into()) };
    let mut apply = |command| store.apply(&command, 0, &mut Vec::new()).map(drop);
    let guest = Role {
        name: "guest".to_owned(),
        permissions: Permissions { read: None, write: Some(vec!["/open/*".to_owned()]) },
    };
    for change in [add_user("root", &[]), AuthChange::AddRole(guest), AuthChange::Enable(true)] {
        assert_eq!(apply(Command::Auth(Caller::Guest, change)), Ok(()));
    }
    let callers = [user("hash"), user("old hash"), Caller::Unverified, Caller::Guest];
    let mut allowed =
        |key| callers.clone().map(|caller| apply(Command::Write(caller, put(key, "v"))).is_ok());
    assert_eq!(allowed("/open/k"), [true, false, false, true]);
    assert_eq!(allowed("/open/../k"), [true, false, false, false]);
    assert_eq!(apply(Command::Auth(Caller::Guest, AuthChange::Enable(false))), Err(Refusal::Denied));
}

#[test]
fn a_raised_index_ends_all_watches() {
    let mut store = Store::default();
    store.raise_index(100);
    assert!(store.is_unused() && store.digest() == 0);
    write(&mut store, &put("/k", "v")).expect("a write");
    store.raise_index(100);
    assert!(store.events_from(FIRST_INDEX + 2).is_err() && store.events_from(FIRST_INDEX + 102).is_ok());
}

pub(crate) fn writes() -> impl Strategy<Value = Vec<Write>> {
    let write = ("(/[ab_]){0,3}", 0..6_usize, any::<[bool; 4]>(), any::<Option<bool>>(), 0..12_u64);
    let write = write.prop_map(
        |(key, kind, [is_directory, is_recursive, is_refresh, compares], prev_exist, number)| {
            let method = [Method::Post, Method::Delete].get(kind).copied().unwrap_or(Method::Put);
            let prev_index = if compares && number % 2 == 0 { number } else { 0 };
            let write = Write {
                method,
                is_directory,
                is_recursive,
                is_refresh,
                prev_exist,
                prev_index,
                ..put(&key, &"v".repeat(number as usize % 3))
            };
            if number % 4 == 0 { lasting(100 * number, write) } else { write }
        },
    );
    proptest::collection::vec(write, 0..60)
}

proptest! {
    #[test]
    fn sizes_and_digests_follow_every_write(writes in writes()) {
        let mut store = Store::default();
        for (clock, given) in (0..).step_by(100).zip(writes) {
            let (bytes, digest) = (store.bytes(), store.digest());
            let is_refused = write(&mut store, &given).is_err();
            prop_assert_eq!(is_refused, store.digest() == digest);
            prop_assert!(store.bytes() <= bytes + Command::Write(Caller::Guest, given).space_bytes() as u64);
            tick(&mut store, clock);
            let rebuilt = store.rebuilt().expect("a valid store");
            prop_assert_eq!((rebuilt.digest(), rebuilt.resident_bytes()), (store.digest(), store.resident_bytes()));
        }
    }
}

//! Ranges, puts, deletes, lease commands and members.

use super::{all_at, apply, delete, delete_request, put, put_request, range_of, read, show};
use crate::state::State;
use crate::types::{
    Command, Error, KeyValueFields, Member, MemberChange, PutRequest, RangeRequest, RangeResponse, Response,
    SortOrder, SortTarget,
};

fn filled() -> State {
    let mut state = State::new();
    for (key, value) in [("a", "3"), ("b", "1"), ("c", "2"), ("d", "1"), ("b", "5")] {
        put(&mut state, key, value);
    }
    state
}

fn answer(state: &State, request: &RangeRequest) -> RangeResponse {
    state.view().range(request).expect("readable")
}

fn keys(state: &State, request: &RangeRequest) -> String {
    answer(state, request).kvs.iter().map(|kv| String::from_utf8_lossy(kv.key()).into_owned()).collect()
}

#[test]
fn a_view_is_send_and_sync() {
    fn check<T: Clone + Send + Sync + 'static>(_: &T) {}
    check(&State::new().view());
}

/// etcd:R5, etcd:R6.
#[test]
fn reads_at_revisions() {
    let state = filled();
    assert_eq!(show(&answer(&state, &all_at(-5)).kvs), "a=3 b=5 c=2 d=1");
    assert_eq!(show(&answer(&state, &all_at(5)).kvs), "a=3 b=1 c=2 d=1");
    assert_eq!(show(&answer(&state, &all_at(3)).kvs), "a=3 b=1");
    assert_eq!(show(&answer(&state, &all_at(1)).kvs), "");
    assert_eq!(state.view().range(&all_at(7)), Err(Error::FutureRevision));
}

/// etcd:R8, etcd:R9.
#[test]
fn limit_and_more() {
    let state = filled();
    for (limit, expected, more) in [
        (0, "abcd", false),
        (3, "abc", true),
        (4, "abcd", false),
        (i64::MAX, "abcd", false),
        (-1, "abcd", false),
    ] {
        let request = RangeRequest { limit, ..all_at(0) };
        assert_eq!((keys(&state, &request).as_str(), answer(&state, &request).more), (expected, more));
    }
}

/// etcd:R11.
#[test]
fn count_only() {
    let state = filled();
    let request = RangeRequest { count_only: true, limit: 1, ..all_at(3) };
    assert_eq!(answer(&state, &request), RangeResponse { count: 2, ..RangeResponse::default() });
}

/// etcd:R12.
#[test]
fn keys_only_is_flagged() {
    let state = filled();
    let request = RangeRequest { keys_only: true, ..all_at(0) };
    let by_key = answer(&state, &request);
    assert!(by_key.keys_only && by_key.keys_only_with_lease);
}

/// etcd:R13.
#[test]
fn sort_targets() {
    let state = filled();
    let sorted =
        |sort_target, sort_order| keys(&state, &RangeRequest { sort_target, sort_order, ..all_at(0) });
    assert_eq!(sorted(SortTarget::Key, SortOrder::Descend), "dcba");
    assert_eq!(sorted(SortTarget::Key, SortOrder::Ascend), "abcd");
    assert_eq!(sorted(SortTarget::Mod, SortOrder::Ascend), "acdb");
    assert_eq!(sorted(SortTarget::Create, SortOrder::Descend), "dcba");
    assert_eq!(sorted(SortTarget::Value, SortOrder::Ascend), "dcab");
    assert!(sorted(SortTarget::Version, SortOrder::Descend).starts_with('b'));
}

/// etcd:R16.
#[test]
fn filters_are_inclusive() {
    let state = filled();
    assert_eq!(keys(&state, &RangeRequest { min_mod_revision: 4, max_mod_revision: 5, ..all_at(0) }), "cd");
    assert_eq!(keys(&state, &RangeRequest { min_create_revision: 3, ..all_at(0) }), "bcd");
    assert_eq!(keys(&state, &RangeRequest { max_create_revision: 3, ..all_at(0) }), "ab");
    let request = RangeRequest { max_mod_revision: 5, limit: 2, ..all_at(0) };
    assert_eq!((keys(&state, &request).as_str(), answer(&state, &request).more), ("ac", true));
}

/// etcd:P5.
#[test]
fn ignore_value_and_ignore_lease_need_the_key() {
    let mut state = State::new();
    let request = PutRequest { ignore_value: true, ..put_request("a", "") };
    assert_eq!(apply(&mut state, Command::Put(request.clone())).response, Err(Error::KeyNotFound));
    apply(&mut state, Command::LeaseGrant { id: 7, ttl: 60 });
    put(&mut state, "a", "1");
    apply(&mut state, Command::Put(PutRequest { lease: 7, ..request }));
    let kept = PutRequest { ignore_lease: true, ..put_request("a", "2") };
    let kv = apply(&mut state, Command::Put(kept)).events.remove(0).kv;
    assert_eq!((kv.value(), kv.fields().lease), (&b"2"[..], 7));
    let both = PutRequest { ignore_lease: true, ignore_value: true, ..put_request("a", "") };
    let kv = apply(&mut state, Command::Put(both)).events.remove(0).kv;
    assert_eq!((kv.value(), kv.fields().lease, kv.fields().version), (&b"2"[..], 7, 4));
}

/// etcd:D1.
#[test]
fn a_delete_without_effect_takes_no_revision() {
    let mut state = filled();
    let before = state.digest();
    let applied = delete(&mut state, "x", "z");
    assert_eq!((applied.revision, applied.events.len()), (6, 0));
    assert_eq!(state.digest(), before);
}

/// etcd:D2, etcd:D3, etcd:D5.
#[test]
fn delete_range() {
    let mut state = filled();
    let applied = delete(&mut state, "b", "d");
    let Ok(Response::DeleteRange(response)) = applied.response else { panic!("{:?}", applied.response) };
    assert_eq!((response.deleted, show(&response.prev_kvs)), (2, "b=5 c=2".to_owned()));
    let tombstones: Vec<_> = applied.events.iter().map(|event| event.kv.fields()).collect();
    let expected = |sub, previous| KeyValueFields { mod_revision: 7, sub, previous, ..Default::default() };
    assert_eq!(tombstones, [expected(0, 6), expected(1, 4)]);
    assert_eq!(show(applied.events.iter().filter_map(|event| event.prev_kv.as_ref())), "b=5 c=2");
    assert_eq!(keys(&state, &all_at(0)), "ad");
    assert_eq!(keys(&state, &all_at(6)), "abcd");
    let again = apply(&mut state, Command::DeleteRange(delete_request("b", "d")));
    assert_eq!(again.revision, 7);
}

/// etcd:L4, etcd:W26.
#[test]
fn revoke_deletes_keys_in_order_under_one_revision() {
    let mut state = State::new();
    apply(&mut state, Command::LeaseGrant { id: 7, ttl: 60 });
    for key in ["c", "a", "b"] {
        apply(&mut state, Command::Put(PutRequest { lease: 7, ..put_request(key, "1") }));
    }
    let applied = apply(&mut state, Command::LeaseRevoke { id: 7 });
    let deleted: Vec<_> = applied.events.iter().map(|event| event.kv.key()[0]).collect();
    assert_eq!((applied.revision, deleted.as_slice()), (5, &b"abc"[..]));
    assert_eq!(apply(&mut state, Command::LeaseRevoke { id: 7 }).response, Err(Error::LeaseNotFound));
    assert_eq!(keys(&state, &read("\0", "\0")), "");
    assert_eq!(state.digest(), state.recompute_digest());
}

/// etcd:CL11.
#[test]
fn publish_is_in_the_digest() {
    let mut state = State::new();
    let empty = state.digest();
    let member = |name: &str| Member { id: 5, name: name.to_owned(), ..Member::default() };
    apply(&mut state, Command::Members(MemberChange::Bootstrap(vec![member("")])));
    apply(&mut state, Command::Publish(member("one")));
    apply(&mut state, Command::Publish(member("two")));
    assert_ne!(state.digest(), empty);
    assert_eq!(state.digest(), state.recompute_digest());
    assert_eq!(state.view().members(), [member("two")]);
    assert_eq!(range_of("a", ""), read("a", "").range);
}

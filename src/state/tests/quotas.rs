//! Quotas of prefixes, compared with a count of all records.

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::types::limits::{MAX_LEVEL, MAX_QUOTA_PREFIX_BYTES, RECORD_OVERHEAD_BYTES};
use crate::types::{ClusterVersion, DowngradeStep, RequestOp, RuleChange, TxnRequest, UNLIMITED};

const KEYS: [&str; 8] = ["a", "aa", "aab", "ab", "ac", "b", "ba", "c"];

pub(super) fn quota(prefix: &str, bytes: Option<u64>, keys: Option<u64>) -> Command {
    Command::Rule(Box::new(RuleChange::Quota { prefix: prefix.into(), bytes, keys }))
}

fn newest_level() -> State {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(MAX_LEVEL));
    state
}

fn txn(success: Vec<RequestOp>) -> Command {
    Command::Txn(TxnRequest { success, ..TxnRequest::default() })
}

fn command() -> impl Strategy<Value = Command> {
    let key = || prop::sample::select(&KEYS[..]);
    let limit = |limits| prop::option::of(prop_oneof![limits, Just(UNLIMITED)]);
    let put = || (key(), 0..40_usize).prop_map(|(key, length)| put_request(key, &"v".repeat(length)));
    let delete = (key(), prop::sample::select(vec!["", "b"])).prop_map(|(key, end)| delete_request(key, end));
    let op = prop_oneof![put().prop_map(RequestOp::Put), delete.prop_map(RequestOp::DeleteRange)];
    prop_oneof![
        3 => super::random::command(),
        5 => put().prop_map(Command::Put),
        4 => vec(op, 1..5).prop_map(txn),
        2 => (key(), limit(0..3000_u64), limit(0..6_u64)).prop_map(|(prefix, bytes, keys)| quota(prefix, bytes, keys)),
    ]
}

/// The bytes and the keys of each quota, as it has them and as they are counted afresh.
fn check_sizes(state: &State) {
    let view = state.view();
    for (prefix, tracked) in view.quotas().iter() {
        let records = view.records().filter(|record| record.key().starts_with(prefix));
        let bytes: u64 = records.map(|record| RECORD_OVERHEAD_BYTES + record.data_bytes() as u64).sum();
        let keys = view.range(&RangeRequest::newest(KeyRange::of_prefix(prefix))).expect("readable").count;
        assert_eq!((tracked.size.bytes(view.compact_revision()), tracked.size.keys()), (bytes, keys as u64));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_restored_member_counts_and_decides_alike(steps in vec((command(), 0..4_usize), 1..80)) {
        let mut state = newest_level();
        for (command, removed) in steps {
            let before = state.view();
            let mut restored = State::restore(before.meta(), before.lease_records(), before.physical_records(0)).expect("valid");
            let early = before.require_room(&command, None);
            let [applied, again] = [&mut state, &mut restored].map(|it| apply(it, command.clone()));
            prop_assert_eq!((&applied.response, state.digest()), (&again.response, restored.digest()));
            prop_assert_eq!(early.err(), applied.response.as_ref().err().copied().filter(|it| *it == Error::NoSpace));
            for (prefix, now) in state.view().quotas().iter().filter(|_| !applied.events.is_empty()) {
                let (keys_before, bytes_before) =
                    before.quotas().get(prefix).map_or((0, 0), |it| (it.size.keys(), it.size.bytes(before.compact_revision())));
                prop_assert!(now.size.keys() <= now.quota.keys.max(keys_before));
                let puts = applied.events.iter().map(|event| &event.kv).filter(|it| !it.is_tombstone() && it.key().starts_with(prefix));
                let added: u64 = puts.map(|record| RECORD_OVERHEAD_BYTES + record.data_bytes() as u64).sum();
                prop_assert!(added == 0 || bytes_before + added <= now.quota.bytes);
            }
            state.remove_compacted(removed);
            [&state, &restored].into_iter().for_each(check_sizes);
            prop_assert_eq!(state.digest(), state.recompute_digest());
        }
    }
}

#[test]
fn overwrites_fill_a_quota_until_a_compaction() {
    let (mut state, record) = (newest_level(), RECORD_OVERHEAD_BYTES + 4);
    apply(&mut state, quota("a", Some(3 * record), None));
    let errors = [0; 4].map(|_| put(&mut state, "a/1", "v").response.err());
    assert_eq!(errors, [None, None, None, Some(Error::NoSpace)]);
    let across = txn(["b", "a/2"].map(|key| RequestOp::Put(put_request(key, "v"))).into());
    assert_eq!((apply(&mut state, across).response, state.revision()), (Err(Error::NoSpace), 4));
    assert!(put(&mut state, "b", "v").response.is_ok() && state.alarms().iter().next().is_none());
    compact(&mut state, 3).expect("a past revision");
    let errors = ["vv", "v"].map(|value| put(&mut state, "a/1", value).response.err());
    assert_eq!(errors, [Some(Error::NoSpace), None]);
    assert_eq!(delete(&mut state, "a/1", "").events.len(), 1);
}

#[test]
fn a_prefix_with_all_its_keys_may_replace_them() {
    let mut state = newest_level();
    ["a/1", "a/2", "b"].into_iter().for_each(|key| _ = put(&mut state, key, "v"));
    apply(&mut state, quota("a", None, Some(1)));
    let rename = |from, to| {
        txn(vec![RequestOp::DeleteRange(delete_request(from, "")), RequestOp::Put(put_request(to, "v"))])
    };
    let commands = [Command::Put(put_request("a/1", "w")), rename("b", "a/3"), rename("a/2", "a/3")];
    assert_eq!(commands.map(|it| apply(&mut state, it).response.err()), [None, Some(Error::NoSpace), None]);
}

#[test]
fn invalid_rules_and_downgrades_change_nothing() {
    let set =
        |state: &mut State, prefix: &str, keys| apply(state, quota(prefix, None, Some(keys))).response.err();
    assert_eq!(set(&mut State::new(), "a", 1), Some(Error::NotCapable));
    let mut state = newest_level();
    let (digest, longest) = (state.digest(), "a".repeat(MAX_QUOTA_PREFIX_BYTES));
    assert_eq!(set(&mut state, "", 1), Some(Error::EmptyKey));
    assert_eq!(set(&mut state, &format!("{longest}a"), 1), Some(Error::RequestTooLarge));
    assert_eq!(set(&mut state, &longest, 1), None);
    let downgrade = Command::Downgrade(DowngradeStep::Enable(ClusterVersion { major: 3, minor: 6 }));
    assert_eq!(apply(&mut state, downgrade.clone()).response, Err(Error::InvalidDowngradeTarget));
    assert_eq!((set(&mut state, &longest, UNLIMITED), state.digest()), (None, digest));
    assert_eq!(apply(&mut state, downgrade).response, Ok(Response::Done));
    assert_eq!(set(&mut state, "a", 1), Some(Error::NotCapable));
}

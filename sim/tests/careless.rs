//! The careless operator: its judgement of falsified histories, and its scenarios.

use sim_drills::careless::history::{History, MayLack};
use sim_workloads::scenario::parse;

use crate::installation::Installation;

const FIXED_KEYS: &str = "clients = 1\nvaried = false\nbuggify = false\n";

/// The writes of a store with their revisions, of which the last is being acknowledged, and what the store may lack.
type Acknowledgement<'a> = (&'a [(u64, i64)], MayLack);

/// The invariant that `later` violates after the writes 1 and 2 at the revisions 2 and 3.
fn violated(later: &[Acknowledgement<'_>]) -> Option<&'static str> {
    let first: [Acknowledgement<'_>; 2] =
        [(&[(1, 2)], MayLack::Everything), (&[(1, 2), (2, 3)], MayLack::Nothing)];
    let mut history = History::default();
    first.iter().chain(later).find_map(|(store, may_lack)| {
        let (number, _) = store.last().expect("a write");
        Some(history.acknowledge(*number, store.iter().copied().collect(), "n1", *may_lack, 0).err()?.checker)
    })
}

#[test]
fn a_store_lacks_a_write_only_if_the_operator_has_gone_back() {
    for store in [&[(1, 2), (3, 9)][..], &[(2, 3), (3, 9)], &[(3, 9)]] {
        assert_eq!(violated(&[(store, MayLack::Nothing)]), Some("kv:write-recoverable"), "{store:?}");
        assert_eq!(violated(&[(store, MayLack::Anything)]), None, "{store:?}");
    }
    assert_eq!(violated(&[(&[(1, 2), (3, 9)], MayLack::Everything)]), Some("kv:write-recoverable"));
}

#[test]
fn a_cluster_may_go_on_beside_its_restored_copy() {
    let restored: Acknowledgement<'_> = (&[(1, 2), (2, 3), (3, 100)], MayLack::Anything);
    assert_eq!(violated(&[restored, (&[(1, 2), (2, 3), (4, 4)], MayLack::Nothing)]), None);
}

#[test]
fn only_a_new_installation_may_reuse_a_revision() {
    assert_eq!(violated(&[(&[(3, 2)], MayLack::Everything)]), None);
    assert_eq!(violated(&[(&[(1, 2), (3, 3)], MayLack::Anything)]), Some("kv:unique-revision"));
    let restored_twice: [Acknowledgement<'_>; 2] =
        [(&[(1, 2), (3, 100)], MayLack::Anything), (&[(1, 2), (4, 100)], MayLack::Anything)];
    assert_eq!(violated(&restored_twice), Some("kv:unique-revision"));
}

#[test]
fn a_scenario_with_mistakes_has_no_keys_that_would_be_ignored() {
    let error = |keys: &str, weight: u32| {
        parse(&format!("{FIXED_KEYS}{keys}\n[mistakes]\nreinstall = {weight}")).err()
    };
    assert_eq!(error("members = 1", 1), None);
    assert!(error("watchers = 1", 1).is_some_and(|error| error.contains("allows no other keys")));
    assert!(error("", 0).is_some_and(|error| error.contains("weight of at least 1")));
}

#[test]
fn a_replay_lists_the_steps_and_repeats_exactly() {
    let sim = Installation::new("careless");
    sim.write("again.toml", &format!("{FIXED_KEYS}members = 1\n[mistakes]\nreinstall = 1"));
    sim.expect("replay again.toml", 0, &["mistake: Reinstall", "stop n1", "n1 serves write", "passed"]);
    sim.expect("meta again.toml --seeds 0", 0, &["0 differ"]);
}

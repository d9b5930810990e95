//! Lease ticks on the whole state.

use super::{apply, put, put_request};
use crate::state::{Applied, State};
use crate::types::limits::{DELEGATION_LEVEL, LEASE_GRACE_MS, MAX_TICK_EXPIRED_KEYS, MAX_TICK_EXPIRIES};
use crate::types::{
    ClusterVersion, Command, DowngradeStep, Error, LeaseId, LeaseTick, LeaseTickResponse, PutRequest,
    Response,
};

fn grant(state: &mut State, id: LeaseId, ttl: i64) {
    assert_eq!(apply(state, Command::LeaseGrant { id, ttl }).response, Ok(Response::Done));
}

fn attach(state: &mut State, key: &str, lease: LeaseId) -> Applied {
    apply(state, Command::Put(PutRequest { lease, ..put_request(key, "v") }))
}

fn tick(state: &mut State, term: u64, clock_ms: u64, renewed: &[LeaseId]) -> Applied {
    let applied = apply(state, Command::LeaseTick(LeaseTick { term, clock_ms, renewed: renewed.to_vec() }));
    assert_eq!(state.recompute_digest(), state.digest());
    applied
}

fn ticked(applied: &Applied) -> LeaseTickResponse {
    match &applied.response {
        Ok(Response::LeaseTick(response)) => response.clone(),
        other => panic!("{other:?}"),
    }
}

fn keys(applied: &Applied) -> Vec<(i64, String)> {
    let of = |event: &crate::types::Event| {
        assert!(event.kv.is_tombstone());
        (event.kv.revision().main, String::from_utf8_lossy(event.kv.key()).into_owned())
    };
    applied.events.iter().map(of).collect()
}

/// etcd:W26.
#[test]
fn each_lease_expires_under_one_revision() {
    let mut state = State::new();
    grant(&mut state, -9, 2);
    grant(&mut state, 4, 2);
    grant(&mut state, 5, 60);
    tick(&mut state, 1, 0, &[]);
    for (key, lease) in [("b", 4), ("a", 4), ("d", -9), ("c", -9), ("e", 5), ("moved", 4)] {
        attach(&mut state, key, lease);
    }
    put(&mut state, "moved", "free");
    let at = state.revision();
    let applied = tick(&mut state, 1, 2_000 + LEASE_GRACE_MS, &[]);
    assert_eq!(ticked(&applied).expired, [-9, 4]);
    let deleted = [(at + 1, "c"), (at + 1, "d"), (at + 2, "a"), (at + 2, "b")];
    assert_eq!(keys(&applied), deleted.map(|(revision, key)| (revision, key.to_owned())));
    assert_eq!((applied.revision, state.revision()), (at + 2, at + 2));
    assert_eq!(attach(&mut state, "late", 4).response, Err(Error::LeaseNotFound));
    assert_eq!(state.leases().iter().map(|(id, _)| id).collect::<Vec<_>>(), [5]);
}

#[test]
fn a_lease_without_keys_takes_no_revision() {
    let mut state = State::new();
    grant(&mut state, 1, 2);
    tick(&mut state, 1, 0, &[]);
    let applied = tick(&mut state, 1, 60_000, &[]);
    assert_eq!((ticked(&applied).expired, applied.revision), (vec![1], 1));
}

#[test]
fn a_tick_renews_before_it_expires() {
    let mut state = State::new();
    grant(&mut state, 1, 2);
    tick(&mut state, 1, 0, &[]);
    let response = ticked(&tick(&mut state, 1, 60_000, &[1, 2, 1]));
    assert_eq!(response, LeaseTickResponse { ttls: vec![2, 0, 2], expired: vec![] });
    let response = ticked(&tick(&mut state, 1, 62_000 + LEASE_GRACE_MS, &[]));
    assert_eq!(response.expired, [1]);
    assert_eq!(ticked(&tick(&mut state, 1, 62_100, &[1])).ttls, [0]);
}

#[test]
fn a_deposed_leaders_tick_is_refused() {
    let mut state = State::new();
    grant(&mut state, 1, 2);
    tick(&mut state, 2, 0, &[]);
    let digest = state.digest();
    let refused = tick(&mut state, 1, 99_000, &[1]);
    assert_eq!((refused.response, refused.events.len()), (Err(Error::NotLeader), 0));
    assert_eq!(state.digest(), digest);
}

#[test]
fn many_expiries_are_spread_over_ticks() {
    let mut state = State::new();
    let count = MAX_TICK_EXPIRIES as i64 + 10;
    for id in 1..=count {
        grant(&mut state, id, 2);
    }
    tick(&mut state, 1, 0, &[]);
    assert_eq!(ticked(&tick(&mut state, 1, 9_000, &[])).expired.len(), MAX_TICK_EXPIRIES);
    // The remaining leases have expired too: they cannot be renewed.
    let rest = ticked(&tick(&mut state, 1, 9_001, &[count]));
    assert_eq!((rest.ttls, rest.expired.len()), (vec![0], 10));
    // A tick deletes all keys of a lease, and expires no other lease after a large one.
    grant(&mut state, 1, 2);
    grant(&mut state, 2, 2);
    tick(&mut state, 1, 10_000, &[]);
    for n in 0..MAX_TICK_EXPIRED_KEYS + 5 {
        attach(&mut state, &format!("k{n}"), 1);
    }
    let applied = tick(&mut state, 1, 90_000, &[]);
    assert_eq!((ticked(&applied).expired, applied.events.len()), (vec![1], MAX_TICK_EXPIRED_KEYS + 5));
    assert_eq!(ticked(&tick(&mut state, 1, 90_000, &[])).expired, [2]);
}

#[test]
fn touched_leases_are_reported_once() {
    let mut state = State::new();
    grant(&mut state, 1, 2);
    grant(&mut state, 2, 60);
    assert_eq!(state.take_touched_leases(), [1, 2]);
    tick(&mut state, 1, 0, &[2]);
    assert_eq!(state.take_touched_leases(), [1, 2, 2]);
    tick(&mut state, 1, 9_000, &[]);
    apply(&mut state, Command::LeaseRevoke { id: 2 });
    assert_eq!(state.take_touched_leases(), [1, 2]);
    assert!(state.take_touched_leases().is_empty());
}

/// A state in which lease 1 of 10 s is delegated to the leader of term 1.
fn delegated() -> State {
    let mut state = State::new();
    apply(&mut state, Command::RaiseLevel(DELEGATION_LEVEL));
    grant(&mut state, 1, 10);
    assert_eq!(ticked(&tick(&mut state, 1, 0, &[1, 2, 0])).ttls, [10, 0]);
    assert_eq!(ticked(&tick(&mut state, 1, 60_000, &[0])).expired, [] as [LeaseId; 0]);
    state
}

fn deadline(state: &State) -> Option<u64> {
    state.view().leases().get(1).expect("the lease").deadline().map(|deadline| deadline - LEASE_GRACE_MS)
}

#[test]
fn only_the_first_new_leader_gives_a_delegated_lease_its_whole_ttl() {
    let mut state = delegated();
    for (term, clock_ms) in [(2, 61_000), (3, 65_000)] {
        tick(&mut state, term, clock_ms, &[0]);
        assert_eq!(deadline(&state), Some(71_000));
    }
}

#[test]
fn a_return_counts_from_the_last_renewal_and_spares_a_later_lease_with_that_id() {
    let mut state = delegated();
    tick(&mut state, 1, 61_000, &[0, 1, 55_000]);
    assert_eq!(deadline(&state), Some(65_000));
    let mut state = delegated();
    apply(&mut state, Command::LeaseRevoke { id: 1 });
    grant(&mut state, 1, 10);
    tick(&mut state, 1, 61_000, &[0, 1, 0]);
    assert_eq!(deadline(&state), None);
}

#[test]
fn a_downgrade_leaves_no_delegated_lease() {
    let mut state = delegated();
    for step in [DowngradeStep::Enable(ClusterVersion::PRESENT), DowngradeStep::LowerLevel] {
        apply(&mut state, Command::Downgrade(step));
    }
    assert_eq!((state.level(), state.view().leases().has_pending()), (2, true));
    assert_eq!(ticked(&tick(&mut state, 1, 61_000, &[0, 1])).ttls, [0, 10], "0 is an unknown lease again");
    assert_eq!(deadline(&state), Some(71_000));
}

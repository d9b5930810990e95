//! Grants, keys, the lease clock and expiry, without the store.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::{Lease, Leases};
use crate::types::limits::{LEASE_GRACE_MS, MAX_LEASE_TTL_S};
use crate::types::{Error, KeyValue, KeyValueFields, LeaseId, LeaseRecord};

fn record(key: &[u8], lease: i64) -> KeyValue {
    KeyValue::new(KeyValueFields { version: 1, lease, ..KeyValueFields::default() }, key, b"")
}

fn deadline(leases: &Leases, id: LeaseId) -> Option<u64> {
    leases.get(id).and_then(Lease::deadline)
}

/// A tick without keep-alives.
fn tick(leases: &mut Leases, term: u64, clock: u64) {
    let before = leases.clock();
    leases.advance(term, clock).expect("a tick of the present term");
    for id in leases.take_pending() {
        leases.renew(id, before).expect("a pending lease is alive");
    }
}

/// etcd:L1, etcd:L2.
#[test]
fn grant_is_checked() {
    let mut leases = Leases::default();
    assert_eq!(leases.grant(7, 10), Ok(()));
    assert_eq!(leases.grant(7, 10), Err(Error::LeaseExists));
    assert_eq!(leases.grant(0, 10), Err(Error::LeaseNotFound));
    assert_eq!(leases.grant(8, MAX_LEASE_TTL_S + 1), Err(Error::LeaseTtlTooLarge));
    assert_eq!(leases.grant(-8, MAX_LEASE_TTL_S), Ok(()));
    assert_eq!(leases.get(7).map(Lease::ttl), Some(10));
    assert_eq!(leases.iter().count(), 2);
}

/// etcd:L4, etcd:L13.
#[test]
fn keys_follow_their_lease() {
    let mut leases = Leases::default();
    leases.grant(7, 10).expect("new id");
    assert!(leases.attach(&record(b"b", 7)));
    assert!(leases.attach(&record(b"a", 7)));
    assert!(leases.attach(&record(b"c", 7)));
    assert!(leases.attach(&record(b"a", 7)));
    assert!(leases.attach(&record(b"free", 0)));
    assert!(!leases.attach(&record(b"a", 9)));
    let keys = |leases: &Leases| -> Vec<Vec<u8>> {
        leases.get(7).into_iter().flat_map(Lease::keys).map(|kv| kv.key().to_vec()).collect()
    };
    assert_eq!(keys(&leases), [b"a", b"b", b"c"]);
    leases.detach(&record(b"a", 7));
    leases.detach(&record(b"c", 7));
    assert_eq!(keys(&leases), [b"b"]);
    leases.detach(&record(b"b", 7));
    leases.detach(&record(b"b", 7));
    assert!(keys(&leases).is_empty());
    assert!(leases.revoke(7).is_ok());
    assert_eq!(leases.revoke(7).err(), Some(Error::LeaseNotFound));
}

#[test]
fn the_next_tick_starts_a_granted_lease() {
    let mut leases = Leases::default();
    tick(&mut leases, 1, 5_000);
    leases.grant(7, 10).expect("new id");
    assert!(leases.has_pending());
    assert_eq!((deadline(&leases, 7), leases.next_check()), (None, None));
    let lease = leases.get(7).expect("granted");
    assert_eq!(Leases::remaining_ms(lease, 99_000), 10_000);
    tick(&mut leases, 1, 5_100);
    let end = 15_100 + LEASE_GRACE_MS;
    assert!(!leases.has_pending());
    assert_eq!((deadline(&leases, 7), leases.next_check()), (Some(end), Some(end)));
    let lease = leases.get(7).expect("granted");
    assert_eq!(Leases::remaining_ms(lease, 6_100), 9_000);
    assert_eq!(Leases::remaining_ms(lease, end + 1), 0);
}

#[test]
fn a_lease_is_due_at_its_deadline() {
    let mut leases = Leases::default();
    leases.grant(7, 10).expect("new id");
    leases.grant(-7, 2).expect("new id");
    tick(&mut leases, 1, 0);
    tick(&mut leases, 1, 1_999 + LEASE_GRACE_MS);
    assert_eq!(leases.first_due(), None);
    tick(&mut leases, 1, 2_000 + LEASE_GRACE_MS);
    assert_eq!(leases.first_due(), Some(-7));
    assert!(leases.revoke(-7).is_ok());
    assert_eq!(leases.first_due(), None);
    assert_eq!(leases.by_expiry(), [7]);
}

#[test]
fn renewal_restarts_the_ttl_of_a_live_lease() {
    let mut leases = Leases::default();
    leases.grant(7, 2).expect("new id");
    tick(&mut leases, 1, 0);
    leases.advance(1, 1_000).expect("the present term");
    let (old, new) = leases.renew(7, 0).expect("alive");
    assert_eq!((old.deadline, new.deadline), (Some(2_000 + LEASE_GRACE_MS), Some(3_000 + LEASE_GRACE_MS)));
    // Renewed by the tick that would have expired it: the lease was alive before that tick.
    leases.advance(1, 9_000).expect("the present term");
    assert!(leases.renew(7, 1_000).is_some());
    leases.advance(1, 99_000).expect("the present term");
    assert_eq!((leases.renew(7, 99_000), leases.renew(8, 0)), (None, None));
    assert_eq!(leases.first_due(), Some(7));
}

#[test]
fn the_clock_and_its_term_never_decrease() {
    let mut leases = Leases::default();
    assert_eq!(leases.advance(3, 500), Ok(()));
    assert_eq!(leases.advance(3, 400), Ok(()));
    assert_eq!(leases.clock(), 500);
    assert_eq!(leases.advance(2, 900), Err(Error::NotLeader));
    assert_eq!((leases.clock(), leases.term()), (500, 3));
    assert_eq!(leases.advance(4, 600), Ok(()));
    assert_eq!((leases.clock(), leases.term()), (600, 4));
}

/// etcd:L7.
#[test]
fn ordered_by_expiry() {
    let mut leases = Leases::default();
    leases.grant(1, 30).expect("new id");
    leases.grant(2, 10).expect("new id");
    tick(&mut leases, 1, 100);
    leases.grant(3, 20).expect("new id");
    leases.grant(-4, 9).expect("new id");
    assert_eq!(leases.by_expiry(), [-4, 2, 3, 1]);
}

#[test]
fn restored_from_its_records() {
    let mut leases = Leases::default();
    for id in [i64::MIN, -1, 1, i64::MAX] {
        leases.grant(id, (id / 2).abs().clamp(2, MAX_LEASE_TTL_S)).expect("new id");
    }
    tick(&mut leases, 2, 77);
    leases.grant(5, 5).expect("new id");
    let records: Vec<LeaseRecord> = leases.records().collect();
    let again = Leases::restore(77, 2, records.clone()).expect("valid");
    assert_eq!(again.records().collect::<Vec<_>>(), records);
    assert_eq!((again.by_expiry(), again.has_pending()), (leases.by_expiry(), true));
    let twice = records.iter().chain(&records[..1]).copied();
    assert_eq!(Leases::restore(0, 0, twice).err(), Some(i64::MIN));
    let none = LeaseRecord { id: 0, ttl: 1, deadline: None };
    assert_eq!(Leases::restore(0, 0, [none]).err(), Some(0));
}

/// An operation on leases.
#[derive(Clone, Debug)]
enum Step {
    Grant(LeaseId, i64),
    Renew(LeaseId),
    Revoke(LeaseId),
    /// Advances the clock by this many milliseconds.
    Tick(u64),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        (1i64..6, 2i64..9).prop_map(|(id, ttl)| Step::Grant(id, ttl)),
        (1i64..6).prop_map(Step::Renew),
        (1i64..6).prop_map(Step::Revoke),
        (0u64..5_000).prop_map(Step::Tick),
    ]
}

/// A simple model: TTL and deadline of each lease; no deadline while it is pending.
#[derive(Default)]
struct Model(BTreeMap<LeaseId, (i64, Option<u64>)>);

impl Model {
    fn start_pending(&mut self, clock: u64) {
        for (ttl, deadline) in self.0.values_mut() {
            deadline.get_or_insert(clock + *ttl as u64 * 1000 + LEASE_GRACE_MS);
        }
    }

    fn renew(&mut self, id: LeaseId, before: u64, clock: u64) -> bool {
        let Some((ttl, deadline)) = self.0.get_mut(&id) else { return false };
        if deadline.is_some_and(|deadline| deadline <= before) {
            return false;
        }
        *deadline = Some(clock + *ttl as u64 * 1000 + LEASE_GRACE_MS);
        true
    }

    /// Removes the leases that are due and returns them in order of expiry.
    fn take_due(&mut self, clock: u64) -> Vec<LeaseId> {
        let is_due = |deadline: Option<u64>| deadline.is_some_and(|deadline| deadline <= clock);
        let mut due: Vec<_> =
            self.0.iter().filter(|(_, (_, end))| is_due(*end)).map(|(id, (_, end))| (*end, *id)).collect();
        due.sort_unstable();
        self.0.retain(|_, (_, end)| !is_due(*end));
        due.into_iter().map(|(_, id)| id).collect()
    }
}

proptest! {
    /// Renewed or restored, leases expire at their last deadline, in order of deadlines.
    #[test]
    fn leases_expire_in_the_order_of_their_deadlines(
        steps in proptest::collection::vec(step(), 1..60),
        restored in 0usize..60,
    ) {
        let (mut leases, mut model) = (Leases::default(), Model::default());
        for (n, step) in steps.into_iter().enumerate() {
            if n == restored {
                leases = Leases::restore(leases.clock(), 1, leases.records()).expect("its own records");
            }
            let before = leases.clock();
            match step {
                Step::Grant(id, ttl) => {
                    let is_new = leases.grant(id, ttl).is_ok();
                    prop_assert_eq!(is_new, !model.0.contains_key(&id));
                    model.0.entry(id).or_insert((ttl, None));
                }
                Step::Revoke(id) => prop_assert_eq!(leases.revoke(id).is_ok(), model.0.remove(&id).is_some()),
                // A tick starts pending leases before it renews.
                Step::Renew(id) => {
                    tick(&mut leases, 1, before);
                    model.start_pending(before);
                    prop_assert_eq!(leases.renew(id, before).is_some(), model.renew(id, before, before));
                }
                Step::Tick(passed) => {
                    let clock = before + passed;
                    tick(&mut leases, 1, clock);
                    model.start_pending(clock);
                    let due = model.take_due(clock);
                    prop_assert!(due.is_empty() || leases.next_check().is_some_and(|at| at <= clock));
                    let mut expired = Vec::new();
                    while let Some(id) = leases.first_due() {
                        leases.revoke(id).expect("it is due");
                        expired.push(id);
                    }
                    prop_assert_eq!(expired, due);
                }
            }
            let deadlines: Vec<_> = leases.iter().map(|(id, lease)| (id, lease.deadline())).collect();
            prop_assert_eq!(deadlines, model.0.iter().map(|(id, (_, end))| (*id, *end)).collect::<Vec<_>>());
            leases.check_invariants();
        }
    }
}

//! Who gives way to whom.

use super::*;
use crate::types::UserId;

fn budget() -> Budget {
    Budget::new(Limits { bytes: 100, connection_bytes: 100, error: Error::TooManyRequests })
}

fn of(user: UserId, connection: u64) -> Origin {
    Origin { user, connection }
}

#[test]
fn released_bytes_are_available_again() {
    let budget = budget();
    let first = budget.take(of(0, 1), 60).expect("within the limit");
    assert_eq!(budget.take(of(0, 1), 41).expect_err("full"), Error::TooManyRequests);
    let second = budget.take(of(0, 1), 40).expect("within the limit");
    drop((first, second));
    drop(budget.take(of(0, 1), 1000).expect("the only request"));
    assert!(lock(&budget.0.permits).taken == 0 && lock(&budget.0.permits).shares.is_empty());
}

#[test]
fn the_client_that_holds_most_gives_way() {
    let budget = budget();
    let mut greedy: Vec<_> = (0..10).map(|_| budget.take(of(0, 1), 10).expect("within the limit")).collect();
    let modest: Vec<_> = (0..3).map(|_| budget.take(of(0, 2), 10).expect("its share")).collect();
    assert!(budget.take(of(0, 2), 10).is_err(), "70 are not twice 40");
    let lost = greedy.iter_mut().filter_map(|(_, revoked)| revoked.try_recv().ok()).count();
    assert_eq!(lost, 3);
    // Another user has its share, whatever the number of its connections.
    let other: Vec<_> = (3..6).map(|connection| budget.take(of(7, connection), 10)).collect();
    assert!(other.iter().all(Result::is_ok));
    assert!(budget.take(of(7, 9), 10).is_err());
    // Between equals, a client that makes no progress gives way.
    lock(&budget.0.permits).end_round();
    assert!(budget.take(of(7, 9), 10).is_ok());
    drop((modest, greedy));
    assert_eq!(lock(&budget.0.permits).taken, 30);
}

#[test]
fn a_flood_of_new_requests_lets_old_ones_finish() {
    for connections in [1, 10, 400] {
        let budget = Budget::new(Limits { bytes: 256, connection_bytes: 128, error: Error::TooManyRequests });
        let mut clients: Vec<Option<(Permit, usize)>> = (0..400).map(|_| None).collect();
        let mut finished = 0;
        // In each turn every request grows by 1, up to 16. A client whose request fails begins again.
        for at in (0..34).flat_map(|_| 0..400) {
            clients[at] = match clients[at].take() {
                None => budget.take(of(0, at as u64 % connections), 1).ok().map(|(permit, _)| (permit, 1)),
                Some((permit, 16)) => {
                    finished += usize::from(permit.keep().is_ok());
                    None
                }
                Some((permit, bytes)) => permit.grow(bytes + 1).ok().map(|()| (permit, bytes + 1)),
            };
        }
        assert!(finished >= 8, "{finished} requests of {connections} connections have finished");
    }
}

#[test]
fn permits_end_without_progress() {
    let budget = budget();
    let (active, mut going_on) = budget.take(of(0, 1), 10).expect("within the limit");
    let (_idle, mut ended) = budget.take(of(0, 1), 10).expect("within the limit");
    for _ in 0..=IDLE_ROUNDS {
        assert!(ended.try_recv().is_err());
        active.touch();
        lock(&budget.0.permits).end_round();
    }
    assert_eq!((ended.try_recv(), going_on.try_recv().is_err()), (Ok(Error::Timeout), true));
}

#[test]
fn a_kept_permit_stays() {
    let budget = budget();
    let (permit, _revoked) = budget.take(of(0, 1), 90).expect("within the limit");
    permit.keep().expect("not revoked");
    (0..=IDLE_ROUNDS).for_each(|_| lock(&budget.0.permits).end_round());
    assert!(budget.take(of(0, 2), 20).is_err());
}

#[test]
fn an_idle_connection_gives_way_only_if_memory_is_needed() {
    use futures_util::FutureExt;

    use crate::node::sharing::account::Account;
    use crate::node::sharing::eviction::Eviction;

    let budget =
        Budget::new(Limits { bytes: 1 << 20, connection_bytes: 1 << 20, error: Error::TooManyRequests });
    let eviction = Arc::<Eviction>::default();
    let is_evicted = || std::future::poll_fn(|cx| eviction.poll(cx)).now_or_never().is_some();
    let mut charge = Account::new(&budget, of(0, 1), 0, eviction.clone()).charge();
    charge.require(100_000);
    for round in 1..10 {
        charge.require(100_000 - round);
        lock(&budget.0.permits).end_round();
        assert!(budget.take(of(0, 2), 1_000_000).is_err(), "it makes progress");
    }
    (0..10).for_each(|_| lock(&budget.0.permits).end_round());
    assert!(!is_evicted());
    assert!(budget.take(of(0, 2), 1_000_000).is_ok() && is_evicted());
}

#[test]
fn a_permit_can_grow() {
    let budget = Budget::new(Limits { bytes: 100, connection_bytes: 50, error: Error::TooManyRequests });
    let (permit, _revoked) = budget.take(of(0, 1), 10).expect("within the limit");
    assert_eq!((permit.resize(50), permit.resize(51)), (Ok(()), Err(Error::TooManyRequests)));
    assert_eq!((permit.resize(5), lock(&budget.0.permits).taken), (Ok(()), 5));
}

#[test]
fn only_transfers_that_have_outlived_much_change_end() {
    let budget = budget();
    let (mut old, work) = (budget.take(of(0, 1), 1).unwrap(), budget.keep(of(0, 1), 1).unwrap());
    budget.note_change(1);
    let mut recent = budget.take(of(0, 1), 1).unwrap();
    budget.note_change(100);
    assert_eq!(budget.end_outdated(), 1);
    assert_eq!(old.1.try_recv(), Ok(Error::TooManyRequests));
    assert!(recent.1.try_recv().is_err() && work.resize(2).is_ok());
}

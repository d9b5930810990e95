//! The leases that the leader renews in memory. Times are milliseconds of the lease clock.

use std::collections::{BTreeMap, BTreeSet};

use crate::state::lease::Leases;
use crate::types::LeaseId;
use crate::types::limits::{LEASE_GRACE_MS, MAX_TICK_RENEWALS};

/// Time for a client's first keep-alive, and by which later ones may be late.
const SLACK_MS: u64 = 750;
/// Longest time for which a revoked lease stays here.
const RECHECK_MS: u64 = 60_000;
/// Leases that one call of [`Delegated::retire`] looks at.
const MAX_CHECKS: usize = 4096;

#[derive(Default)]
pub(super) struct Delegated {
    /// Invariant: no entry of this leader's log gives one of these leases a deadline, unless a later one that is
    /// committed delegates it again. So every later leader gives it a whole TTL.
    active: BTreeMap<LeaseId, Renewal>,
    /// The active leases by `queued_ms`.
    queue: BTreeSet<(u64, LeaseId)>,
    /// Leases that a tick is returning, with their last renewal.
    returning: BTreeMap<LeaseId, u64>,
    /// What slow disks and links add to [`SLACK_MS`].
    pub delay_ms: u64,
}

#[derive(Clone, Copy, Default)]
struct Renewal {
    at_ms: u64,
    ttl_ms: u64,
    /// False for a lease that was only granted. Many are never renewed.
    is_kept_alive: bool,
    /// When to look at the lease next. A renewal does not postpone that, so that it need not change the queue.
    queued_ms: u64,
}

impl Renewal {
    /// The time at which renewals have ceased. Clients renew after a third or a half of the TTL.
    fn return_ms(self, delay_ms: u64) -> u64 {
        let interval_ms = if self.is_kept_alive { self.ttl_ms / 2 } else { 0 };
        self.at_ms + (interval_ms + SLACK_MS + delay_ms).min(self.ttl_ms + LEASE_GRACE_MS)
    }
}

impl Delegated {
    pub fn len(&self) -> usize {
        self.active.len() + self.returning.len()
    }

    /// In seconds. `None` unless the lease is active.
    pub fn active_ttl(&self, id: LeaseId) -> Option<i64> {
        self.active.get(&id).map(|renewal| (renewal.ttl_ms / 1000).cast_signed())
    }

    pub fn renewed_ms(&self, id: LeaseId) -> Option<u64> {
        self.active.get(&id).map(|renewal| renewal.at_ms).or_else(|| self.returning.get(&id).copied())
    }

    /// Restarts the TTL of a lease that is active, pending, or has just been delegated.
    pub fn renew(&mut self, id: LeaseId, ttl: i64, at_ms: u64, is_keep_alive: bool) {
        self.returning.remove(&id);
        let renewal = self.active.entry(id).or_insert(Renewal { queued_ms: u64::MAX, ..Renewal::default() });
        (renewal.at_ms, renewal.ttl_ms) = (renewal.at_ms.max(at_ms), ttl.max(0).cast_unsigned() * 1000);
        renewal.is_kept_alive |= is_keep_alive;
        let due_ms = renewal.return_ms(self.delay_ms).min(at_ms + RECHECK_MS);
        if due_ms < renewal.queued_ms {
            self.queue.remove(&(std::mem::replace(&mut renewal.queued_ms, due_ms), id));
            self.queue.insert((due_ms, id));
        }
        assert!(
            renewal.queued_ms <= renewal.at_ms + renewal.ttl_ms + LEASE_GRACE_MS,
            "a delegated lease is checked no later than it would expire"
        );
        self.assert_queued();
    }

    fn assert_queued(&self) {
        assert!(
            self.queue.len() == self.active.len() || mutant!(RenewalLosesTimer),
            "each active lease is queued exactly once"
        );
    }

    /// The earliest time at which a lease may have to be returned.
    pub fn next_check(&self) -> Option<u64> {
        self.queue.first().map(|(at_ms, _)| *at_ms)
    }

    /// Begins to return the leases whose renewals have ceased, and forgets those that have ended. `leases` must include
    /// all ticks so far. Of very many, it leaves some for the next call.
    pub fn retire(&mut self, leases: &Leases, now_ms: u64) {
        if leases.is_empty() {
            *self = Delegated::default();
        }
        let mut checks = 0..knob!(MAX_CHECKS, 16);
        while self.returning.len() < knob!(MAX_TICK_RENEWALS, 2)
            && checks.next().is_some()
            && self.next_check().is_some_and(|at_ms| at_ms <= now_ms)
            && let Some((due_ms, id)) = self.queue.pop_first()
        {
            let renewal = self.active.remove(&id).expect("a queued lease is active");
            assert_eq!(renewal.queued_ms, due_ms, "a lease knows its place in the queue");
            assert!(!self.returning.contains_key(&id), "a lease is never both active and being returned");
            let queued_ms = renewal.return_ms(self.delay_ms).min(now_ms + RECHECK_MS);
            match leases.get(id) {
                Some(_) if queued_ms > now_ms => {
                    self.active.insert(id, Renewal { queued_ms, ..renewal });
                    mutant!(RenewalLosesTimer => continue);
                    self.queue.insert((queued_ms, id));
                }
                Some(lease) => {
                    assert!(
                        lease.deadline().is_none() || mutant!(DeposedLeaderTicks),
                        "lease {id} is renewed in memory, but has a deadline"
                    );
                    sometimes!("a lease is returned after its last renewal", renewal.is_kept_alive);
                    self.returning.insert(id, renewal.at_ms);
                }
                None => {}
            }
        }
        self.assert_queued();
    }

    /// The leases for the next tick to return, with their last renewals.
    pub fn returning(&self) -> impl ExactSizeIterator<Item = (LeaseId, u64)> {
        self.returning.iter().map(|(id, at_ms)| (*id, *at_ms))
    }

    /// That tick has been applied.
    pub fn returned(&mut self) {
        self.returning.clear();
    }
}

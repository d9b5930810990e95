//! A model of the leases' deadlines on the replicated lease clock (src/node/lease/keeper/mod.rs).

use std::collections::BTreeMap;

/// Every deadline has this grace.
pub const GRACE_MS: u64 = 50;

/// The deadline of a lease that the leader renews in memory.
pub const DELEGATED: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimedLease {
    /// Seconds.
    pub ttl: i64,
    /// `None` until the first tick after the grant.
    pub deadline_ms: Option<u64>,
}

impl TimedLease {
    /// The time from a renewal to the deadline.
    fn span_ms(self) -> u64 {
        self.ttl.cast_unsigned() * 1000 + GRACE_MS
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTable {
    pub clock_ms: u64,
    /// Of the last tick.
    pub term: u64,
    pub by_id: BTreeMap<i64, TimedLease>,
}

impl LeaseTable {
    pub fn grant(&mut self, id: i64, ttl: i64) {
        self.by_id.insert(id, TimedLease { ttl, deadline_ms: None });
    }

    /// Applies a tick. Returns the leases that are due, in the order of their expiry.
    pub fn tick(&mut self, term: u64, clock_ms: u64, renewed: &[i64]) -> Vec<i64> {
        if term < self.term {
            return Vec::new();
        }
        let (renewed, returned) = crate::tick::lists(renewed);
        let restarts = term != self.term || returned.is_none();
        (self.term, self.clock_ms) = (term, self.clock_ms.max(clock_ms));
        for (id, lease) in &mut self.by_id {
            let (span_ms, last_renewal) =
                (lease.span_ms(), returned.iter().flatten().find(|(other, _)| other == id));
            let whole = Some(self.clock_ms + span_ms);
            lease.deadline_ms = match (lease.deadline_ms, last_renewal) {
                _ if renewed.contains(id) => {
                    if returned.is_some() {
                        Some(DELEGATED)
                    } else {
                        whole
                    }
                }
                (None, _) if returned.is_none() => whole,
                (Some(DELEGATED), _) if restarts => whole,
                (Some(DELEGATED), Some((_, renewed_ms))) => Some(renewed_ms + span_ms),
                (unchanged, _) => unchanged,
            };
        }
        let mut due: Vec<i64> = self.by_id.keys().copied().collect();
        due.retain(|id| self.by_id[id].deadline_ms.is_some_and(|ms| ms <= self.clock_ms));
        due.sort_by_key(|id| self.by_id[id].deadline_ms);
        due
    }

    /// The time until the deadline of `lease`.
    pub fn remaining_ms(&self, lease: TimedLease) -> u64 {
        lease
            .deadline_ms
            .filter(|ms| *ms != DELEGATED)
            .map_or(lease.span_ms(), |deadline| deadline.saturating_sub(self.clock_ms))
    }
}

//! The granted leases and the replicated clock that expires them.
//!
//! Deadlines are exact. Rounding them into slots would save little, and would hide bugs from the TTL checks.

use std::num::NonZeroU64;

use im::{OrdMap, OrdSet};

use super::keys::Keys;
use super::verdicts::Question;
use crate::types::limits::{LEASE_GRACE_MS, MAX_LEASE_TTL_S};
use crate::types::{Error, KeyRange, KeyValue, LeaseId, LeaseRecord, RangeEnd};

/// One lease.
#[derive(Clone, Debug)]
pub struct Lease {
    ttl: i64,
    /// `None` while the lease is pending, and [`LeaseRecord::DELEGATED`] while it is delegated.
    deadline: Option<NonZeroU64>,
    /// The lease's time in [`Leases::queue`], 0 while it is pending. Invariant: `queued_at <= deadline`.
    queued_at: u64,
    keys: Keys,
}

impl Lease {
    /// Granted TTL in seconds.
    pub fn ttl(&self) -> i64 {
        self.ttl
    }

    /// Expiry time in milliseconds of the lease clock; `None` while the lease is pending or delegated.
    pub fn deadline(&self) -> Option<u64> {
        self.deadline.map(NonZeroU64::get).filter(|_| !self.is_delegated())
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.deadline.is_none()
    }

    pub(crate) fn is_delegated(&self) -> bool {
        self.queued_at == LeaseRecord::DELEGATED
    }

    /// The records of the attached keys, in key order.
    pub fn keys(&self) -> impl Iterator<Item = &KeyValue> {
        self.keys.iter()
    }

    /// The number and the length of its keys.
    pub(crate) fn attached(&self) -> Attached {
        Attached { keys: self.keys.len() as u64, key_bytes: self.keys.key_bytes() }
    }

    /// Whether all keys are permitted. `reach` gets keys in ascending order, and returns an end up to which the keys from
    /// that one on are permitted, or `None` if it is not. `question` must determine which keys those are.
    pub(crate) fn is_permitted<'a>(
        &self,
        question: Question,
        reach: impl FnMut(&[u8]) -> Option<RangeEnd<'a>>,
    ) -> bool {
        self.keys.are_permitted(question, reach)
    }

    /// The lease as it is stored.
    pub fn record(&self, id: LeaseId) -> LeaseRecord {
        LeaseRecord { id, ttl: self.ttl, deadline: self.deadline.map(NonZeroU64::get) }
    }

    /// The deadline if the TTL starts at `clock`.
    pub(crate) fn deadline_from(&self, clock: u64) -> u64 {
        let ttl_ms = u64::try_from(self.ttl).unwrap_or(0).saturating_mul(1000);
        clock.saturating_add(ttl_ms).saturating_add(LEASE_GRACE_MS).min(LeaseRecord::DELEGATED - 1)
    }
}

/// The keys of one lease, or of all.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Attached {
    pub keys: u64,
    pub key_bytes: u64,
}

impl Attached {
    fn add(&mut self, record: &KeyValue) {
        self.keys += 1;
        self.key_bytes += record.key().len() as u64;
    }

    fn remove(&mut self, record: &KeyValue) {
        self.keys -= 1;
        self.key_bytes -= record.key().len() as u64;
    }
}

/// All leases. A clone copies a few pointers.
#[derive(Clone, Debug, Default)]
pub struct Leases {
    /// The lease clock in milliseconds. Never decreases.
    clock: u64,
    /// The term of the last tick. Never decreases.
    term: u64,
    by_id: OrdMap<LeaseId, Lease>,
    /// Running leases by `(queued_at, id)`, each once. A renewal changes only the deadline, not the
    /// queue: once the clock reaches `queued_at`, [`Leases::first_due`] moves the lease to its deadline.
    /// Delegated leases come last.
    queue: OrdSet<(u64, LeaseId)>,
    /// Leases that no tick has started or delegated. Invariant: each lease is either here or in `queue`.
    pending: OrdSet<LeaseId>,
    /// Invariant: counts the keys in `by_id`.
    attached: Attached,
}

impl Leases {
    /// The lease clock in milliseconds.
    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// The term of the last tick.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Whether there are no leases.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Number of leases.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// The keys of all leases.
    pub(crate) fn attached(&self) -> Attached {
        self.attached
    }

    /// Whether any lease is pending.
    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The clock value at which the next tick has leases to expire or to move to their deadlines. No
    /// lease expires earlier. `None` if no lease is running.
    pub fn next_check(&self) -> Option<u64> {
        self.queue.get_min().map(|(at, _)| *at).filter(|at| *at != LeaseRecord::DELEGATED)
    }

    /// The lease `id`.
    pub fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.by_id.get(&id)
    }

    /// All leases, by id.
    pub fn iter(&self) -> impl Iterator<Item = (LeaseId, &Lease)> {
        self.by_id.iter().map(|(id, lease)| (*id, lease))
    }

    /// The leases from `id` on, by id.
    pub fn from(&self, id: LeaseId) -> impl Iterator<Item = (LeaseId, &Lease)> {
        self.by_id.range(id..).map(|(id, lease)| (*id, lease))
    }

    /// The ids in order of expiry (etcd:L7). Pending and delegated leases count as if they started now.
    pub fn by_expiry(&self) -> Vec<LeaseId> {
        self.by_expiry_with(|_| self.clock)
    }

    /// The same, but those leases have started when the clock was `start`.
    pub(crate) fn by_expiry_with(&self, start: impl Fn(LeaseId) -> u64) -> Vec<LeaseId> {
        let end = |id, lease: &Lease| lease.deadline().unwrap_or_else(|| lease.deadline_from(start(id)));
        let mut all: Vec<(u64, LeaseId)> = self.iter().map(|(id, lease)| (end(id, lease), id)).collect();
        mutant!(LeasesListedById if !all.is_sorted() => return self.by_id.keys().copied().collect());
        all.sort_unstable();
        all.into_iter().map(|(_, id)| id).collect()
    }

    /// The remaining time of `lease` in milliseconds at `clock`; the whole TTL while it has no deadline.
    pub fn remaining_ms(lease: &Lease, clock: u64) -> u64 {
        let end = lease.deadline().unwrap_or_else(|| lease.deadline_from(clock));
        end.saturating_sub(clock).saturating_sub(LEASE_GRACE_MS)
    }

    /// Adds a lease (etcd:L1, etcd:L2). The id 0 means "no lease" and cannot be granted.
    pub fn grant(&mut self, id: LeaseId, ttl: i64) -> Result<(), Error> {
        if id == 0 {
            return Err(Error::LeaseNotFound);
        }
        if ttl > MAX_LEASE_TTL_S {
            return Err(Error::LeaseTtlTooLarge);
        }
        if self.by_id.contains_key(&id) {
            return Err(Error::LeaseExists);
        }
        self.by_id.insert(id, Lease { ttl, deadline: None, queued_at: 0, keys: Keys::None });
        self.pending.insert(id);
        Ok(())
    }

    /// Removes and returns a lease. The caller deletes its keys (etcd:L4).
    pub fn revoke(&mut self, id: LeaseId) -> Result<Lease, Error> {
        let lease = self.by_id.remove(&id).ok_or(Error::LeaseNotFound)?;
        match lease.deadline {
            Some(_) => drop(self.queue.remove(&(lease.queued_at, id))),
            None => drop(self.pending.remove(&id)),
        }
        self.attached.keys -= lease.attached().keys;
        self.attached.key_bytes -= lease.attached().key_bytes;
        Ok(lease)
    }

    /// Forgets all but the first `count` keys of a lease, and returns a range with all of them if it had more. Only for
    /// a copy that is thrown away, because [`Leases::attached`] still counts them.
    pub(crate) fn keep_first_keys(&mut self, id: LeaseId, count: usize) -> Option<KeyRange> {
        assert!(count > 0, "the end of a lease with keys takes a revision");
        let lease = self.by_id.get_mut(&id).filter(|lease| lease.keys.len() > count)?;
        let all = std::mem::take(&mut lease.keys);
        let (first, last) = (all.iter().next()?.key(), all.iter().next_back()?.key());
        let range = KeyRange::new(first.to_vec(), [last, &[0]].concat());
        all.iter().take(count).for_each(|record| lease.keys.insert(record.clone()));
        Some(range)
    }

    /// Attaches the record's key to the record's lease, if it names one. Returns false if that lease
    /// does not exist.
    pub fn attach(&mut self, record: &KeyValue) -> bool {
        let id = record.fields().lease;
        if id == 0 {
            return true;
        }
        let Some(lease) = self.by_id.get_mut(&id) else { return false };
        let before = lease.keys.len();
        lease.keys.insert(record.clone());
        if lease.keys.len() > before {
            self.attached.add(record);
        }
        true
    }

    /// Detaches the record's key from the record's lease (etcd:P8, etcd:L13).
    pub fn detach(&mut self, record: &KeyValue) {
        let id = record.fields().lease;
        if id != 0
            && let Some(lease) = self.by_id.get_mut(&id)
        {
            let before = lease.keys.len();
            lease.keys.remove(record.key());
            if lease.keys.len() < before {
                self.attached.remove(record);
            }
        }
    }
}

/// The lease clock.
impl Leases {
    /// Advances the clock. Errors: NotLeader for a tick of an earlier term than the last one.
    pub fn advance(&mut self, term: u64, clock: u64) -> Result<(), Error> {
        if term < self.term && !mutant!(DeposedLeaderTicks) {
            return Err(Error::NotLeader);
        }
        self.term = term;
        self.clock = self.clock.max(clock);
        Ok(())
    }

    /// Gives a lease its whole TTL and `extra_ms`. Returns the lease as it was stored before and is stored now.
    pub(crate) fn restart(&mut self, id: LeaseId, extra_ms: u64) -> Option<(LeaseRecord, LeaseRecord)> {
        let deadline = self.by_id.get(&id)?.deadline_from(self.clock.saturating_add(extra_ms));
        self.set_deadline(id, deadline)
    }

    /// Delegates a lease to the leader, unless it had expired when the clock was `before`. Returns the same.
    pub(crate) fn delegate(&mut self, id: LeaseId, before: u64) -> Option<(LeaseRecord, LeaseRecord)> {
        self.by_id.get(&id).filter(|lease| lease.deadline().is_none_or(|deadline| deadline > before))?;
        self.set_deadline(id, LeaseRecord::DELEGATED)
    }

    /// Takes back a delegated lease that was last renewed at `renewed_ms`. Returns the same. If its id has been granted
    /// again meanwhile, that lease is pending and stays so.
    pub(crate) fn take_back(&mut self, id: LeaseId, renewed_ms: u64) -> Option<(LeaseRecord, LeaseRecord)> {
        let deadline = self.by_id.get(&id).filter(|lease| lease.is_delegated())?.deadline_from(renewed_ms);
        self.set_deadline(id, deadline)
    }

    /// Makes a lease pending again. Returns the same.
    pub(crate) fn make_pending(&mut self, id: LeaseId) -> Option<(LeaseRecord, LeaseRecord)> {
        self.set_deadline(id, 0)
    }

    fn set_deadline(&mut self, id: LeaseId, deadline: u64) -> Option<(LeaseRecord, LeaseRecord)> {
        let lease = self.by_id.get_mut(&id)?;
        let old = lease.record(id);
        self.pending.remove(&id);
        self.queue.remove(&(lease.queued_at, id));
        (lease.deadline, lease.queued_at) = (NonZeroU64::new(deadline), deadline);
        match lease.deadline {
            Some(_) => drop(self.queue.insert((deadline, id))),
            None => drop(self.pending.insert(id)),
        }
        Some((old, lease.record(id)))
    }

    pub(crate) fn pending(&self) -> impl Iterator<Item = LeaseId> {
        self.pending.iter().copied()
    }

    pub(crate) fn delegated(&self) -> impl Iterator<Item = LeaseId> {
        self.queue.iter().rev().take_while(|(at, _)| *at == LeaseRecord::DELEGATED).map(|(_, id)| *id)
    }

    /// Takes the pending leases, by id. The caller must start each with [`Leases::renew`].
    pub fn take_pending(&mut self) -> Vec<LeaseId> {
        std::mem::take(&mut self.pending).into_iter().collect()
    }

    /// Restarts the TTL of a lease, unless the lease had expired when the clock was `before`. Returns
    /// the lease as it was stored before and is stored now.
    pub fn renew(&mut self, id: LeaseId, before: u64) -> Option<(LeaseRecord, LeaseRecord)> {
        let clock = self.clock;
        let lease = self.by_id.get_mut(&id)?;
        let old = lease.record(id);
        if old.deadline.is_some_and(|deadline| deadline <= before) {
            return None;
        }
        // After a takeover from etcd a deadline is more than a TTL away.
        let deadline = lease.deadline_from(clock).max(old.deadline.unwrap_or(0));
        lease.deadline = NonZeroU64::new(deadline);
        if old.deadline.is_none() {
            lease.queued_at = deadline;
            self.queue.insert((deadline, id));
        }
        mutant!(RenewalLosesTimer => if old.deadline == Some(deadline) {
            self.queue.remove(&(lease.queued_at, id));
        });
        Some((old, LeaseRecord { deadline: Some(deadline), ..old }))
    }

    /// The lease with the earliest deadline, if the clock has reached it.
    pub fn first_due(&mut self) -> Option<LeaseId> {
        while let Some(&(at, id)) = self.queue.get_min().filter(|(at, _)| *at <= self.clock) {
            let Some(lease) = self.by_id.get_mut(&id) else { unreachable!("lease {id} is due and gone") };
            match lease.deadline() {
                Some(deadline) if deadline > at => {
                    lease.queued_at = deadline;
                    self.queue.remove(&(at, id));
                    self.queue.insert((deadline, id));
                }
                _ => return Some(id),
            }
        }
        None
    }
}

/// Checkpoints.
impl Leases {
    /// All leases as they are stored, by id.
    pub fn records(&self) -> impl Iterator<Item = LeaseRecord> {
        self.iter().map(|(id, lease)| lease.record(id))
    }

    /// Restores leases without their keys. Errors: the id of a repeated or invalid lease.
    pub fn restore(
        clock: u64,
        term: u64,
        records: impl IntoIterator<Item = LeaseRecord>,
    ) -> Result<Leases, LeaseId> {
        let mut leases = Leases { clock, term, ..Leases::default() };
        for LeaseRecord { id, ttl, deadline } in records {
            leases.grant(id, ttl).map_err(|_| id)?;
            if let Some(deadline) = deadline {
                leases.pending.remove(&id);
                let lease = leases.by_id.get_mut(&id).ok_or(id)?;
                lease.deadline = Some(NonZeroU64::new(deadline).ok_or(id)?);
                lease.queued_at = deadline;
                leases.queue.insert((deadline, id));
            }
        }
        Ok(leases)
    }

    /// Checks the invariants of the fields.
    #[cfg(any(test, mutants))]
    pub(crate) fn check_invariants(&self) {
        let mut attached = Attached::default();
        self.iter().flat_map(|(_, lease)| lease.keys()).for_each(|record| attached.add(record));
        assert_eq!((self.attached.keys, self.attached.key_bytes), (attached.keys, attached.key_bytes));
        assert_eq!(self.queue.len() + self.pending.len(), self.by_id.len());
        for (id, lease) in self.iter() {
            let lengths = lease.keys().map(|record| record.key().len() as u64);
            assert_eq!((lease.keys.len(), lease.keys.key_bytes()), (lease.keys().count(), lengths.sum()));
            match lease.record(id).deadline {
                Some(deadline) => {
                    assert!(lease.queued_at <= deadline && self.queue.contains(&(lease.queued_at, id)));
                }
                None => assert!(self.pending.contains(&id)),
            }
        }
    }
}

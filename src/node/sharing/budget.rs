//! Bounds on the memory that requests and responses take, shared fairly between clients.
//!
//! A client may take all memory that nobody else needs. When a budget is used up, the client that holds most
//! gives way: it loses permits to clients that hold half as much or less. Users share first, then the connections
//! of each user.
//!
//! By that rule alone, a flood of new requests would push out each one that is nearly complete, and none would finish.
//! So the oldest transfers are protected, and may grow at the cost of the newest.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use super::Origin;
use super::eviction::Tenant;
use crate::runtime::channel::{Notify, oneshot};
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::Ordering;
use crate::runtime::{Runtime, lock};
use crate::types::{Error, Gauges};

/// Rounds without progress after which a permit ends.
const IDLE_ROUNDS: u32 = 4;

/// Memory for one purpose. Clones share it.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    limits: Limits,
    permits: Mutex<Permits>,
    /// Notified when the first permit is taken.
    started: Notify,
}

/// The limits of a [`Budget`].
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum of all permits together. One permit alone may exceed it.
    pub bytes: usize,
    /// Maximum of one connection.
    pub connection_bytes: usize,
    /// The error beyond these limits.
    pub error: Error,
}

#[derive(Debug, Default)]
struct Permits {
    /// Invariant: the sum of the bytes of all permits.
    taken: usize,
    /// A limit below that of the budget, while the machine is short of memory.
    ceiling: Option<usize>,
    /// Number of permits that are not dropped yet, also revoked ones.
    held: usize,
    last_number: u64,
    /// Counts the rounds of [`Budget::end_idle`].
    round: u32,
    /// The sum of all [`Budget::note_change`].
    changed_bytes: u64,
    /// Invariant: no share is empty.
    shares: BTreeMap<Origin, Share>,
}

#[derive(Debug, Default)]
struct Share {
    /// Invariant: the sum of the bytes of `permits`.
    bytes: usize,
    permits: BTreeMap<u64, Entry>,
}

#[derive(Debug)]
struct Entry {
    bytes: usize,
    /// Round of the last progress.
    active: u32,
    /// [`Permits::changed_bytes`] when the permit was taken.
    changed_before: u64,
    holder: Holder,
}

/// Who holds a permit, which decides how it ends early.
#[derive(Debug)]
pub(super) enum Holder {
    /// A request or response on its way. It fails if it stalls or must give way.
    Transfer(oneshot::Sender<Error>),
    /// A connection. It may be idle for any time, and is closed if it must give way.
    Connection(Arc<Tenant>),
    /// Work that has its own deadline and cannot be undone.
    Work,
}

/// What may be done to get memory that is not free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgency {
    /// Nothing: the caller can wait.
    Patient,
    /// Clients with more than their share give way.
    Fair,
    /// The limit is exceeded.
    Forced,
}

/// Completes with a reason when a permit is revoked, and with an error when it is dropped.
pub type Revoked = oneshot::Receiver<Error>;

/// A part of a budget, which is released on drop.
#[derive(Debug)]
pub struct Permit {
    budget: Budget,
    origin: Origin,
    number: u64,
}

impl Budget {
    pub fn new(limits: Limits) -> Self {
        Budget(Arc::new(Shared { limits, permits: Mutex::default(), started: Notify::new() }))
    }

    /// Adds the gauge of the budget. It is not zero while a revoked permit is still held.
    pub fn gauges(&self, name: &'static str, gauges: &mut Gauges) {
        let permits = lock(&self.0.permits);
        gauges.add(name, permits.taken.max(permits.held)).limit(self.0.limits.bytes);
    }

    /// Takes `bytes`. Whoever holds the permit must end when it is revoked. Errors: the one of the limits.
    pub fn take(&self, origin: Origin, bytes: usize) -> Result<(Permit, Revoked), Error> {
        let (revoke, revoked) = oneshot::channel();
        Ok((self.take_for(Holder::Transfer(revoke), origin, bytes, Urgency::Fair)?, revoked))
    }

    /// Takes `bytes` for good: see [`Permit::keep`]. Errors: the one of the limits.
    pub(crate) fn keep(&self, origin: Origin, bytes: usize) -> Result<Permit, Error> {
        self.take_for(Holder::Work, origin, bytes, Urgency::Fair)
    }

    pub(super) fn take_for(
        &self,
        holder: Holder,
        origin: Origin,
        bytes: usize,
        urgency: Urgency,
    ) -> Result<Permit, Error> {
        let mut permits = lock(&self.0.permits);
        permits.make_space(&self.0.limits, origin, bytes, urgency)?;
        if permits.taken == 0 {
            self.0.started.notify_one();
        }
        permits.held += 1;
        permits.last_number += 1;
        let (number, active, changed_before) = (permits.last_number, permits.round, permits.changed_bytes);
        permits.taken += bytes;
        permits.assert_fits(&self.0.limits, bytes, urgency);
        let share = permits.shares.entry(origin).or_default();
        share.bytes += bytes;
        share.permits.insert(number, Entry { bytes, active, changed_before, holder });
        Ok(Permit { budget: self.clone(), origin, number })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.limits.bytes
    }

    pub(super) fn connection_bytes(&self) -> usize {
        self.0.limits.connection_bytes
    }

    /// Whether less than a quarter of the budget would be left after `more_bytes`.
    pub(super) fn is_crowded(&self, more_bytes: usize) -> bool {
        let permits = lock(&self.0.permits);
        permits.taken.saturating_add(more_bytes) > permits.limit(&self.0.limits) / 4 * 3
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        let permits = lock(&self.0.permits);
        permits.taken > permits.limit(&self.0.limits)
    }

    /// Until the next call, lets the permits grow by `more_bytes` at most, or to `min_bytes`.
    pub(super) fn restrict(&self, more_bytes: usize, min_bytes: usize) {
        let mut permits = lock(&self.0.permits);
        permits.ceiling = Some(permits.taken.saturating_add(more_bytes).max(min_bytes));
    }

    /// Notes that `bytes` of the state in memory have changed. A response keeps the state that it began with, so each
    /// one under way may now keep that much more alive.
    pub(crate) fn note_change(&self, bytes: u64) {
        lock(&self.0.permits).changed_bytes += bytes;
    }

    /// Revokes the oldest transfers, until the others have outlived no more change than the size of the budget.
    /// Returns their number.
    pub(crate) fn end_outdated(&self) -> usize {
        let (limits, mut permits) = (self.0.limits, lock(&self.0.permits));
        let oldest = permits.changed_bytes.saturating_sub(limits.bytes as u64);
        permits.revoke_transfers(limits.error, |entry| entry.changed_before < oldest)
    }

    /// Revokes permits that made no progress for `time`, or up to a quarter longer.
    pub async fn end_idle<R: Runtime>(self, time: Duration) -> Infallible {
        loop {
            while lock(&self.0.permits).shares.is_empty() {
                self.0.started.notified().await;
            }
            R::sleep(time / IDLE_ROUNDS).await;
            lock(&self.0.permits).end_round();
        }
    }
}

impl Permit {
    /// Changes the size of the permit. Errors: the one of the limits, also if the permit was revoked.
    pub fn resize(&self, bytes: usize) -> Result<(), Error> {
        self.resize_with(bytes, Urgency::Fair)
    }

    /// Like [`Permit::resize`], but newer transfers give way first.
    pub(crate) fn grow(&self, bytes: usize) -> Result<(), Error> {
        lock(&self.budget.0.permits).revoke_newer(self, bytes);
        self.resize(bytes)
    }

    /// Like [`Permit::resize`], but nobody gives way.
    pub(crate) fn resize_if_free(&self, bytes: usize) -> Result<(), Error> {
        self.resize_with(bytes, Urgency::Patient)
    }

    pub(super) fn resize_with(&self, bytes: usize, urgency: Urgency) -> Result<(), Error> {
        let limits = &self.budget.0.limits;
        let mut permits = lock(&self.budget.0.permits);
        let before = permits.entry(self).map(|entry| entry.bytes).ok_or(limits.error)?;
        if bytes > before {
            permits.make_space(limits, self.origin, bytes - before, urgency)?;
            assert!(permits.entry(self).is_some(), "a permit never gives way to itself");
        }
        permits.taken = permits.taken + bytes - before;
        if bytes > before {
            permits.assert_fits(limits, bytes, urgency);
        }
        let share = permits.shares.get_mut(&self.origin).ok_or(limits.error)?;
        share.bytes = share.bytes + bytes - before;
        share.permits.get_mut(&self.number).ok_or(limits.error)?.bytes = bytes;
        Ok(())
    }

    /// From now on, the permit is neither revoked nor timed. Errors: the one of the limits if it was revoked.
    pub(crate) fn keep(&self) -> Result<(), Error> {
        let mut permits = lock(&self.budget.0.permits);
        permits.entry(self).map(|entry| entry.holder = Holder::Work).ok_or(self.budget.0.limits.error)
    }

    /// Notes that the client makes progress.
    pub fn touch(&self) {
        let mut permits = lock(&self.budget.0.permits);
        let round = permits.round;
        if let Some(entry) = permits.entry(self) {
            entry.active = round;
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        // Dropped after the lock is released, because it wakes a task.
        let _removed = {
            let mut permits = lock(&self.budget.0.permits);
            permits.held -= 1;
            permits.remove(self.origin, self.number)
        };
    }
}

impl Permits {
    /// After a permit has grown to `bytes`.
    fn assert_fits(&self, limits: &Limits, bytes: usize, urgency: Urgency) {
        assert!(
            self.taken <= self.limit(limits) || self.taken == bytes || urgency == Urgency::Forced,
            "a permit exceeds the budget only if it is alone or forced"
        );
    }

    fn entry(&mut self, permit: &Permit) -> Option<&mut Entry> {
        self.shares.get_mut(&permit.origin)?.permits.get_mut(&permit.number)
    }

    fn remove(&mut self, origin: Origin, number: u64) -> Option<Entry> {
        let share = self.shares.get_mut(&origin)?;
        let entry = share.permits.remove(&number)?;
        share.bytes -= entry.bytes;
        self.taken -= entry.bytes;
        if share.permits.is_empty() {
            assert_eq!(share.bytes, 0, "a share without permits holds no memory");
            self.shares.remove(&origin);
        }
        assert!(!self.shares.is_empty() || self.taken == 0, "a budget without permits is entirely free");
        Some(entry)
    }

    fn revoke(&mut self, origin: Origin, number: u64, reason: Error) {
        match self.remove(origin, number).map(|entry| entry.holder) {
            // Fails if the holder of the permit is ending.
            Some(Holder::Transfer(revoke)) => drop(revoke.send(reason)),
            Some(Holder::Connection(tenant)) => tenant.eviction.begin(),
            Some(Holder::Work) | None => unreachable!("only live transfers and connections are revoked"),
        }
    }

    fn limit(&self, limits: &Limits) -> usize {
        self.ceiling.map_or(limits.bytes, |ceiling| ceiling.min(limits.bytes))
    }

    /// Revokes permits of clients that hold more than `origin`, until `bytes` are free.
    fn make_space(
        &mut self,
        limits: &Limits,
        origin: Origin,
        bytes: usize,
        urgency: Urgency,
    ) -> Result<(), Error> {
        if urgency == Urgency::Forced {
            return Ok(());
        }
        let held = self.shares.get(&origin).map_or(0, |share| share.bytes);
        if held > 0 && held.saturating_add(bytes) > limits.connection_bytes {
            return Err(limits.error);
        }
        while self.taken > 0 && self.taken.saturating_add(bytes) > self.limit(limits) {
            if urgency == Urgency::Patient {
                return Err(limits.error);
            }
            let found = self.dispensable(limits, origin, bytes).or_else(|| self.idle_connection(origin));
            let (from, number) = found.ok_or(limits.error)?;
            self.revoke(from, number, limits.error);
        }
        Ok(())
    }

    /// Revokes the newest transfers until `permit` can have `bytes`: those of its connection, or of its user if it is
    /// protected.
    fn revoke_newer(&mut self, permit: &Permit, bytes: usize) {
        let (limits, origin) = (&permit.budget.0.limits, permit.origin);
        let Some(more @ 1..) = self.entry(permit).map(|entry| bytes.saturating_sub(entry.bytes)) else {
            return;
        };
        loop {
            let is_own_limit = self.shares[&origin].bytes + more > limits.connection_bytes;
            if !is_own_limit
                && (self.taken + more <= self.limit(limits) || permit.number > self.last_protected(limits))
            {
                return;
            }
            let newer = self.entries().filter(|(from, number, entry)| {
                let competes = if is_own_limit { *from == origin } else { from.user == origin.user };
                competes && *number > permit.number && matches!(entry.holder, Holder::Transfer(_))
            });
            let Some((from, number, _)) = newer.max_by_key(|(_, number, _)| *number) else { return };
            self.revoke(from, number, limits.error);
        }
    }

    /// The number of the newest protected transfer. They make progress, and fill half the budget at most.
    fn last_protected(&self, limits: &Limits) -> u64 {
        let moving = self.entries().filter(|(.., entry)| entry.is_moving(self.round));
        let by_age: BTreeMap<u64, usize> = moving.map(|(_, number, entry)| (number, entry.bytes)).collect();
        let fitting = by_age.into_iter().scan(self.limit(limits) / 2, |left, (number, bytes)| {
            *left = left.checked_sub(bytes)?;
            Some(number)
        });
        fitting.last().unwrap_or(0)
    }

    /// The permit that gives way to `bytes` more for `origin`: one of a client that holds twice as much, or as much
    /// without making progress.
    fn dispensable(&self, limits: &Limits, origin: Origin, bytes: usize) -> Option<(Origin, u64)> {
        let mut users = BTreeMap::new();
        for (holder, share) in &self.shares {
            *users.entry(holder.user).or_insert(0) += share.bytes;
        }
        let of_user = users.get(&origin.user).copied().unwrap_or(0) + bytes;
        let of_connection = self.shares.get(&origin).map_or(0, |share| share.bytes) + bytes;
        let (user, most) = users.into_iter().max_by_key(|(_, bytes)| *bytes)?;
        let holders = self.shares.iter().filter(|(holder, _)| holder.user == user && **holder != origin);
        let last_protected = if user == origin.user { self.last_protected(limits) } else { 0 };
        // A connection keeps only one protected transfer, or the first to come could take half the budget for good.
        let holders = holders.filter(|(_, share)| {
            let mut permits = share.revocable().enumerate();
            permits.any(|(at, (number, entry))| {
                at > 0 || *number > last_protected || !entry.is_moving(self.round)
            })
        });
        let (from, share) = holders.max_by_key(|(_, share)| share.bytes)?;
        let (number, entry) =
            share.revocable().min_by_key(|(number, entry)| (entry.active, Reverse(**number)))?;
        let (held, needed) = if user == origin.user { (share.bytes, of_connection) } else { (most, of_user) };
        (held >= 2 * needed || held >= needed && entry.is_idle(self.round)).then_some((*from, *number))
    }

    /// The largest connection without progress. It has no timeout, so it must not keep out even a larger one.
    fn idle_connection(&self, origin: Origin) -> Option<(Origin, u64)> {
        let entries = self.entries().filter(|(from, _, entry)| {
            *from != origin && matches!(entry.holder, Holder::Connection(_)) && entry.is_idle(self.round)
        });
        entries.max_by_key(|(.., entry)| entry.bytes).map(|(from, number, _)| (from, number))
    }

    fn entries(&self) -> impl Iterator<Item = (Origin, u64, &Entry)> {
        let shares = self.shares.iter();
        shares
            .flat_map(|(origin, share)| share.permits.iter().map(|(number, entry)| (*origin, *number, entry)))
    }

    fn end_round(&mut self) {
        let bytes: usize = self.entries().map(|(.., entry)| entry.bytes).sum();
        assert_eq!(self.taken, bytes, "the memory taken from a budget is the sum of its permits");
        assert!(self.entries().count() <= self.held, "a dropped permit leaves its budget");
        self.round += 1;
        let round = self.round;
        for entry in self.shares.values_mut().flat_map(|share| share.permits.values_mut()) {
            if let Holder::Connection(tenant) = &entry.holder
                && tenant.has_progressed.swap(false, Ordering::Relaxed)
            {
                entry.active = round - 1;
            }
        }
        self.revoke_transfers(Error::Timeout, |entry| round - entry.active > IDLE_ROUNDS);
    }

    fn revoke_transfers(&mut self, reason: Error, must_end: impl Fn(&Entry) -> bool) -> usize {
        let ending: Vec<(Origin, u64)> = self
            .entries()
            .filter(|(.., entry)| matches!(entry.holder, Holder::Transfer(_)) && must_end(entry))
            .map(|(origin, number, _)| (origin, number))
            .collect();
        for (origin, number) in &ending {
            self.revoke(*origin, *number, reason);
        }
        ending.len()
    }
}

impl Share {
    fn revocable(&self) -> impl Iterator<Item = (&u64, &Entry)> {
        self.permits.iter().filter(|(_, entry)| !matches!(entry.holder, Holder::Work))
    }
}

impl Entry {
    fn is_moving(&self, round: u32) -> bool {
        matches!(self.holder, Holder::Transfer(_)) && !self.is_idle(round)
    }

    fn is_idle(&self, round: u32) -> bool {
        match &self.holder {
            // Closing it costs more than failing one transfer, so it gets a whole round.
            Holder::Connection(tenant) => {
                self.active + 1 < round && !tenant.has_progressed.load(Ordering::Relaxed)
            }
            _ => self.active < round,
        }
    }
}

#[cfg(test)]
mod tests;

//! Lease commands: grant, revoke, and the ticks of the lease clock.

use super::State;
use super::digest;
use crate::mvcc::Write;
use crate::types::limits::{MAX_TICK_EXPIRED_KEYS, MAX_TICK_EXPIRIES};
use crate::types::{Error, Event, LeaseId, LeaseTick, LeaseTickResponse, Response};

impl State {
    pub(super) fn grant(&mut self, id: LeaseId, ttl: i64) -> Result<Response, Error> {
        self.leases.grant(id, ttl)?;
        if let Some(lease) = self.leases.get(id) {
            self.accumulators.add(digest::lease(&lease.record(id)));
        }
        self.touched_leases.push(id);
        Ok(Response::Done)
    }

    /// Removes the lease and deletes its keys, in key order under one revision (etcd:L4, etcd:W26).
    pub(super) fn revoke(&mut self, id: LeaseId, write: &mut Write) -> Result<Response, Error> {
        let lease = self.leases.revoke(id)?;
        self.accumulators.remove(digest::lease(&lease.record(id)));
        self.touched_leases.push(id);
        for record in lease.keys() {
            self.store.delete(write, record.key());
        }
        Ok(Response::Done)
    }

    /// Advances the lease clock. Then, in this order: starts pending leases, renews leases, and expires
    /// the leases that are due, each under its own revision. Expiries are limited; the next tick
    /// continues with the rest.
    pub(super) fn tick(&mut self, tick: &LeaseTick, events: &mut Vec<Event>) -> Result<Response, Error> {
        let before = self.leases.clock();
        self.leases.advance(tick.term, tick.clock_ms)?;
        self.tick_v2();
        let pending = self.leases.take_pending();
        for id in &pending {
            self.renew(*id, before);
        }
        mutant!(KeysGoBeforeLease => return super::mutants::tick_keys_first(self, tick, before, events));
        let ttls = tick.renewed.iter().map(|id| self.renew(*id, before)).collect();
        mutant!(FreshLeaseUnknown => let ttls = super::mutants::without_pending(ttls, tick, &pending));
        let expired = self.expire(events);
        Ok(Response::LeaseTick(LeaseTickResponse { ttls, expired }))
    }

    /// Restarts the TTL of a lease, unless it had expired when the clock was `before`. Returns the
    /// granted TTL, 0 if there is no such lease.
    pub(super) fn renew(&mut self, id: LeaseId, before: u64) -> i64 {
        let Some((old, new)) = self.leases.renew(id, before) else { return 0 };
        self.accumulators.remove(digest::lease(&old));
        self.accumulators.add(digest::lease(&new));
        self.touched_leases.push(id);
        new.ttl
    }

    /// Gives all leases of an imported state their whole TTL and `extra_ms`.
    pub(crate) fn restart_leases(&mut self, extra_ms: u64) {
        let ids: Vec<LeaseId> = self.leases.iter().map(|(id, _)| id).collect();
        for (old, new) in ids.into_iter().filter_map(|id| self.leases.restart(id, extra_ms)) {
            self.accumulators.remove(digest::lease(&old));
            self.accumulators.add(digest::lease(&new));
        }
    }

    /// Whether a tick goes on after it has expired so many leases and keys.
    fn expires_more(leases: usize, keys: usize) -> bool {
        leases < MAX_TICK_EXPIRIES && keys < MAX_TICK_EXPIRED_KEYS
    }

    /// The leases that `tick` ends if it is applied next. Empty if no lease has a key.
    pub(super) fn expiring(&self, tick: &LeaseTick) -> Vec<LeaseId> {
        let (before, mut expiring, mut keys) = (self.leases.clock(), Vec::new(), 0);
        let may_expire = self.leases.next_check().is_some_and(|at| at <= tick.clock_ms.max(before));
        if !may_expire || self.leases.attached().keys == 0 {
            return expiring;
        }
        let mut leases = self.leases.clone();
        if leases.advance(tick.term, tick.clock_ms).is_err() {
            return expiring;
        }
        while State::expires_more(expiring.len(), keys)
            && let Some(id) = leases.first_due()
        {
            leases.keep_first_keys(id, MAX_TICK_EXPIRED_KEYS);
            let lease = leases.revoke(id).expect("a due lease exists");
            if lease.deadline() <= Some(before) || !tick.renewed.contains(&id) {
                expiring.push(id);
                keys += lease.keys().count();
            }
        }
        expiring
    }

    /// Expires due leases within the limits of one tick.
    pub(super) fn expire(&mut self, events: &mut Vec<Event>) -> Vec<LeaseId> {
        let mut expired = Vec::new();
        while State::expires_more(expired.len(), events.len())
            && let Some(id) = self.leases.first_due()
        {
            let mut write = Write::default();
            self.revoke(id, &mut write).expect("a due lease exists");
            events.extend(self.commit(write));
            expired.push(id);
        }
        sometimes!("several leases expire in one tick", expired.len() > 1);
        expired
    }
}

//! Lease commands: grant, revoke, and the ticks of the lease clock.

use super::digest;
use super::{State, View};
use crate::state::lease::Leases;
use crate::state::mvcc::Write;
use crate::types::limits::{MAX_TICK_EXPIRED_KEYS, MAX_TICK_EXPIRIES};
use crate::types::{Caller, Error, Event, LeaseId, LeaseRecord, LeaseTick, LeaseTickResponse, Response};

impl State {
    pub(super) fn grant(&mut self, id: LeaseId, ttl: i64, caller: Option<Caller>) -> Result<Response, Error> {
        self.require_room_for_lease(caller)?;
        self.leases.grant(id, ttl)?;
        self.own_lease(id, caller);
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
        self.accumulators.remove(self.lease_owners.remove(id));
        self.touched_leases.push(id);
        for record in lease.keys() {
            record.verify_head();
            self.store.delete(write, record.key());
        }
        Ok(Response::Done)
    }

    /// Advances the lease clock. Then, in this order: starts pending leases, renews leases, and expires
    /// the leases that are due, each under its own revision. Expiries are limited; the next tick
    /// continues with the rest.
    ///
    /// A delegating tick returns and delegates leases instead of starting and renewing them. Any other tick, and the
    /// first of a term, gives all delegated leases their whole TTL, because their last renewal is not known.
    pub(super) fn tick(&mut self, tick: &LeaseTick, events: &mut Vec<Event>) -> Result<Response, Error> {
        let (before, term, delegation) =
            (self.leases.clock(), self.leases.term(), tick.delegation(self.level));
        self.leases.advance(tick.term, tick.clock_ms)?;
        self.tick_v2();
        if tick.term != term || delegation.is_none() {
            for id in self.leases.delegated().collect::<Vec<_>>() {
                sometimes!("a delegated lease gets its whole TTL");
                self.change_lease(|leases| leases.restart(id, 0));
            }
        }
        #[cfg(mutants)]
        let pending: Vec<LeaseId> = self.leases.pending().collect();
        match delegation {
            Some(delegation) => {
                for (id, renewed_ms) in delegation.returned() {
                    self.change_lease(|leases| leases.take_back(id, renewed_ms));
                }
            }
            None => {
                for id in self.leases.take_pending() {
                    self.change_lease(|leases| leases.renew(id, before));
                }
            }
        }
        mutant!(KeysGoBeforeLease => return super::mutants::tick_keys_first(self, tick, before, events));
        let ttls = self.renew(tick, before);
        sometimes!(
            "a keep-alive arrives after the end of a lease that waits for its expiry",
            tick.renewed.iter().zip(&ttls).any(|(id, ttl)| *ttl == 0 && self.leases.get(*id).is_some())
        );
        mutant!(FreshLeaseUnknown => let ttls = super::mutants::without_pending(ttls, tick, &pending));
        let expired = self.expire(events);
        Ok(Response::LeaseTick(LeaseTickResponse { ttls, expired }))
    }

    /// Renews or delegates the leases of `tick`, except those that had expired when the clock was `before`. Returns
    /// their granted TTLs, 0 if there is no such lease.
    pub(super) fn renew(&mut self, tick: &LeaseTick, before: u64) -> Vec<i64> {
        match tick.delegation(self.level) {
            Some(it) => it
                .delegated
                .iter()
                .map(|id| self.change_lease(|leases| leases.delegate(*id, before)))
                .collect(),
            None => {
                tick.renewed.iter().map(|id| self.change_lease(|leases| leases.renew(*id, before))).collect()
            }
        }
    }

    /// Leaves no lease that an earlier state machine version would never expire.
    pub(super) fn end_delegations(&mut self) {
        for id in self.leases.delegated().collect::<Vec<_>>() {
            self.change_lease(|leases| leases.make_pending(id));
        }
    }

    /// `change` returns the old and the new record. Returns the lease's TTL, 0 without a change.
    fn change_lease(
        &mut self,
        change: impl FnOnce(&mut Leases) -> Option<(LeaseRecord, LeaseRecord)>,
    ) -> i64 {
        let Some((old, new)) = change(&mut self.leases) else { return 0 };
        self.accumulators.remove(digest::lease(&old));
        self.accumulators.add(digest::lease(&new));
        self.touched_leases.push(new.id);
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
        leases < knob!(MAX_TICK_EXPIRIES, 1) && keys < knob!(MAX_TICK_EXPIRED_KEYS, 3)
    }

    /// The leases that `tick` returns if it is applied next, each with the clock at its last renewal.
    fn returned(&self, tick: &LeaseTick) -> impl Iterator<Item = (LeaseId, u64)> {
        let delegation = tick.delegation(self.level).filter(|_| tick.term == self.leases.term());
        delegation.into_iter().flat_map(|delegation| delegation.returned())
    }

    /// False if `tick` certainly ends no lease if it is applied next.
    pub(super) fn may_expire(&self, tick: &LeaseTick) -> bool {
        let returned =
            self.returned(tick).filter_map(|(id, ms)| Some(self.leases.get(id)?.deadline_from(ms)));
        self.leases
            .next_check()
            .into_iter()
            .chain(returned)
            .any(|at| at <= tick.clock_ms.max(self.leases.clock()))
    }

    /// The leases that `tick` ends if it is applied next. Empty if no lease has a key.
    pub(super) fn expiring(&self, tick: &LeaseTick) -> Vec<LeaseId> {
        let (before, mut expiring, mut keys) = (self.leases.clock(), Vec::new(), 0);
        if !self.may_expire(tick) || self.leases.attached().keys == 0 {
            return expiring;
        }
        let mut leases = self.leases.clone();
        if leases.advance(tick.term, tick.clock_ms).is_err() {
            return expiring;
        }
        for (id, renewed_ms) in self.returned(tick) {
            leases.take_back(id, renewed_ms);
        }
        let renewed =
            tick.delegation(self.level).map_or(&tick.renewed[..], |delegation| delegation.delegated);
        while State::expires_more(expiring.len(), keys)
            && let Some(id) = leases.first_due()
        {
            leases.keep_first_keys(id, knob!(MAX_TICK_EXPIRED_KEYS, 3));
            let lease = leases.revoke(id).expect("a due lease exists");
            if lease.deadline() <= Some(before) || !renewed.contains(&id) {
                expiring.push(id);
                keys += lease.attached().keys as usize;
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

impl View {
    /// See [`State::may_expire`].
    pub(crate) fn may_expire(&self, tick: &LeaseTick) -> bool {
        self.0.may_expire(tick)
    }
}

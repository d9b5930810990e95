//! `lease:ttl-countdown`: the remaining TTL in responses agrees with the leaders' clocks, and grows only
//! through a renewal or a change of leader.

use super::{LeaseQuery, Leases};
use crate::violation::{Checked, violation};

/// The product rounds to milliseconds at the renewal and at the response.
const ROUNDING_NS: u64 = 2_000_000;

impl Leases {
    /// A response gave the lease `ttl` more whole seconds. `local_ns` returns a node's own clock now.
    pub(super) fn check_remaining_ttl(
        &mut self,
        query: &LeaseQuery,
        ttl: i64,
        local_ns: impl Fn(u32) -> u64,
    ) -> Checked {
        let elections = self.elections;
        let now = self.clock.at_most_now(&local_ns);
        let leader = self.clock.last().filter(|_| now.is_some()).map(|tick| tick.node);
        let granted = self.candidates(query).map(|lease| lease.ttl).max().unwrap_or(0);
        if ttl > granted {
            violation!("lease:ttl-countdown", "lease {} of {granted} s has {ttl} s left", query.id);
        }
        let Some(lease) = self.last_mut(query.id).filter(|lease| lease.ended.is_none()) else {
            return Ok(());
        };
        let is_same_renewal = query.renewal == Some((lease.granted.index, lease.renewals));
        if query.elections != elections || !is_same_renewal {
            return Ok(());
        }
        if let Some(least) = query.least_remaining.filter(|least| ttl > *least) {
            violation!(
                "lease:ttl-countdown",
                "lease {} has {ttl} s left, but had {least} s before and was not renewed",
                query.id
            );
        }
        let longest_ns = (lease.ttl_ns() + ROUNDING_NS).saturating_sub(query.elapsed_ns);
        if ttl.cast_unsigned() > longest_ns / 1_000_000_000 {
            violation!(
                "lease:ttl-countdown",
                "lease {} of {} s has {ttl} s left {:.3} s after its renewal",
                query.id,
                lease.ttl,
                query.elapsed_ns as f64 / 1e9
            );
        }
        let idle_ns = leader.and_then(|node| local_ns(node).checked_sub(*lease.answered.get(&node)?));
        if let Some(elapsed_ns) = lease.start.zip(now).map(|(start, now)| now - start.at_most).or(idle_ns) {
            let shortest_ns = lease.ttl_ns().saturating_sub(elapsed_ns + ROUNDING_NS);
            if ttl.cast_unsigned() < shortest_ns / 1_000_000_000 {
                violation!(
                    "lease:ttl-countdown",
                    "lease {} of {} s has only {ttl} s left at most {:.3} s after its renewal",
                    query.id,
                    lease.ttl,
                    elapsed_ns as f64 / 1e9
                );
            }
        }
        lease.least_remaining = Some(lease.least_remaining.map_or(ttl, |least| least.min(ttl)));
        Ok(())
    }
}

//! `lease:stays-alive`: until a lease ends, every member finds it with its granted TTL. A keep-alive that
//! was acknowledged has renewed it in the log, or has met it without a deadline.

use super::{Lease, LeaseQuery, Leases};
use crate::violation::{Checked, violation};

impl Leases {
    /// A response to `request` has the granted TTL in seconds, or reports that the lease does not exist.
    pub(super) fn check_found(&self, query: &LeaseQuery, request: &str, granted_ttl: Option<i64>) -> Checked {
        let Some(granted_ttl) = granted_ttl else {
            let mut candidates = self.candidates(query);
            let awaits_expiry = |lease: &Lease| {
                self.has_short_ticks
                    && lease.check_full_ttl(query.id, self.clock.elapsed(), self.slack_ns).is_ok()
            };
            let live = candidates.find(|lease| {
                lease.granted.index < query.next_index && lease.ended.is_none() && !awaits_expiry(lease)
            });
            return match live {
                None => Ok(()),
                Some(lease) => violation!(
                    "lease:stays-alive",
                    "{request} did not find lease {}, which is live since {:?}",
                    query.id,
                    lease.granted
                ),
            };
        };
        self.check_not_ended(query, request, granted_ttl)?;
        if !self.candidates(query).any(|lease| lease.ttl == granted_ttl) {
            violation!(
                "lease:stays-alive",
                "{request} returned a granted TTL of {granted_ttl} s for lease {}",
                query.id
            );
        }
        Ok(())
    }

    /// A keep-alive was acknowledged with `ttl`, 0 if the lease was not found.
    pub(super) fn check_renewal_logged(&self, query: &LeaseQuery, ttl: i64) -> Checked {
        let mut candidates = self.candidates(query);
        if ttl > 0 && !candidates.any(|lease| lease.started.is_none_or(|index| index >= query.next_index)) {
            violation!(
                "lease:stays-alive",
                "a keep-alive of lease {} was acknowledged, but its deadline is from before entry {}",
                query.id,
                query.next_index
            );
        }
        Ok(())
    }

    /// A member's list at `revision` has every lease that was live then.
    pub(super) fn check_live_listed(&self, ids: &[i64], revision: i64) -> Checked {
        for (id, leases) in &self.by_id {
            let was_live = leases.iter().any(|lease| {
                lease.granted.after < revision && lease.ended.is_none_or(|end| revision < end.before)
            });
            if was_live && !ids.contains(id) {
                violation!("lease:stays-alive", "lease {id} is not listed at revision {revision}");
            }
        }
        Ok(())
    }
}

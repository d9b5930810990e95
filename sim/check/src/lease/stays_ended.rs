//! `lease:stays-ended`: after a lease has ended, no keep-alive renews it and no response lists it.

use super::{Lease, LeaseQuery, Leases};
use crate::violation::{Checked, violation};

impl Lease {
    /// The lease expired at the tick `index`, which must not have renewed it.
    pub(super) fn check_not_renewed_at(&self, id: i64, index: u64) -> Checked {
        if self.renewals > 0 && self.renewed == index {
            violation!("lease:stays-ended", "entry {index} renewed lease {id} and ended it");
        }
        Ok(())
    }
}

impl Leases {
    /// The tick `index` renewed lease `id`.
    pub(super) fn check_renewed_live(&self, id: i64, index: u64) -> Checked {
        if !self.live.contains(&id) {
            let ended = self.last(id).and_then(|lease| lease.ended);
            violation!("lease:stays-ended", "entry {index} renewed lease {id}, which ended with {ended:?}");
        }
        Ok(())
    }

    /// Every lease that a member lists at `revision` existed then.
    pub(super) fn check_listed_exist(&self, ids: &[i64], revision: i64) -> Checked {
        for id in ids {
            let leases = self.by_id.get(id).map_or(&[] as &[Lease], Vec::as_slice);
            let existed = leases.iter().any(|lease| {
                lease.granted.before <= revision && lease.ended.is_none_or(|end| revision <= end.before)
            });
            if !existed {
                violation!("lease:stays-ended", "lease {id} is listed at revision {revision}");
            }
        }
        Ok(())
    }

    /// A response to `request` found the lease, with a granted TTL of `ttl` seconds.
    pub(super) fn check_not_ended(&self, query: &LeaseQuery, request: &str, ttl: i64) -> Checked {
        if self.candidates(query).next().is_some() {
            return Ok(());
        }
        let ended = self.last(query.id).and_then(|lease| lease.ended);
        violation!(
            "lease:stays-ended",
            "{request} found lease {} with {ttl} s; it ended with {ended:?}, and entry {} was next",
            query.id,
            query.next_index
        );
    }
}

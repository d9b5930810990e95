//! `lease:list-order`: LeaseLeases lists each lease once, by expiry (etcd:L7).

use super::{Lease, Leases};
use crate::violation::{Checked, violation};

/// The product rounds to milliseconds at each tick.
const ROUNDING_NS: i128 = 10_000_000;

impl Leases {
    /// A member listed `ids`. Its list reflects the first `entries` log entries at least. The leases whose
    /// deadlines changed later are left out, because the member may have listed them with either deadline.
    pub(super) fn check_list_order(&self, ids: &[i64], entries: u64) -> Checked {
        let mut sorted = ids.to_vec();
        sorted.sort_unstable();
        if let Some(twice) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            violation!("lease:list-order", "lease {} is listed twice", twice[0]);
        }
        let settled = |id: &i64| {
            let lease = self.last(*id)?;
            (lease.ended.is_none() && lease.started.is_some_and(|tick| tick < entries))
                .then_some((*id, lease))
        };
        let settled: Vec<(i64, &Lease)> = ids.iter().filter_map(settled).collect();
        for pair in settled.windows(2) {
            let ((first, before), (second, after)) = (pair[0], pair[1]);
            let late_ns = before.ends_after_ns(after);
            if late_ns > ROUNDING_NS {
                violation!(
                    "lease:list-order",
                    "lease {first} is listed before lease {second}, but expires at least {:.3} s after it",
                    late_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }
}

impl Lease {
    /// The least time from the expiry of `other` to that of this lease, negative if this one may expire first.
    fn ends_after_ns(&self, other: &Lease) -> i128 {
        let (Some(own), Some(others)) = (self.start, other.start) else { return i128::MIN };
        let ttl_ns = i128::from(self.ttl_ns()) - i128::from(other.ttl_ns());
        let since = |from: u64, to: u64| i128::from(to) - i128::from(from);
        // A returned lease has started before its tick, so the order of the ticks says nothing.
        ttl_ns + since(others.at_least, own.at_least).min(since(others.at_most, own.at_most))
    }
}

//! `lease:no-early-expiry`: a lease expires only after its leaders' clocks have counted its TTL since the
//! grant or the last renewal.

use super::Lease;
use super::clock::Elapsed;
use crate::violation::{Checked, violation};

impl Lease {
    /// The lease expired when the clocks had counted `now`, which may be wrong by `slack_ns`.
    pub(super) fn check_full_ttl(&self, id: i64, now: Elapsed, slack_ns: u64) -> Checked {
        let Some(start) = self.start else {
            violation!("lease:no-early-expiry", "lease {id} expired before the first tick after its grant");
        };
        let elapsed_ns = now.at_most - start.at_most;
        if elapsed_ns + slack_ns < self.ttl_ns() {
            violation!(
                "lease:no-early-expiry",
                "lease {id} of {} s expired after {:.3} s of its leaders' clocks",
                self.ttl,
                elapsed_ns as f64 / 1e9
            );
        }
        Ok(())
    }
}

//! `lease:timely-expiry`: a lease that no client renews expires with the first tick after its deadline.
//! After all faults have ended, it expires within its TTL, an election and some slack, in true time.

use etched::types::limits::LEASE_GRACE_MS;

use super::Leases;
use crate::violation::{Checked, violation};

/// The product counts whole milliseconds, and rounds down.
const ROUNDING_NS: u64 = 3_000_000;
/// Slack after the heal: for the election, before which members may have to start and catch up, for the
/// time between ticks, and for the commit.
const SLACK_NS: u64 = 10_000_000_000;

impl Leases {
    /// The tick `index` renewed lease `id`, so a keep-alive must be in flight. A new lease is delegated without one.
    pub(super) fn check_renewed_by_client(&self, id: i64, index: u64) -> Checked {
        let is_new = self.last(id).is_some_and(|lease| lease.start.is_none());
        if !is_new && self.keep_alives.get(&id).copied().unwrap_or(0) == 0 {
            violation!(
                "lease:timely-expiry",
                "entry {index} renewed lease {id}, for which no client sent a keep-alive"
            );
        }
        Ok(())
    }

    /// After a tick no lease is left whose deadline has passed.
    pub(super) fn check_overdue(&self) -> Checked {
        let now = self.clock.elapsed().at_least;
        let slack_ns = LEASE_GRACE_MS * 1_000_000 + ROUNDING_NS + self.slack_ns;
        for id in &self.live {
            let Some(lease) = self.last(*id) else { continue };
            let Some(start) = lease.start else { continue };
            let elapsed_ns = now - start.at_least;
            if elapsed_ns > lease.ttl_ns() + slack_ns {
                violation!(
                    "lease:timely-expiry",
                    "lease {id} of {} s exists after {:.3} s of its leaders' clocks",
                    lease.ttl,
                    elapsed_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }

    /// True time is now `time_ns`.
    pub fn check_expired_after_heal(&self, time_ns: u64) -> Checked {
        let Some(healed_ns) = self.healed_ns else { return Ok(()) };
        for id in &self.live {
            let Some(lease) = self.last(*id) else { continue };
            let from = healed_ns.max(lease.renewed_ns);
            if time_ns > from + lease.ttl_ns() + SLACK_NS + self.delay_ns {
                violation!(
                    "lease:timely-expiry",
                    "lease {id} of {} s exists {:.3} s after the heal and its last renewal",
                    lease.ttl,
                    (time_ns - from) as f64 / 1e9
                );
            }
        }
        Ok(())
    }
}

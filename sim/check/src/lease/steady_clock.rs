//! `lease:steady-clock`: while a lease has a deadline and there are no faults, the leader ticks at least every second.
//!
//! The time since the last tick is lost with a leader and prolongs leases. This invariant bounds how late
//! a lease expires after a crash: by the election, a second, and the commit that was in flight.

use super::clock::Interval;
use super::quiet_period::QuietPeriod;
use crate::violation::{Checked, violation};

/// Longest time between ticks, plus slack for the commit of the last tick and for drifting clocks.
const MAX_BETWEEN_TICKS_NS: u64 = 1_000_000_000 + 500_000_000;
/// Time that the cluster has to settle after a fault.
const SETTLE_NS: u64 = 3_000_000_000;

pub(super) fn check(quiet: &QuietPeriod, Interval { last, tick, .. }: &Interval, delay_ns: u64) -> Checked {
    let (Some(leases_ns), Some(quiet_ns)) = (quiet.leases_since_ns, quiet.since()) else { return Ok(()) };
    let between = tick.proposed_ns.saturating_sub(last.proposed_ns.max(leases_ns));
    if last.proposed_ns >= quiet_ns + SETTLE_NS
        && last.term == tick.term
        && between > MAX_BETWEEN_TICKS_NS + delay_ns
    {
        violation!(
            "lease:steady-clock",
            "the leader of term {} ticked {:.3} s after its last tick",
            tick.term,
            between as f64 / 1e9
        );
    }
    Ok(())
}

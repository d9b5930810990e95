//! `lease:clock-handover`: a new leader continues the lease clock from the last tick of its predecessor,
//! so that no lease is shortened, and the predecessor ticks no more.

use super::clock::Interval;
use crate::violation::{Checked, violation};

/// The ticks are in the order of their leaders' terms, and the replicated lease clock advances by no more
/// than the time that has passed, which may be wrong by `slack_ns`. Within a term the latter is `lease:no-early-expiry`.
pub(super) fn check(Interval { last, tick, at_most_ns, .. }: &Interval, slack_ns: u64) -> Checked {
    if tick.term < last.term {
        violation!(
            "lease:clock-handover",
            "the leader of term {} ticked after that of term {}",
            tick.term,
            last.term
        );
    }
    let advance = tick.clock_ms.saturating_sub(last.clock_ms);
    if advance <= (at_most_ns + slack_ns) / 1_000_000 + 1 {
        return Ok(());
    }
    let elapsed = *at_most_ns as f64 / 1e6;
    if tick.term == last.term {
        violation!(
            "lease:no-early-expiry",
            "the lease clock advanced by {advance} ms while its leader's own clock advanced by {elapsed:.1} ms"
        );
    }
    violation!(
        "lease:clock-handover",
        "the lease clock advanced by {advance} ms from term {} to {}, whose leader has led for {elapsed:.1} ms",
        last.term,
        tick.term
    );
}

//! `lease:outage`: time in which a leader has no quorum, or is paused, does not count against leases, because nobody
//! can renew them. Times are those of the leader's own clock.

use std::collections::BTreeMap;
use std::ops::Range;

use super::clock::Interval;
use crate::violation::{Checked, violation};

/// The time that a leader needs to notice an outage, besides twice the time that its commits have taken.
const NOTICE_NS: u64 = 1_100_000_000;

/// The outages of each node.
#[derive(Debug, Default)]
pub struct Outages {
    ongoing: BTreeMap<u32, Range<u64>>,
    ended: Vec<(u32, Range<u64>)>,
}

impl Outages {
    pub fn sample(&mut self, node: u32, local_ns: u64, has_quorum: bool) {
        if has_quorum {
            self.end(node);
        } else {
            self.ongoing.entry(node).or_insert(local_ns..local_ns).end = local_ns;
        }
    }

    pub fn end(&mut self, node: u32) {
        self.ended.extend(self.ongoing.remove_entry(&node));
    }

    /// Checks two ticks between which there were leases.
    pub(super) fn check(&self, Interval { last, tick, at_most_ns, commit_ns }: &Interval) -> Checked {
        let ended = self.ended.iter().filter(|(node, _)| *node == tick.node).map(|(_, outage)| outage);
        let overlap = |it: &Range<u64>| it.end.min(tick.local_ns).saturating_sub(it.start.max(last.local_ns));
        let outage_ns = ended.chain(self.ongoing.get(&tick.node)).map(overlap).max().unwrap_or(0);
        let advance_ns = tick.clock_ms.saturating_sub(last.clock_ms) * 1_000_000;
        if tick.term == last.term && advance_ns + outage_ns > at_most_ns + NOTICE_NS + 2 * commit_ns {
            violation!(
                "lease:outage",
                "the lease clock advanced by {:.3} s in {:.3} s, although n{} could renew no lease for {:.3} s of them",
                advance_ns as f64 / 1e9,
                *at_most_ns as f64 / 1e9,
                tick.node,
                outage_ns as f64 / 1e9
            );
        }
        Ok(())
    }
}

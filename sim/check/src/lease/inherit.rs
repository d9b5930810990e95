//! Leases that a restored cluster begins with. They go on with the time that they had left.

use super::clock::{Clock, Elapsed};
use super::{AppliedEntry, Leases};
use crate::restored::{GRACE_MS, Moment};

/// The time of leases at the first state. Longer than a run, so that each inherited lease has started after 0.
const HEAD_START_NS: u64 = 1 << 50;

impl Leases {
    pub(crate) fn inherit(&mut self, first: &Moment) {
        let (index, revision, table) = (first.position.index, first.revision, &first.leases);
        (self.next_index, self.revision) = (index + 1, revision);
        self.clock = Clock::continuing(table.clock_ms, HEAD_START_NS);
        for (id, inherited) in &table.by_id {
            self.grant(0, AppliedEntry { index, before: revision, after: revision }, *id, inherited.ttl);
            if inherited.deadline_ms == Some(u64::MAX) {
                self.last_mut(*id).into_iter().for_each(|lease| lease.is_delegated = true);
                continue;
            }
            let Some(lease) = self.last_mut(*id).filter(|_| inherited.deadline_ms.is_some()) else {
                continue;
            };
            let end_ns = HEAD_START_NS + table.remaining_ms(*inherited) * 1_000_000 - GRACE_MS * 1_000_000;
            let start_ns = end_ns - lease.ttl_ns();
            (lease.start, lease.started) =
                (Some(Elapsed { at_least: start_ns, at_most: start_ns }), Some(index));
        }
    }
}

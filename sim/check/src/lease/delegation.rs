//! Leases that the leader renews in memory. The log shows only when it gets and returns them, so the time of the last
//! renewal is checked against the keep-alives that the leader has answered.

use super::Leases;
use super::clock::Elapsed;
use crate::violation::{Checked, violation};

/// The product rounds both readings of its clock.
const ROUNDING_NS: u64 = 2_000_000;

/// The leader on `node` has acknowledged a keep-alive when its own clock showed `local_ns`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub time_ns: u64,
    pub node: u32,
    pub local_ns: u64,
    pub id: i64,
}

impl Leases {
    /// The entries of a leader with wrong data are replayed only when another member applies them. Its answers keep their
    /// place behind its ticks.
    pub(super) fn note_answer(&mut self, answer: Answer) {
        match self.ticks.range_mut(self.next_index..).rfind(|(_, tick)| tick.node == answer.node) {
            Some((_, tick)) => tick.answers.push(answer),
            None => self.answered(answer),
        }
    }

    pub(super) fn answered(&mut self, Answer { time_ns, node, local_ns, id }: Answer) {
        self.counts.kept_alive += 1;
        let Some(lease) = self.last_mut(id) else { return };
        (lease.renewed_ns, lease.least_remaining) = (time_ns, None);
        lease.renewals += 1;
        lease.answered.insert(node, local_ns);
    }

    /// The tick `index` has returned a lease, and says that it was last renewed `idle_ms` before.
    pub(super) fn returned(&mut self, index: u64, id: i64, idle_ms: u64) -> Checked {
        let (now, tick, slack_ns) = (self.clock.elapsed(), self.clock.last(), self.slack_ns + ROUNDING_NS);
        let Some(lease) = self.last_mut(id).filter(|lease| lease.is_delegated && lease.ended.is_none())
        else {
            return Ok(());
        };
        let idle_ns = idle_ms * 1_000_000;
        let waited_ns =
            tick.and_then(|tick| Some(tick.local_ns.saturating_sub(*lease.answered.get(&tick.node)?)));
        if let Some(waited_ns) = waited_ns.filter(|waited_ns| idle_ns > waited_ns + slack_ns) {
            violation!(
                "lease:no-early-expiry",
                "entry {index} takes {idle_ms} ms off lease {id}, which was renewed {} ms before",
                waited_ns / 1_000_000
            );
        }
        let start = Elapsed {
            at_least: now.at_least.saturating_sub(idle_ns),
            at_most: now.at_most.saturating_sub(idle_ns + ROUNDING_NS),
        };
        lease.begin(start, index);
        Ok(())
    }
}

//! The gauges of the consensus.

use super::Consensus;
use crate::runtime::Runtime;
use crate::types::Gauges;

impl<R: Runtime> Consensus<R> {
    /// Adds the gauges of the consensus and of its log.
    pub fn gauges(&self, gauges: &mut Gauges) {
        let member = &self.member;
        member.reads.gauges(gauges);
        gauges.add("raft.forwarded_proposals", member.forwarded_proposals.len());
        gauges.add("raft.reads_waiting_for_apply", member.store.applied.waiters());
        gauges.add("raft.waiting_large_proposals", member.write_window.waiting());
        member.peers.gauges(gauges);
        member.store.gauges(gauges);
        member.wal.gauges(gauges, self.idle_log_entries);
    }
}

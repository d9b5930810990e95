//! The consensus in `/metrics` and `/v2/stats`.

use super::{Consensus, LinkStatistics};
use crate::metrics::Page;
use crate::runtime::Runtime;

impl<R: Runtime> Consensus<R> {
    /// Adds the consensus, its log, its checkpoint and the other members to the page.
    pub fn metrics(&self, page: &mut Page) {
        let (member, status) = (&self.member, self.status());
        page.gauge("etcd_server_has_leader", "1 if this member knows a leader.")
            .value(status.leader.is_some());
        page.gauge("etcd_server_is_leader", "1 if this member leads.")
            .value(status.leader == Some(member.local.member_id));
        page.counter("etcd_server_leader_changes_seen_total", "Number of times that there was a new leader.")
            .value(self.leader_changes());
        // etcd's first index is 1.
        let index = |index: Option<u64>| index.map_or(0, |index| index + 1);
        page.gauge("etcd_server_proposals_committed_total", "The last committed log index.")
            .value(index(status.committed_index));
        page.gauge("etcd_server_proposals_applied_total", "The last applied log index.")
            .value(index(status.applied_index));
        page.gauge("etched_waits_for_memory", "1 if this member has no memory to follow the leader.")
            .value(self.lacks_memory());
        page.gauge("etched_waits_for_disk", "1 if this member has no disk space to follow the leader.")
            .value(member.wal.is_full() || member.store.snapshot_lacks_space());
        member.promotions.metrics(page);
        member.peers.metrics(page);
        member.store.metrics(page);
        member.wal.metrics(page);
    }

    /// How often this member has learnt of a new leader.
    pub(crate) fn leader_changes(&self) -> u64 {
        self.member.leadership.changes.get()
    }

    pub(crate) fn link_statistics(&self, member: u64) -> LinkStatistics {
        self.member.peers.roster.traffic.of(member).statistics()
    }

    /// The requests with entries that this member has received since its start.
    pub(crate) fn received_appends(&self) -> u64 {
        self.member.peers.received_appends.get()
    }
}

//! The state with which a member starts again.

use etched::types::{LogPosition, Vote};

use super::votes::rank;
use super::{Raft, Replica, index};
use crate::violation::{Checked, violation};

const KEEPS_ACKNOWLEDGED: &str = "raft:recovery-keeps-acknowledged";

impl Raft {
    /// The cluster begins with data in which all entries up to `last` count as committed.
    pub(crate) fn inherit(&mut self, last: LogPosition) {
        self.commit = Some(last);
        for replica in self.replicas.values_mut() {
            // A repair has cut the log off before the end of the checkpoint.
            if replica.disk.last().is_some_and(|end| end < last) {
                replica.checkpoint = Some(last.index);
            }
        }
    }

    /// `raft:recovery-keeps-acknowledged`, and `raft:monotonic-state` for the incarnation.
    pub(super) fn recovered(
        &mut self,
        node: u32,
        (member, incarnation): (u64, u64),
        applied: Option<LogPosition>,
        digest: u128,
        (last_log, vote): (Option<LogPosition>, Option<Vote>),
    ) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        replica.keeps_acknowledged(node, applied, last_log, vote)?;
        if replica.incarnation != 0 && incarnation <= replica.incarnation {
            violation!(
                "raft:monotonic-state",
                "n{node} started as incarnation {incarnation} after {}",
                replica.incarnation
            );
        }
        let log = replica.log.clone().into_iter().filter(|(at, _)| Some(*at) <= index(last_log)).collect();
        let disk = std::mem::take(&mut replica.disk);
        let lost_disks = std::mem::take(&mut replica.lost_disks);
        let applied_index = index(applied);
        *replica = Replica {
            member: Some(member),
            incarnation,
            disk,
            lost_disks: if replica.member == Some(member) { lost_disks } else { Vec::new() },
            log,
            vote,
            applied: applied_index,
            checkpoint: applied_index,
            has_diverged: replica.has_diverged,
            voters_before: replica.last_voters().to_vec(),
            ..Replica::default()
        };
        let Some(position) = applied else { return Ok(()) };
        if self.commit.is_none_or(|commit| commit.index < position.index) {
            violation!(
                KEEPS_ACKNOWLEDGED,
                "n{node} recovered state up to {position:?}, beyond the committed log"
            );
        }
        self.agree(KEEPS_ACKNOWLEDGED, node, position, None, Some(digest))
    }
}

impl Replica {
    fn keeps_acknowledged(
        &self,
        node: u32,
        applied: Option<LogPosition>,
        last_log: Option<LogPosition>,
        vote: Option<Vote>,
    ) -> Checked {
        let disk = &self.disk;
        if last_log.max(applied) < disk.last() {
            violation!(
                KEEPS_ACKNOWLEDGED,
                "n{node} recovered a log that ends at {last_log:?}, but had synced {:?}",
                disk.last()
            );
        }
        if rank(vote) < rank(disk.vote()) {
            violation!(
                KEEPS_ACKNOWLEDGED,
                "n{node} recovered vote {vote:?}, but had synced {:?}",
                disk.vote()
            );
        }
        if index(applied) < index(disk.purged()) {
            violation!(
                KEEPS_ACKNOWLEDGED,
                "n{node} recovered state up to {applied:?}, but its log is purged up to {:?}",
                disk.purged()
            );
        }
        Ok(())
    }
}

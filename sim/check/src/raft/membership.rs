//! The membership by which a member counts votes and acknowledgements.

use etched::types::Member;

use super::{Raft, Replica};
use crate::violation::{Checked, violation};

/// A member reports a membership a moment after the change of its log. It has done so once it has applied its whole
/// log this many more times.
const REPORT_DELAY: usize = 3;

impl Replica {
    pub(super) fn adopt(&mut self, members: &[Member]) {
        let ids = |is_learner| members.iter().filter(move |it| it.is_learner == is_learner).map(|it| it.id);
        (self.voters, self.learners) = (ids(false).collect(), ids(true).collect());
        self.settled.clear();
    }

    /// Empty if it has never reported a membership.
    pub(super) fn last_voters(&self) -> &[u64] {
        if self.voters.is_empty() { &self.voters_before } else { &self.voters }
    }
}

impl Raft {
    /// `node` is about to change its voters. A commit is reported only when its entry is applied, so a leader may have
    /// committed whatever is on a quorum of the former voters by now.
    pub(super) fn note_former_quorum(&mut self, node: u32) {
        let Some(replica) = self.replicas.get(&node) else { return };
        let leader = replica.vote.and_then(|vote| self.leaders.get(&vote.term));
        if leader.is_none_or(|leader| Some(*leader) != replica.member) {
            return;
        }
        let unreported = replica.log.range(self.commit.map_or(0, |commit| commit.index + 1)..);
        let held: Vec<(u64, u64)> = unreported
            .filter(|(index, _)| self.has_on_quorum(node, **index))
            .map(|(index, term)| (*index, *term))
            .collect();
        self.on_former_quorum.extend(held);
    }

    /// `raft:membership-follows-log`, after `node` has applied the entry at `applied`.
    pub(super) fn membership_follows_log(&mut self, node: u32, applied: u64) -> Checked {
        let replica = self.replicas.entry(node).or_default();
        if replica.voters.is_empty() || replica.log.keys().next_back() != Some(&applied) {
            return Ok(());
        }
        replica.settled.push_back(applied);
        if replica.settled.len() <= REPORT_DELAY {
            return Ok(());
        }
        let index = replica.settled.pop_front().expect("not empty");
        let own = [replica.voters.clone(), replica.learners.clone()];
        let (other, known) = self.memberships.entry(index).or_insert_with(|| (node, own.clone()));
        if *known != own {
            violation!(
                "raft:membership-follows-log",
                "with a log that ends at index {index}, n{node} has the voters and learners {own:x?}, \
                 but n{other} has {known:x?}"
            );
        }
        Ok(())
    }
}

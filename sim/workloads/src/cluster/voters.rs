//! Raft's membership, compared with the member list.

use std::collections::BTreeSet;

use sim_check::{Checked, violation};

use super::Cluster;

/// `cluster:member-list`: Raft has the members of the list, and none of its learners votes.
pub fn check_voters(cluster: &Cluster) -> Checked {
    for (node, open) in cluster.members.iter().filter_map(|node| Some((node, cluster.node(*node)?))) {
        let Some((raft, members)) = open.inspect_membership() else { continue };
        let voters: BTreeSet<u64> = raft.configs.iter().flatten().copied().collect();
        let all = voters.union(&raft.learners).copied();
        if !all.eq(members.iter().map(|it| it.id))
            || members.iter().any(|it| it.is_learner && voters.contains(&it.id))
        {
            let listed: Vec<(u64, bool)> = members.iter().map(|it| (it.id, it.is_learner)).collect();
            violation!(
                "cluster:member-list",
                "{node} has the voters {voters:x?} and learners {:x?} in Raft, but lists (id, is learner) {listed:x?}",
                raft.learners
            );
        }
    }
    Ok(())
}

//! The account of members whose durable data is damaged. It keeps a quorum whole.

use std::collections::BTreeSet;

use etched::runtime::Observation;

use super::NodeId;

/// The damaged members. Invariant: if there are any, a majority of the voters has data and is not among them.
#[derive(Clone, Debug, Default)]
pub struct FaultAtlas {
    voters: BTreeSet<NodeId>,
    /// Members that have stored more than the first entry of the log. Any other cannot tell itself from a wiped one.
    with_data: BTreeSet<NodeId>,
    damaged: BTreeSet<NodeId>,
    /// Those of them that no copy can help.
    beyond_repair: BTreeSet<NodeId>,
}

impl FaultAtlas {
    /// Sets the voters.
    pub fn set_voters(&mut self, voters: impl IntoIterator<Item = NodeId>) {
        self.voters = voters.into_iter().collect();
    }

    pub(super) fn observe(&mut self, node: NodeId, observation: &Observation) {
        let stored = match observation {
            Observation::Recovered { applied, last_log, .. } => last_log.or(*applied),
            Observation::Synced(position) => *position,
            Observation::SnapshotInstalled { position, .. } => Some(*position),
            _ => None,
        };
        self.with_data.extend(stored.filter(|position| position.index > 0).map(|_| node));
    }

    /// Notes that the durable data of `node` is about to be damaged. False if that is not allowed, because a
    /// quorum could lose its data.
    pub fn claim(&mut self, node: NodeId) -> bool {
        let allowed = self.claim_repairable(node);
        self.beyond_repair.extend(allowed.then_some(node));
        allowed
    }

    /// Whether `node` may refuse to start even once the others answer.
    pub fn is_beyond_repair(&self, node: NodeId) -> bool {
        self.beyond_repair.contains(&node)
    }

    /// As [`FaultAtlas::claim`], for damage that the other members' copies make up for.
    pub fn claim_repairable(&mut self, node: NodeId) -> bool {
        let mut damaged = self.damaged.clone();
        damaged.insert(node);
        let whole = self.voters.intersection(&self.with_data).filter(|voter| !damaged.contains(voter));
        let allowed = !self.voters.contains(&node) || 2 * whole.count() > self.voters.len();
        if allowed {
            self.damaged = damaged;
        }
        allowed
    }

    /// The members whose data is damaged now.
    pub fn damaged(&self) -> &BTreeSet<NodeId> {
        &self.damaged
    }
}

#[cfg(test)]
mod tests {
    use etched::types::LogPosition;

    use super::*;

    /// Three voters whose logs end at these indexes.
    fn atlas(indexes: [u64; 3]) -> FaultAtlas {
        let mut atlas = FaultAtlas::default();
        atlas.set_voters([NodeId(1), NodeId(2), NodeId(3)]);
        for (node, index) in (1..=3).map(NodeId).zip(indexes) {
            atlas.observe(node, &Observation::Synced(Some(LogPosition { term: 1, leader: 1, index })));
        }
        atlas
    }

    #[test]
    fn a_founder_without_data_is_the_minority() {
        let mut atlas = atlas([5, 5, 0]);
        assert!(!atlas.claim(NodeId(1)) && atlas.claim(NodeId(3)));
    }

    #[test]
    fn only_a_minority_may_be_damaged() {
        let mut atlas = atlas([5, 5, 5]);
        assert!(atlas.claim(NodeId(1)) && atlas.claim(NodeId(1)) && atlas.claim(NodeId(9)));
        assert!(!atlas.claim(NodeId(2)));
        assert_eq!(atlas.damaged(), &BTreeSet::from([NodeId(1), NodeId(9)]));
    }
}

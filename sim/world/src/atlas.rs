//! The account of members whose durable data is damaged. It keeps a quorum whole.

use std::collections::BTreeSet;

use super::NodeId;

/// The damaged members. Invariant: at most a minority of the voters.
#[derive(Clone, Debug, Default)]
pub struct FaultAtlas {
    voters: BTreeSet<NodeId>,
    damaged: BTreeSet<NodeId>,
    /// Those of them that no copy can help.
    beyond_repair: BTreeSet<NodeId>,
}

impl FaultAtlas {
    /// Sets the voters.
    pub fn set_voters(&mut self, voters: impl IntoIterator<Item = NodeId>) {
        self.voters = voters.into_iter().collect();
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
        let minority = self.voters.len().saturating_sub(1) / 2;
        let allowed = !self.voters.contains(&node) || self.voters.intersection(&damaged).count() <= minority;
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
    use super::*;

    #[test]
    fn only_a_minority_may_be_damaged() {
        let mut atlas = FaultAtlas::default();
        atlas.set_voters([NodeId(1), NodeId(2), NodeId(3)]);
        assert!(atlas.claim(NodeId(1)) && atlas.claim(NodeId(1)) && atlas.claim(NodeId(9)));
        assert!(!atlas.claim(NodeId(2)));
        assert_eq!(atlas.damaged(), &BTreeSet::from([NodeId(1), NodeId(9)]));
    }
}

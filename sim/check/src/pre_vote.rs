//! `raft:pre-vote`: a member starts an election only if a quorum can have granted it a pre-vote. So a
//! member that cannot win raises no terms, and no member disturbs a leader in contact with a quorum.
//!
//! A member votes for itself in a new term only after a quorum granted pre-votes, and a voter that heard
//! from its leader lately grants none. The voters that were in good contact with the leader for a while
//! must therefore leave a quorum over. Contact follows from the faults that the runner reports for each
//! link and node.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};

use super::violation::{Checked, violation};

/// The state of a link in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    /// Messages arrive in time.
    Good,
    /// Messages may be late, or may not arrive.
    Impaired,
    /// No message arrives.
    Cut,
}

/// A node in the role of leader.
#[derive(Clone, Copy, Debug)]
struct Leader {
    node: u32,
    term: u64,
    since_ns: u64,
}

/// The checker; see the head of this file. Times are true time in ns.
#[derive(Debug)]
pub struct PreVote {
    voters: BTreeSet<u32>,
    settle_ns: u64,
    /// State of each link (from, to) and when it began. Links are good from the start.
    links: BTreeMap<(u32, u32), (Link, u64)>,
    unhealthy: BTreeSet<u32>,
    /// Nodes whose member has recovered and not exited since. A started member may refuse to run.
    running: BTreeSet<u32>,
    healthy_since: BTreeMap<u32, u64>,
    members: BTreeMap<u32, u64>,
    /// The ids of the voters, as each node knows them.
    memberships: BTreeMap<u32, Vec<u64>>,
    /// The highest term in which each node was a candidate.
    candidacies: BTreeMap<u32, u64>,
    leader: Option<Leader>,
    /// The term of each node in the role of leader. One that is cut off may not know of a newer leader.
    leading: BTreeMap<u32, u64>,
    /// The terms in which the successor of a stopping leader has yet to start its election.
    handovers: BTreeSet<u64>,
}

impl PreVote {
    /// `settle_ns` is how long contact must have been good before voters must refuse: some election
    /// timeouts plus the largest delay, on the slowest clock.
    pub fn new(voters: &[u32], settle_ns: u64) -> Self {
        PreVote {
            voters: voters.iter().copied().collect(),
            settle_ns,
            links: BTreeMap::new(),
            unhealthy: BTreeSet::new(),
            running: BTreeSet::new(),
            healthy_since: BTreeMap::new(),
            members: BTreeMap::new(),
            memberships: BTreeMap::new(),
            candidacies: BTreeMap::new(),
            leader: None,
            leading: BTreeMap::new(),
            handovers: BTreeSet::new(),
        }
    }

    /// The link from one node to another changed.
    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, link: Link) {
        let known = self.links.get(&(from, to)).map(|(link, _)| *link);
        if known != Some(link) {
            self.links.insert((from, to), (link, time_ns));
        }
    }

    /// The node became healthy, or unhealthy: down, paused, stopping, or with a faulty disk or clock.
    pub fn node(&mut self, time_ns: u64, node: u32, is_healthy: bool) {
        if is_healthy {
            self.unhealthy.remove(&node);
            self.healthy_since.insert(node, time_ns);
        } else {
            self.unhealthy.insert(node);
        }
    }

    /// All faults end early. An unhealthy node may act from now on, although it has yet to be reported as healthy.
    pub(super) fn healed(&mut self, time_ns: u64) {
        self.healthy_since.extend(self.unhealthy.iter().map(|node| (*node, time_ns)));
    }

    /// The node's member stops gracefully. If it leads, its successor starts an election without a pre-vote.
    pub fn stops(&mut self, node: u32) {
        if etched::mutants::in_simulator("handover-needs-pre-vote") {
            self.leading.remove(&node);
        }
        self.handovers.extend(self.leading.remove(&node).map(|term| term + 1));
        self.leader.take_if(|leader| leader.node == node);
    }

    /// The node's member ended.
    pub fn exited(&mut self, node: u32) {
        if !etched::mutants::in_simulator("exited-leader-counts") {
            self.running.remove(&node);
        }
        self.leading.remove(&node);
    }

    /// Checks one observation.
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        if let Observation::RoleChanged { term, role, .. } = observation {
            self.leading.remove(&node);
            self.leading.extend((*role == Role::Leader).then_some((node, *term)));
        }
        match observation {
            Observation::Recovered { member, .. } => {
                self.members.insert(node, *member);
                self.running.insert(node);
                self.healthy_since.insert(node, time_ns);
                self.leader.take_if(|leader| leader.node == node);
            }
            Observation::RoleChanged { term, role: Role::Leader, .. }
                if self.leader.is_none_or(|leader| leader.term < *term) =>
            {
                self.leader = Some(Leader { node, term: *term, since_ns: time_ns });
            }
            // A leader stepped down: by itself, or because of a higher term.
            Observation::RoleChanged { term, .. } => {
                self.leader.take_if(|leader| leader.node == node && leader.term <= *term);
            }
            Observation::Membership(members) => {
                let voters = members.iter().filter(|member| !member.is_learner);
                let voters: Vec<u64> = voters.map(|member| member.id).collect();
                let before = self.memberships.insert(node, voters.clone()).unwrap_or_default();
                // The followers of a leader that removes itself replace it without waiting for its silence.
                let is_removed = |id: &u64| before.contains(id) && !voters.contains(id);
                self.leader.take_if(|leader| self.members.get(&leader.node).is_some_and(is_removed));
            }
            Observation::VoteSaved(vote) => {
                let is_own = vote.voted_for.is_some() && vote.voted_for == self.members.get(&node).copied();
                if is_own && !vote.committed && self.candidacies.get(&node) < Some(&vote.term) {
                    self.candidacies.insert(node, vote.term);
                    return self.check_candidacy(time_ns, node, vote.term);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Enough voters must have been able to grant `node` a pre-vote, unless a leader has handed over to it.
    fn check_candidacy(&mut self, time_ns: u64, node: u32, term: u64) -> Checked {
        // The candidate asks the voters that it knows.
        let node_of = |id: &u64| self.members.iter().find(|(_, member)| *member == id).map(|(node, _)| *node);
        let known = self.memberships.get(&node).filter(|ids| !ids.is_empty());
        if let Some(voters) = known.and_then(|ids| ids.iter().map(node_of).collect()) {
            self.voters = voters;
        }
        let quorum = self.voters.len() / 2 + 1;
        let is_out_of_reach = |voter: &&u32| **voter != node && self.is_out_of_reach(time_ns, node, **voter);
        let mut refusing: BTreeSet<u32> = self.voters.iter().filter(is_out_of_reach).copied().collect();
        if let Some(leader) = self.leader
            && leader.term < term
            && leader.node != node
            && self.is_settled(time_ns, leader.since_ns)
            && self.has_kept_quorum(time_ns, leader.node)
        {
            // A leader that was paused until lately does not know whether it still leads.
            let is_settled = self.is_settled(time_ns, self.healthy_since(leader.node));
            let follows = |voter: &&u32| match **voter == leader.node {
                true => is_settled,
                false => **voter != node && self.in_contact(time_ns, leader.node, **voter),
            };
            refusing.extend(self.voters.iter().filter(follows));
        }
        if self.voters.len() - refusing.len() < quorum && !self.handovers.remove(&term) {
            violation!(
                "raft:pre-vote",
                "n{node} started an election in term {term}, but voters {refusing:?} could not grant it a pre-vote"
            );
        }
        Ok(())
    }

    /// Whether a quorum was able to answer the leader for a while. Otherwise it may have stopped its heartbeats.
    fn has_kept_quorum(&self, time_ns: u64, leader: u32) -> bool {
        let counts = |voter: &&u32| **voter == leader || self.can_answer(time_ns, leader, **voter);
        2 * self.voters.iter().filter(counts).count() > self.voters.len()
    }

    /// Whether the voter must have heard from the leader lately.
    fn in_contact(&self, time_ns: u64, leader: u32, voter: u32) -> bool {
        self.has_been_healthy(time_ns, leader) && self.can_answer(time_ns, leader, voter)
    }

    fn can_answer(&self, time_ns: u64, leader: u32, voter: u32) -> bool {
        let is_good = |from, to| self.has_been(Link::Good, time_ns, from, to);
        self.has_been_healthy(time_ns, voter) && is_good(leader, voter) && is_good(voter, leader)
    }

    fn has_been_healthy(&self, time_ns: u64, node: u32) -> bool {
        self.running.contains(&node)
            && !self.unhealthy.contains(&node)
            && self.is_settled(time_ns, self.healthy_since(node))
    }

    fn healthy_since(&self, node: u32) -> u64 {
        self.healthy_since.get(&node).copied().unwrap_or(0)
    }

    /// Whether no response of the voter can have arrived for a while.
    fn is_out_of_reach(&self, time_ns: u64, node: u32, voter: u32) -> bool {
        self.has_been(Link::Cut, time_ns, node, voter) || self.has_been(Link::Cut, time_ns, voter, node)
    }

    /// Whether the link has been in this state for a while.
    fn has_been(&self, state: Link, time_ns: u64, from: u32, to: u32) -> bool {
        let (link, since) = self.links.get(&(from, to)).copied().unwrap_or((Link::Good, 0));
        link == state && self.is_settled(time_ns, since)
    }

    fn is_settled(&self, time_ns: u64, since_ns: u64) -> bool {
        time_ns.saturating_sub(since_ns) >= self.settle_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use etched::types::Vote;

    const SECOND: u64 = 1_000_000_000;

    fn cluster() -> PreVote {
        let mut check = PreVote::new(&[1, 2, 3], SECOND);
        for node in 1..=3 {
            let recovered = Observation::Recovered {
                member: u64::from(node),
                incarnation: 1,
                applied: None,
                digest: 0,
                last_log: None,
                vote: None,
            };
            check.observe(0, node, &recovered).unwrap();
        }
        start_election(&mut check, SECOND, 1, 1).unwrap();
        let leads = Observation::RoleChanged { term: 1, role: Role::Leader, leader: Some(1) };
        check.observe(SECOND, 1, &leads).unwrap();
        check
    }

    fn start_election(check: &mut PreVote, time_ns: u64, node: u32, term: u64) -> Checked {
        let vote = Vote { term, voted_for: Some(u64::from(node)), committed: false };
        check.observe(time_ns, node, &Observation::VoteSaved(vote))
    }

    #[test]
    fn a_dead_leader_may_be_replaced() {
        let mut check = cluster();
        check.node(5 * SECOND, 1, false);
        assert_eq!(start_election(&mut check, 7 * SECOND, 2, 2), Ok(()));
    }

    #[test]
    fn a_paused_leader_may_grant_a_pre_vote_only_once_it_is_resumed() {
        for is_healed in [false, true] {
            let mut check = cluster();
            check.voters.remove(&3);
            check.node(5 * SECOND, 1, false);
            if is_healed {
                check.healed(7 * SECOND);
            }
            assert_eq!(start_election(&mut check, 7 * SECOND, 2, 2).is_ok(), is_healed);
        }
    }

    #[test]
    fn an_isolated_member_must_not_raise_terms() {
        let mut check = cluster();
        for other in [1, 2] {
            check.link(5 * SECOND, 3, other, Link::Cut);
            check.link(5 * SECOND, other, 3, Link::Cut);
        }
        assert_eq!(start_election(&mut check, 8 * SECOND, 3, 2).unwrap_err().checker, "raft:pre-vote");
    }

    #[test]
    fn only_a_stopping_leader_excuses_one_election_in_the_next_term() {
        let elections = |stopping: u32, candidacies: &[(u32, u64)]| {
            let mut check = cluster();
            check.voters.extend([4, 5]);
            for (from, to) in [(2, 3), (2, 4), (2, 5), (3, 4), (3, 5)] {
                check.link(2 * SECOND, from, to, Link::Cut);
            }
            check.stops(stopping);
            candidacies
                .iter()
                .try_for_each(|(node, term)| start_election(&mut check, 8 * SECOND, *node, *term))
        };
        assert_eq!(elections(1, &[(2, 2)]), Ok(()));
        assert!(elections(3, &[(2, 2)]).is_err());
        assert!(elections(1, &[(2, 3)]).is_err());
        assert!(elections(1, &[(2, 2), (3, 2)]).is_err());
    }

    #[test]
    fn a_vote_may_arrive_over_a_slow_link() {
        let mut check = cluster();
        check.link(5 * SECOND, 2, 3, Link::Impaired);
        check.node(6 * SECOND, 1, false);
        assert_eq!(start_election(&mut check, 8 * SECOND, 3, 2), Ok(()));
    }

    #[test]
    fn a_member_without_contact_to_the_leader_must_not_disturb_it() {
        let mut check = cluster();
        check.link(5 * SECOND, 1, 3, Link::Cut);
        assert_eq!(start_election(&mut check, 8 * SECOND, 3, 2).unwrap_err().checker, "raft:pre-vote");
    }

    #[test]
    fn a_leader_that_does_not_recover_may_be_replaced() {
        let mut check = cluster();
        check.exited(1);
        check.node(5 * SECOND, 1, false);
        check.node(6 * SECOND, 1, true);
        assert_eq!(start_election(&mut check, 20 * SECOND, 2, 2), Ok(()));
    }

    #[test]
    fn a_leader_without_a_quorum_may_be_replaced_by_its_follower() {
        let mut check = cluster();
        check.voters.extend([4, 5]);
        for (from, to) in [(2, 4), (2, 5)] {
            check.link(5 * SECOND, from, to, Link::Cut);
        }
        assert_eq!(start_election(&mut check, 7 * SECOND, 2, 2).unwrap_err().checker, "raft:pre-vote");
        check.link(8 * SECOND, 1, 3, Link::Cut);
        assert_eq!(start_election(&mut check, 11 * SECOND, 2, 3), Ok(()));
    }

    #[test]
    fn a_paused_leader_may_grant_pre_votes() {
        let mut check = cluster();
        for other in [2, 3] {
            check.link(5 * SECOND, 1, other, Link::Cut);
            check.link(5 * SECOND, other, 1, Link::Cut);
        }
        let leads = Observation::RoleChanged { term: 2, role: Role::Leader, leader: Some(2) };
        check.observe(5 * SECOND, 2, &leads).unwrap();
        check.node(6 * SECOND, 2, false);
        assert_eq!(start_election(&mut check, 8 * SECOND, 3, 3).unwrap_err().checker, "raft:pre-vote");
        check.node(9 * SECOND, 2, true);
        assert_eq!(start_election(&mut check, 9 * SECOND + 1, 3, 4), Ok(()));
        assert_eq!(start_election(&mut check, 20 * SECOND, 3, 5).unwrap_err().checker, "raft:pre-vote");
    }
}

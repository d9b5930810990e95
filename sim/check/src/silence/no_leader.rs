//! `cluster:no-leader`: a healthy member soon reports that it has no leader, unless a leader with a quorum reaches it.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};

use super::ActiveFaults;
use crate::pre_vote::Link;
use crate::violation::{Checked, violation};

/// The time limit in election timeouts: one for the leader to notice, one for its follower, and one to spare.
const TIMEOUTS: u64 = 3;

/// Who may lead whom.
#[derive(Debug, Default)]
pub(crate) struct NoLeader {
    /// The links (from, to) that have a fault.
    links: BTreeMap<(u32, u32), Link>,
    /// The member ids of the running nodes.
    running: BTreeMap<u32, u64>,
    /// The member ids of the voters, as each node knows them.
    voters: BTreeMap<u32, BTreeSet<u64>>,
    /// The nodes in the role of leader, in any term.
    leaders: BTreeSet<u32>,
    /// The last time at which each node may have heard from a leader with a quorum.
    excused_ns: BTreeMap<u32, u64>,
    /// The longest election timeout of any member so far.
    election_timeout_ns: u64,
}

impl NoLeader {
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        match observation {
            Observation::Recovered { member, .. } => {
                self.running.insert(node, *member);
                self.excuse_all(time_ns);
            }
            Observation::Membership(members) => {
                let voters = members.iter().filter(|member| !member.is_learner).map(|member| member.id);
                self.voters.insert(node, voters.collect());
            }
            Observation::RoleChanged { role: Role::Leader, .. } => {
                self.leaders.insert(node);
                self.excuse_all(time_ns);
            }
            Observation::RoleChanged { .. } => {
                self.leaders.remove(&node);
            }
            _ => {}
        }
    }

    pub fn exited(&mut self, node: u32) {
        self.running.remove(&node);
        self.leaders.remove(&node);
    }

    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, link: Link) {
        if link == Link::Good {
            self.links.remove(&(from, to));
            // Messages that the fault has held back arrive now.
            self.excuse_all(time_ns);
        } else {
            self.links.insert((from, to), link);
        }
    }

    /// A machine is back. What it had sent just before it lost power arrives now.
    pub fn machine_returned(&mut self, time_ns: u64) {
        self.excuse_all(time_ns);
    }

    fn excuse_all(&mut self, time_ns: u64) {
        self.excused_ns.extend(self.running.keys().map(|node| (*node, time_ns)));
    }

    /// Checks what `node` reports at `time_ns`. Call this many times per election timeout.
    pub fn check(
        &mut self,
        faults: &ActiveFaults,
        time_ns: u64,
        node: u32,
        has_leader: bool,
        election_timeout_ns: u64,
    ) -> Checked {
        self.election_timeout_ns = self.election_timeout_ns.max(election_timeout_ns);
        // A leader with a faulty clock, or one that receives late replies, does not notice the loss in time.
        let may_lead = |leader: &u32| {
            self.reaches(*leader, node) && (self.may_be_late(faults, *leader) || self.has_quorum(*leader))
        };
        if self.may_be_late(faults, node) || self.leaders.iter().any(may_lead) {
            self.excused_ns.insert(node, time_ns);
        }
        let since_ns = *self.excused_ns.entry(node).or_insert(time_ns);
        if has_leader && time_ns - since_ns > TIMEOUTS * self.election_timeout_ns {
            violation!(
                "cluster:no-leader",
                "n{node} reports a leader, but no leader with a quorum has reached it since {:.3} s",
                since_ns as f64 / 1e9
            );
        }
        Ok(())
    }

    fn may_be_late(&self, faults: &ActiveFaults, node: u32) -> bool {
        !faults.is_healthy(node)
            || self.links.iter().any(|((_, to), link)| *to == node && *link == Link::Impaired)
    }

    fn reaches(&self, from: u32, to: u32) -> bool {
        self.links.get(&(from, to)) != Some(&Link::Cut)
    }

    fn has_quorum(&self, leader: u32) -> bool {
        let Some(voters) = self.voters.get(&leader) else { return true };
        let answers = |(node, member): &(&u32, &u64)| {
            voters.contains(member) && self.reaches(leader, **node) && self.reaches(**node, leader)
        };
        2 * self.running.iter().filter(answers).count() > voters.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Node 1 leads five, and gets no reply from the nodes `cut`. Node 2 reports `has_leader` for five seconds.
    fn judge(cut: &[u32], has_leader: bool) -> Checked {
        let (mut check, mut faults) = (NoLeader::default(), ActiveFaults::new(&[1, 2, 3, 4, 5], false));
        for node in 1..=5 {
            faults.started(0, node);
            check.running.insert(node, node.into());
        }
        check.voters.insert(1, (1..=5).collect());
        check.observe(0, 1, &Observation::RoleChanged { term: 1, role: Role::Leader, leader: Some(1) });
        cut.iter().for_each(|node| check.link(0, *node, 1, Link::Cut));
        (0..=5).try_for_each(|second| check.check(&faults, second * SECOND, 2, has_leader, SECOND))
    }

    #[test]
    fn only_a_leader_with_a_quorum_may_be_reported() {
        assert_eq!(judge(&[4, 5], true), Ok(()));
        assert_eq!(judge(&[3, 4, 5], false), Ok(()));
        assert_eq!(judge(&[3, 4, 5], true).expect_err("no quorum").checker, "cluster:no-leader");
    }
}

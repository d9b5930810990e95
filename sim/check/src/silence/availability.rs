//! `cluster:availability`: a majority of healthy members that reach each other serves writes, whatever happens to the
//! rest of the cluster. If the leader is one of them, each of them does.

use std::collections::BTreeMap;

use etched::runtime::{Observation, Role};

use super::ActiveFaults;
use super::limits::LARGE_EVENT_NS;
use super::majority::{HealthyMajority, Topology};
use crate::violation::{Checked, violation};

/// Time between two looks.
const INTERVAL_NS: u64 = 100_000_000;

/// How the time until the end of the faults was spent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JudgedTime {
    /// A healthy majority had to serve.
    pub judged_ns: u64,
    /// There was one, but the scenario exempts it.
    pub exempt_ns: u64,
    pub without_majority_ns: u64,
    /// The wait that came closest to its limit, in percent of that limit.
    pub closest_percent: u64,
}

/// When a healthy majority has to serve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Demand {
    #[default]
    Never,
    Always,
}

/// The writes that members have served, and those that they owe.
#[derive(Debug, Default)]
pub struct Availability {
    pub topology: Topology,
    demand: Demand,
    /// The last write that any member served.
    served_ns: u64,
    /// The same for each member.
    served_by: BTreeMap<u32, u64>,
    /// Since when a prober has tried in vain to write through each member.
    owed: BTreeMap<u32, u64>,
    /// The last time at which no majority had to serve.
    excused_ns: u64,
    elected_ns: u64,
    looked_ns: u64,
    has_ended: bool,
    time: JudgedTime,
}

impl Availability {
    pub fn new(demand: Demand) -> Self {
        Availability { demand, ..Availability::default() }
    }

    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        self.topology.observe(time_ns, node, observation);
        if matches!(observation, Observation::RoleChanged { role: Role::Leader, .. }) {
            self.elected_ns = time_ns;
        }
    }

    /// Whether probers write to the members.
    pub fn is_probed(&self) -> bool {
        self.demand != Demand::Never && !self.has_ended
    }

    /// The probers have ended.
    pub fn end(&mut self) {
        self.has_ended = true;
    }

    pub fn time(&self) -> JudgedTime {
        self.time
    }

    /// A prober tries to write through `node` from now on, until that member serves a write.
    pub fn probed(&mut self, time_ns: u64, node: u32) {
        self.owed.entry(node).or_insert(time_ns);
    }

    /// Some member served a write.
    pub fn served(&mut self, time_ns: u64) {
        self.served_ns = time_ns;
    }

    /// The member of `node` served a write.
    pub fn served_by(&mut self, time_ns: u64, node: u32) {
        self.served(time_ns);
        self.served_by.insert(node, time_ns);
        self.owed.remove(&node);
    }

    pub fn last_served_ns(&self, node: u32) -> Option<u64> {
        self.served_by.get(&node).copied()
    }

    /// True time is now `time_ns`.
    pub fn check(&mut self, faults: &ActiveFaults, time_ns: u64) -> Checked {
        if self.has_ended || time_ns < self.looked_ns + INTERVAL_NS {
            return Ok(());
        }
        let elapsed_ns = time_ns - std::mem::replace(&mut self.looked_ns, time_ns);
        let majorities = self.topology.majorities(faults);
        if majorities.is_empty() {
            self.time.without_majority_ns += elapsed_ns;
        } else if self.demand == Demand::Never {
            self.time.exempt_ns += elapsed_ns;
        } else {
            self.time.judged_ns += elapsed_ns;
            return majorities.iter().try_for_each(|majority| self.judge(faults, majority, time_ns));
        }
        self.excused_ns = time_ns;
        Ok(())
    }

    fn judge(&mut self, faults: &ActiveFaults, majority: &HealthyMajority, time_ns: u64) -> Checked {
        let since_ns = majority.since_ns.max(faults.disturbed_ns()).max(self.excused_ns);
        let has_leader = majority.members.contains(&faults.leader());
        for node in &majority.members {
            let Some(owed_ns) = self.owed.get(node).map(|owed_ns| since_ns.max(*owed_ns)) else { continue };
            // What other members serve counts only while this one may not reach their leader.
            let others_ns = if has_leader { self.served_ns.min(self.elected_ns) } else { self.served_ns };
            let waited_ns = time_ns.saturating_sub(owed_ns.max(others_ns));
            let limit_ns = self.limit_ns(faults, *node, owed_ns);
            self.time.closest_percent = self.time.closest_percent.max(100 * waited_ns / limit_ns);
            if waited_ns > limit_ns {
                violation!(
                    "cluster:availability",
                    "members {:?} are healthy and connected since {:.3} s, but n{node} has served no write for {:.3} s; \
                     the last write through any member was at {:.3} s",
                    majority.members,
                    since_ns as f64 / 1e9,
                    waited_ns as f64 / 1e9,
                    self.served_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }

    fn limit_ns(&self, faults: &ActiveFaults, node: u32, owed_ns: u64) -> u64 {
        let timing = faults.timing();
        let mut limit_ns = timing.availability_ns();
        // A starting member first publishes its URLs, and that request may time out once.
        if !faults.has_run_since(node, owed_ns) {
            limit_ns = limit_ns.max(timing.request_ns() + timing.delay_ns() + 2_000_000_000);
        }
        if faults.has_large_values() {
            limit_ns += LARGE_EVENT_NS;
        }
        self.topology.on_slowest_clock(limit_ns)
    }
}

#[cfg(test)]
mod tests {
    use etched::types::Member;

    use super::*;
    use crate::Link;

    const SECOND: u64 = 1_000_000_000;

    /// Three running members, led by the first. All are probed.
    fn cluster(demand: Demand, voters: u64) -> (Availability, ActiveFaults) {
        let (mut check, mut faults) = (Availability::new(demand), ActiveFaults::new(&[1, 2, 3], false));
        let members: Vec<Member> = (1..=voters).map(|id| Member { id, ..Member::default() }).collect();
        for node in 1..=3 {
            let (member, applied, last_log, vote) = (node.into(), Some(Default::default()), None, None);
            check.observe(
                0,
                node,
                &Observation::Recovered { member, incarnation: 1, applied, digest: 0, last_log, vote },
            );
            check.observe(0, node, &Observation::Membership(members.clone()));
            check.probed(0, node);
            faults.started(0, node);
        }
        faults.leads(1, 1);
        (check, faults)
    }

    #[test]
    fn each_member_that_reaches_the_leader_must_serve() {
        let (mut check, faults) = cluster(Demand::Always, 3);
        (1..=2).for_each(|node| check.served_by(7 * SECOND, node));
        assert!(
            check.check(&faults, 7 * SECOND).expect_err("silent").message.contains("n3 has served no write")
        );
        check.topology.link(0, 1, 3, Link::Cut);
        assert_eq!(check.check(&faults, 8 * SECOND), Ok(()));
    }

    #[test]
    fn a_faulty_leader_is_no_excuse() {
        let (mut check, mut faults) = cluster(Demand::Always, 3);
        faults.node(0, 1, false);
        check.topology.link(0, 1, 3, Link::Cut);
        assert!(check.check(&faults, 7 * SECOND).is_err());
    }

    #[test]
    fn the_current_voters_decide_what_a_majority_is() {
        for (voters, must_serve) in [(1, true), (5, true), (6, false)] {
            let (mut check, faults) = cluster(Demand::Always, voters);
            assert_eq!(check.check(&faults, 7 * SECOND).is_err(), must_serve, "{voters} voters");
        }
    }

    #[test]
    fn a_founder_without_data_needs_all_others() {
        let (mut check, faults) = cluster(Demand::Always, 5);
        let recovered = Observation::Recovered {
            member: 3,
            incarnation: 1,
            applied: None,
            digest: 0,
            last_log: None,
            vote: None,
        };
        check.observe(0, 3, &recovered);
        check.observe(
            0,
            3,
            &Observation::Membership((1..=5).map(|id| Member { id, ..Member::default() }).collect()),
        );
        assert_eq!(check.check(&faults, 7 * SECOND), Ok(()));
        check.observe(
            0,
            3,
            &Observation::Committed(etched::types::LogPosition { term: 1, leader: 1, index: 1 }),
        );
        assert!(check.check(&faults, 15 * SECOND).is_err());
    }

    #[test]
    fn slow_clocks_extend_the_limit() {
        let (mut check, mut faults) = cluster(Demand::Always, 3);
        for node in 1..=3 {
            faults.node(0, node, false);
            check.topology.clock(node, -500_000);
        }
        assert!(check.check(&faults, 11 * SECOND).is_ok() && check.check(&faults, 13 * SECOND).is_err());
    }
}

//! The part of the cluster that must serve while faults run: a majority of healthy voters with good links between
//! them.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::Observation;

use super::ActiveFaults;
use crate::pre_vote::Link;

const MILLION: u64 = 1_000_000;
/// A clock below a tenth of the true rate counts as stopped.
const SLOWEST_PPM: u64 = MILLION / 10;

/// Healthy members that are a majority and reach each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthyMajority {
    pub members: Vec<u32>,
    /// The last change of these members, their voters or their links.
    pub since_ns: u64,
}

/// The voters as one member knows them.
#[derive(Debug)]
struct Membership {
    own: u64,
    voters: BTreeSet<u64>,
    since_ns: u64,
    /// Whether it has more than the first entry of the log. A founder that has not needs all others.
    has_data: bool,
}

/// A clock with a wrong rate.
#[derive(Clone, Copy, Debug, Default)]
struct Clock {
    /// How many of its node's faults are those of the clock.
    faults: u32,
    /// The rate, in millionths of the true one.
    rate_ppm: u64,
}

/// Voters, links and clocks. A wrong clock extends the time limits, but does not make its member unhealthy.
#[derive(Debug, Default)]
pub struct Topology {
    members: BTreeMap<u32, Membership>,
    /// The state of each link, and its last change.
    links: BTreeMap<(u32, u32), (Link, u64)>,
    clocks: BTreeMap<u32, Clock>,
}

impl Topology {
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        match observation {
            Observation::Recovered { member, applied, last_log, .. } => {
                let has_data = applied.is_some() || last_log.is_some_and(|last| last.index > 0);
                self.members.insert(
                    node,
                    Membership { own: *member, voters: BTreeSet::new(), since_ns: time_ns, has_data },
                );
            }
            Observation::Committed(position) | Observation::SnapshotInstalled { position, .. }
                if position.index > 0 =>
            {
                self.members.entry(node).and_modify(|known| known.has_data = true);
            }
            Observation::Membership(members) => {
                let voters =
                    members.iter().filter(|member| !member.is_learner).map(|member| member.id).collect();
                if let Some(known) = self.members.get_mut(&node).filter(|known| known.voters != voters) {
                    (known.voters, known.since_ns) = (voters, time_ns);
                }
            }
            _ => {}
        }
    }

    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, link: Link) {
        self.links.insert((from, to), (link, time_ns));
    }

    /// The newest fault of `node` makes its clock run `ppm` off the true rate.
    pub fn clock(&mut self, node: u32, ppm: i64) {
        let clock = self.clocks.entry(node).or_default();
        *clock = Clock { faults: clock.faults + 1, rate_ppm: MILLION.saturating_add_signed(ppm) };
    }

    /// The true time in which the slowest running clock counts `ns`.
    pub fn on_slowest_clock(&self, ns: u64) -> u64 {
        let rates = self.clocks.values().map(|clock| clock.rate_ppm).filter(|rate| *rate >= SLOWEST_PPM);
        ns / rates.fold(MILLION, u64::min) * MILLION
    }

    fn is_healthy(&self, faults: &ActiveFaults, node: u32) -> bool {
        let clock = self.clocks.get(&node).filter(|clock| clock.rate_ppm >= SLOWEST_PPM);
        faults.faults_of(node) == Some(clock.map_or(0, |clock| clock.faults))
    }

    /// Both directions between two nodes.
    fn links_between(&self, a: u32, b: u32) -> [(Link, u64); 2] {
        [(a, b), (b, a)].map(|link| self.links.get(&link).copied().unwrap_or((Link::Good, 0)))
    }

    fn good_since(&self, a: u32, b: u32) -> Option<u64> {
        match self.links_between(a, b) {
            [(Link::Good, there), (Link::Good, back)] => Some(there.max(back)),
            _ => None,
        }
    }

    /// Whether the nodes that are `counted` are a majority of the voters that `node` knows.
    fn is_quorum(&self, node: u32, counted: impl Fn(u32) -> bool) -> bool {
        let Some(Membership { voters, .. }) = self.members.get(&node) else { return false };
        let votes =
            self.members.iter().filter(|(other, known)| voters.contains(&known.own) && counted(**other));
        2 * votes.count() > voters.len()
    }

    /// All healthy majorities. During a change of the voters, a majority must be one in the eyes of each of its members.
    pub fn majorities(&self, faults: &ActiveFaults) -> Vec<HealthyMajority> {
        let healthy: Vec<u32> =
            self.members.keys().copied().filter(|node| self.is_healthy(faults, *node)).collect();
        let majority = |subset: u32| {
            let inside = healthy.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
            let members: Vec<u32> = inside.map(|(_, node)| *node).collect();
            let mut since_ns = 0;
            for node in &members {
                let known = &self.members[node];
                let all_vote = members.iter().all(|other| known.voters.contains(&self.members[other].own));
                let needed = if known.has_data { known.voters.len() / 2 + 1 } else { known.voters.len() };
                if !all_vote || members.len() < needed {
                    return None;
                }
                since_ns = since_ns.max(known.since_ns).max(faults.node_changed_ns(*node));
                for other in &members {
                    since_ns = since_ns.max(self.good_since(*node, *other)?);
                }
            }
            Some(HealthyMajority { members, since_ns })
        };
        (1..1_u32 << healthy.len()).filter_map(majority).collect()
    }

    /// Whether `node` runs, and exchanges messages with a quorum of members that run.
    pub fn has_quorum(&self, faults: &ActiveFaults, node: u32, is_paused: impl Fn(u32) -> bool) -> bool {
        let answers = |other| {
            faults.faults_of(other).is_some()
                && !is_paused(other)
                && self.links_between(node, other).iter().all(|(link, _)| *link != Link::Cut)
        };
        answers(node) && self.is_quorum(node, answers)
    }
}

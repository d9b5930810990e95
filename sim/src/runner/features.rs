//! What a run reaches, for `cargo sim fuzz`. A feature is an abstract state of the protocol at a rare event, a coverage
//! probe in a role, two probes in a row on one member, two of its tasks that overlap, or the length of a task's longest turn.
//!
//! As in Mallory (CCS 2023) and ModelFuzz (OOPSLA 2025), the feedback is an abstraction of the protocol. It leaves out
//! member names, exact terms and log indexes, so that only another situation counts as new.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex};

use etched::runtime::{Observation, Role};
use etched::types::LogPosition;
use serde::{Deserialize, Serialize};
use sim_world::cost::Turn;
use sim_world::coverage::Moments;
use sim_world::trace::Hash128;
use sim_world::{Activity, NodeId, World, lock};

/// A feature, and when a run first reached it, in ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Feature(pub u32, pub u32);

/// The same in every process and on every machine.
pub fn feature_id(parts: impl Hash) -> u32 {
    let mut hash = Hash128::default();
    parts.hash(&mut hash);
    hash.finish() as u32
}

/// The features of one run. Collecting them does not change the run.
pub struct Features {
    tracker: Arc<Mutex<Tracker>>,
    moments: Mutex<Moments>,
}

impl Features {
    pub fn collect(world: &World, members: &[NodeId]) -> Features {
        let members = members.iter().map(|node| (*node, Member::default())).collect();
        let tracker = Arc::new(Mutex::new(Tracker { members, ..Tracker::default() }));
        let (shared, clock) = (tracker.clone(), world.clone());
        world.add_activity_hook(Box::new(move |node, activity| {
            if matches!(activity, Activity::Marked(_) | Activity::Observed(_) | Activity::Exited) {
                lock(&shared).see(node, activity, (clock.now_ns() / 1_000_000) as u32);
            }
        }));
        world.record_overlaps();
        Features { tracker, moments: Mutex::default() }
    }

    /// Notes which blocks were executed since the last call. Call this often, for as long as faults are possible.
    pub fn look(&self, world: &World) {
        lock(&self.moments).look(world.now_ns() / 1_000_000);
    }

    pub fn moments(&self) -> String {
        lock(&self.moments).text()
    }

    pub fn reached(&self, world: &World) -> Vec<Feature> {
        let turns = of_turns(&world.longest_turns());
        let overlaps = world.overlaps().into_iter();
        let overlaps = overlaps.map(|(tasks, at_ns)| Feature(feature_id(tasks), (at_ns / 1_000_000) as u32));
        let states = &lock(&self.tracker).reached;
        states.iter().map(|(id, at_ms)| Feature(*id, *at_ms)).chain(turns).chain(overlaps).collect()
    }
}

/// A feature for each level that a task's longest turn reaches, so that only a record is new. As in PerfFuzz (Lemieux
/// et al., ISSTA 2018), a search thus keeps the runs that set a record anywhere, and not only the slowest one.
fn of_turns(turns: &[Turn]) -> Vec<Feature> {
    let features = turns.iter().flat_map(|turn| {
        // Two levels for each doubling.
        let levels = 0..=turn.steps.saturating_pow(2).ilog2();
        levels.map(|level| Feature(feature_id(("turn", turn.task, level)), (turn.time_ns / 1_000_000) as u32))
    });
    features.collect()
}

/// How a member's log relates to the leader's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Log {
    Equal,
    Behind,
    NeedsSnapshot,
    Diverged,
    /// It has entries of a later term, so it could depose the leader.
    Later,
}

#[derive(Debug, Default)]
struct Member {
    /// `None` while it is down.
    role: Option<Role>,
    term: u64,
    last: LogPosition,
    purged: u64,
    /// The term of the entries from each index on.
    terms: BTreeMap<u64, u64>,
    /// The numbers of voters and of learners in its newest membership.
    membership: (usize, usize),
    /// Its last probe or rare event.
    previous: u32,
}

impl Member {
    fn term_at(&self, index: u64) -> Option<u64> {
        self.terms.range(..=index).next_back().map(|(_, term)| *term).filter(|_| index <= self.last.index)
    }

    fn end_log_at(&mut self, last: LogPosition) {
        self.terms.retain(|index, _| *index <= last.index);
        self.last = last;
        if self.term_at(last.index) != Some(last.term) {
            self.terms.insert(last.index, last.term);
        }
    }

    fn relation_to(&self, leader: &Member) -> Log {
        match leader.term_at(self.last.index) {
            _ if self.last.term > leader.last.term => Log::Later,
            term if term != Some(self.last.term) => Log::Diverged,
            _ if self.last.index < leader.purged => Log::NeedsSnapshot,
            _ if self.last.index < leader.last.index => Log::Behind,
            _ => Log::Equal,
        }
    }

    /// Returns the name of the event if it is a rare one.
    fn observe(&mut self, observation: &Observation) -> Option<&'static str> {
        match observation {
            Observation::Recovered { last_log, applied, vote, .. } => {
                (self.role, self.term) = (Some(Role::Follower), vote.map_or(0, |vote| vote.term));
                self.end_log_at(last_log.or(*applied).unwrap_or_default());
                Some("start")
            }
            Observation::RoleChanged { term, role, .. } => {
                (self.role, self.term) = (Some(*role), *term);
                Some("role")
            }
            Observation::Appended(entries) => {
                let term = self.last.term;
                entries.iter().for_each(|entry| self.end_log_at(entry.position));
                (self.last.term != term).then_some("append of a new term")
            }
            Observation::Truncated(last) => {
                self.end_log_at(last.unwrap_or_default());
                Some("truncation")
            }
            Observation::SnapshotInstalled { position, .. } => {
                self.end_log_at(if position.index > self.last.index { *position } else { self.last });
                Some("snapshot")
            }
            Observation::Purged(position) => {
                self.purged = position.index;
                Some("purge")
            }
            Observation::Membership(members) => {
                let learners = members.iter().filter(|member| member.is_learner).count();
                let membership = (members.len() - learners, learners);
                (std::mem::replace(&mut self.membership, membership) != membership).then_some("membership")
            }
            Observation::VoteGranted { .. } => Some("vote"),
            _ => None,
        }
    }
}

#[derive(Debug, Default)]
struct Tracker {
    members: BTreeMap<NodeId, Member>,
    committed: LogPosition,
    /// The first time of each feature.
    reached: BTreeMap<u32, u32>,
}

impl Tracker {
    fn see(&mut self, node: NodeId, activity: Activity<'_>, at_ms: u32) {
        let Some(member) = self.members.get_mut(&node) else { return };
        let event = match activity {
            Activity::Marked(mark) => return self.probe(node, mark, at_ms),
            Activity::Observed(Observation::Committed(position)) => {
                let is_first = position.index > self.committed.index;
                let is_rare =
                    is_first && (position.term > self.committed.term || position.term < member.term);
                self.committed = if is_first { *position } else { self.committed };
                is_rare.then_some("commit across terms")
            }
            Activity::Observed(observation) => member.observe(observation),
            Activity::Exited => Some("exit"),
            _ => None,
        };
        let Some(event) = event else { return };
        self.probe(node, event, at_ms);
        for id in self.states(node, event) {
            self.reached.entry(id).or_insert(at_ms);
        }
        // Only now, because the role in which it ended is what matters.
        if matches!(activity, Activity::Exited) {
            self.members.entry(node).and_modify(|member| member.role = None);
        }
    }

    fn probe(&mut self, node: NodeId, name: &str, at_ms: u32) {
        let (member, id) = (self.members.entry(node).or_default(), feature_id(name));
        let previous = std::mem::replace(&mut member.previous, id);
        for id in [feature_id((id, member.role)), feature_id((previous, id))] {
            self.reached.entry(id).or_insert(at_ms);
        }
    }

    /// The event with the state of its member, and with the states of the others too.
    fn states(&self, node: NodeId, event: &str) -> [u32; 2] {
        // Without a leader, the member that could become one stands in.
        let rank = |member: &&Member| {
            ((member.role == Some(Role::Leader)).then_some(member.term), member.last.term, member.last.index)
        };
        let (own, leader) = (&self.members[&node], self.members.values().max_by_key(rank).expect("a member"));
        let newest_term = self.members.values().map(|member| member.term).max().unwrap_or(0);
        let has_old_uncommitted =
            own.term_at(self.committed.index + 1).is_some_and(|term| term < newest_term);
        let terms_behind = (newest_term - own.term).min(2);
        let own_state = (event, own.role, terms_behind, own.relation_to(leader), has_old_uncommitted);
        let others = self.members.iter().filter(|(other, _)| **other != node);
        let other_state =
            |member: &Member| (member.role.map(|role| role == Role::Leader), member.relation_to(leader));
        let others: BTreeSet<_> = others.map(|(_, member)| other_state(member)).collect();
        [feature_id((own_state, own.membership, leader.membership)), feature_id((own_state, others))]
    }
}

#[cfg(test)]
mod tests {
    use etched::runtime::LogFingerprint;

    use super::*;

    /// The features after `leader` has two entries of `term` and another member has these.
    fn reached(leader: u32, term: u64, follower_log: &[(u64, u64)]) -> BTreeSet<u32> {
        let members = (1..=3).map(|node| (NodeId(node), Member::default())).collect();
        let mut tracker = Tracker { members, ..Tracker::default() };
        let mut see = |node, observation| tracker.see(NodeId(node), Activity::Observed(&observation), 0);
        let appended = |log: &[(u64, u64)]| {
            let entry =
                |&(term, index)| LogFingerprint { position: LogPosition { term, leader: 0, index }, hash: 0 };
            Observation::Appended(log.iter().map(entry).collect())
        };
        see(leader, Observation::RoleChanged { term, role: Role::Leader, leader: None });
        see(leader, appended(&[(term, 1), (term, 2)]));
        see(leader % 3 + 1, appended(follower_log));
        tracker.reached.into_keys().collect()
    }

    #[test]
    fn only_a_record_for_the_turns_of_a_task_is_new() {
        let reached = |task, steps| -> BTreeSet<u32> {
            of_turns(&[Turn { node: NodeId(1), task, time_ns: 0, steps }]).iter().map(|it| it.0).collect()
        };
        let known = reached("apply", 10_000);
        assert!(reached("apply", 6000).is_subset(&known));
        assert!(!reached("apply", 15_000).is_subset(&known));
        assert!(!reached("watch", 6000).is_subset(&known));
    }

    #[test]
    fn names_and_terms_are_nothing_new_but_a_diverged_log_is() {
        let behind = reached(1, 5, &[(5, 1)]);
        assert_eq!(reached(2, 9, &[(9, 1)]), behind);
        assert_ne!(reached(1, 5, &[(4, 1)]), behind);
        assert_ne!(reached(1, 5, &[(6, 1)]), reached(1, 5, &[(4, 1)]));
    }
}

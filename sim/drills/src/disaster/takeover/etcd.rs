//! A model of etcd's Raft. Each step is atomic. As in etcd, a change of the members counts on a member once it knows
//! that the change is committed, and a leader proposes one at a time.

use std::collections::{BTreeMap, BTreeSet};

use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::store::{Request, Store};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Payload {
    Blank,
    Request(Request),
    Add { node: NodeId, is_learner: bool },
    Promote(NodeId),
    Remove(NodeId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub term: u64,
    pub payload: Payload,
}

/// Whether each member is a learner.
pub type Members = BTreeMap<NodeId, bool>;

pub fn members_after(log: &[Entry]) -> Members {
    let mut members = Members::new();
    for entry in log {
        match entry.payload {
            Payload::Add { node, is_learner } => members.insert(node, is_learner),
            Payload::Promote(node) => members.insert(node, false),
            Payload::Remove(node) => members.remove(&node),
            Payload::Blank | Payload::Request(_) => None,
        };
    }
    members
}

pub fn store_after(first: &Store, log: &[Entry]) -> Store {
    let mut store = first.clone();
    for entry in log {
        if let Payload::Request(request) = &entry.payload {
            store.apply(request);
        }
    }
    store
}

#[derive(Clone, Debug, Default)]
pub struct Replica {
    pub term: u64,
    pub log: Vec<Entry>,
    /// The number of entries that it knows to be committed.
    pub commit: usize,
    pub is_running: bool,
    /// While it leads: the number of entries that each other member has acknowledged, even if that has stopped since.
    pub matched: Option<BTreeMap<NodeId, usize>>,
}

impl Replica {
    pub fn members(&self) -> Members {
        members_after(&self.log[..self.commit])
    }

    fn end(&self) -> (u64, usize) {
        (self.log.last().map_or(0, |last| last.term), self.log.len())
    }

    fn is_majority(&self, has: impl Fn(NodeId) -> bool) -> bool {
        let voters: Vec<NodeId> =
            self.members().into_iter().filter(|(_, learns)| !learns).map(|(node, _)| node).collect();
        2 * voters.iter().filter(|node| has(**node)).count() > voters.len()
    }
}

pub struct Etcd {
    /// Each machine that was ever proposed as a member.
    pub replicas: BTreeMap<NodeId, Replica>,
    /// The entries that a leader has committed.
    pub acknowledged: Vec<Entry>,
}

impl Etcd {
    pub fn new(founders: &[NodeId]) -> Etcd {
        let add = |node: &NodeId| Entry { term: 1, payload: Payload::Add { node: *node, is_learner: false } };
        let log: Vec<Entry> = founders.iter().map(add).collect();
        let replica = Replica { term: 1, log: log.clone(), commit: log.len(), ..Replica::default() };
        Etcd { replicas: founders.iter().map(|node| (*node, replica.clone())).collect(), acknowledged: log }
    }

    pub fn running(&self) -> Vec<NodeId> {
        self.replicas.iter().filter(|(_, it)| it.is_running).map(|(node, _)| *node).collect()
    }

    fn replica(&mut self, node: NodeId) -> &mut Replica {
        self.replicas.get_mut(&node).expect("a member")
    }

    /// One step of a running member. Messages are lost at random. Members are added from `machines`.
    pub fn step(&mut self, random: &mut RandomStream, machines: &[NodeId], changes_in: u64) {
        let running = self.running();
        let leaders: Vec<NodeId> =
            running.iter().copied().filter(|it| self.replicas[it].matched.is_some()).collect();
        let Some(&other) = random.pick(&running) else { return };
        let Some(&leader) = random.pick(&leaders).filter(|_| random.below(40) > 0) else {
            let reached = running.into_iter().filter(|node| *node == other || random.below(5) > 0).collect();
            return self.campaign(other, &reached);
        };
        match random.below(6) {
            0 if random.below(changes_in) == 0 => self.change_members(leader, random, machines),
            0 | 1 => {
                let request = store_after(&Store::new(), &self.replicas[&leader].log).draw(random);
                self.append(leader, Payload::Request(request));
            }
            _ => self.replicate(leader, other),
        }
        if random.coin() {
            self.commit(leader);
        }
    }

    /// With pre-vote.
    fn campaign(&mut self, node: NodeId, reached: &BTreeSet<NodeId>) {
        let own = self.replicas[&node].clone();
        let term = reached.iter().map(|it| self.replicas[it].term).max().unwrap_or(0) + 1;
        let grants = |voter: NodeId| reached.contains(&voter) && self.replicas[&voter].end() <= own.end();
        if own.members().get(&node) != Some(&false) || !own.is_majority(grants) {
            return;
        }
        for voter in reached {
            (self.replica(*voter).term, self.replica(*voter).matched) = (term, None);
        }
        self.replica(node).matched = Some(BTreeMap::new());
        self.append(node, Payload::Blank);
    }

    fn append(&mut self, leader: NodeId, payload: Payload) {
        let leader = self.replica(leader);
        leader.log.push(Entry { term: leader.term, payload });
    }

    /// Keeps two voters, and uses no machine twice.
    fn change_members(&mut self, leader: NodeId, random: &mut RandomStream, machines: &[NodeId]) {
        let own = &self.replicas[&leader];
        let (members, node) = (own.members(), *random.pick(machines).expect("there are machines"));
        let is_settled = own.commit > 0 && own.log[own.commit - 1].term == own.term;
        if !is_settled || members != members_after(&own.log) {
            return;
        }
        let payload = match members.get(&node) {
            None if self.replicas.contains_key(&node) => return,
            None => Payload::Add { node, is_learner: random.coin() },
            // Some learners must last until the takeover.
            Some(true) if random.below(8) > 0 => return,
            Some(true) if random.coin() => Payload::Promote(node),
            Some(false) if members.values().filter(|learns| !**learns).count() <= 2 => return,
            Some(_) => Payload::Remove(node),
        };
        self.replicas.entry(node).or_default();
        self.append(leader, payload);
    }

    fn replicate(&mut self, from: NodeId, to: NodeId) {
        let leader = self.replicas[&from].clone();
        if from == to || !leader.members().contains_key(&to) {
            return;
        }
        let follower = self.replica(to);
        if follower.term > leader.term {
            self.replica(from).matched = None;
            return;
        }
        (follower.term, follower.matched, follower.commit) =
            (leader.term, None, follower.commit.max(leader.commit));
        follower.log = leader.log;
        let length = follower.log.len();
        self.replica(from).matched.get_or_insert_default().insert(to, length);
    }

    /// A member may append an entry, and get its acknowledgements, after it has lost its quorum.
    pub fn commit(&mut self, node: NodeId) {
        loop {
            let leader = &self.replicas[&node];
            let Some(matched) = &leader.matched else { return };
            let is_stored = |length: usize| {
                leader.is_majority(|voter| voter == node || matched.get(&voter) >= Some(&length))
            };
            let own_term = (leader.commit + 1..=leader.log.len())
                .find(|length| leader.log[length - 1].term == leader.term);
            let Some(length) = own_term.filter(|length| is_stored(*length)) else { return };
            let committed = leader.log[..length].to_vec();
            let shared = length.min(self.acknowledged.len());
            assert_eq!(committed[..shared], self.acknowledged[..shared], "the model of etcd is safe");
            self.acknowledged.extend_from_slice(&committed[shared..]);
            let leader = self.replica(node);
            leader.commit = length;
            if !leader.members().contains_key(&node) {
                leader.matched = None;
            }
        }
    }
}

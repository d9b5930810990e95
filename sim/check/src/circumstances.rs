//! What is known about the cluster at a moment: who runs since when, who leads, and when the last fault ended. The
//! models of an operator's requests take from it whether a refusal may or must happen.

use std::collections::{BTreeMap, BTreeSet};

use etched::runtime::{Observation, Role};

pub const SECOND: u64 = 1_000_000_000;
/// Time in which members reconnect, and deliver what a fault has held back.
const RECONNECT_NS: u64 = 5 * SECOND / 2;

/// The processes of one member id. Times are true time.
#[derive(Clone, Copy, Debug, Default)]
pub struct Life {
    pub node: u32,
    /// Start of the running process.
    pub started_ns: Option<u64>,
    /// Since when the running process has served clients.
    pub serving_ns: Option<u64>,
    /// End of the last process.
    pub exited_ns: u64,
    /// The end of its log.
    pub last_index: u64,
    /// When it last installed a snapshot.
    pub snapshot_ns: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Leader {
    id: u64,
    since_ns: u64,
}

/// See the head of this file.
#[derive(Clone, Debug, Default)]
pub struct Circumstances {
    pub now_ns: u64,
    /// Whether a request may wait for seconds behind a large value.
    pub has_large_values: bool,
    /// The last time at which a clock jumped.
    pub(crate) clock_jump_ns: Option<u64>,
    lives: BTreeMap<u64, Life>,
    /// The last member id of each node.
    ids: BTreeMap<u32, u64>,
    /// The voters in Raft, as each member knows them.
    voters: BTreeMap<u64, BTreeSet<u64>>,
    term: u64,
    leader: Option<Leader>,
    /// The last time at which each member was in the role of leader; `u64::MAX` while it is.
    led_ns: BTreeMap<u64, u64>,
    faults_end_ns: u64,
}

impl Circumstances {
    pub(super) fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        if let Observation::Recovered { member, .. } = observation {
            self.ids.insert(node, *member);
        }
        let Some(id) = self.id_of(node) else { return };
        let life = self.lives.entry(id).or_default();
        match observation {
            Observation::Recovered { .. } => (life.node, life.started_ns) = (node, Some(time_ns)),
            Observation::Serving => life.serving_ns = life.serving_ns.or(Some(time_ns)),
            Observation::Appended(entries) => {
                life.last_index = entries.last().map_or(life.last_index, |entry| entry.position.index);
            }
            Observation::SnapshotInstalled { position, .. } => {
                (life.last_index, life.snapshot_ns) = (life.last_index.max(position.index), time_ns);
            }
            Observation::Membership(members) => {
                let voters = members.iter().filter(|member| !member.is_learner);
                self.voters.insert(id, voters.map(|member| member.id).collect());
            }
            Observation::RoleChanged { term, role, .. } => {
                self.steps_down(time_ns, id);
                if *role == Role::Leader {
                    self.led_ns.insert(id, u64::MAX);
                    if *term >= self.term {
                        (self.term, self.leader) = (*term, Some(Leader { id, since_ns: time_ns }));
                    }
                }
            }
            _ => {}
        }
    }

    fn steps_down(&mut self, time_ns: u64, id: u64) {
        self.leader.take_if(|leader| leader.id == id);
        self.led_ns.entry(id).and_modify(|led_ns| *led_ns = time_ns.min(*led_ns));
    }

    pub(super) fn exited(&mut self, time_ns: u64, node: u32) {
        let Some(id) = self.id_of(node) else { return };
        self.steps_down(time_ns, id);
        let life = self.lives.entry(id).or_default();
        *life = Life { started_ns: None, serving_ns: None, exited_ns: time_ns, ..*life };
    }

    pub(super) fn fault(&mut self, until_ns: u64) {
        self.faults_end_ns = self.faults_end_ns.max(until_ns);
    }

    pub(super) fn healed(&mut self, time_ns: u64) {
        self.faults_end_ns = self.faults_end_ns.min(time_ns);
    }

    /// The id of the last member that ran on `node`.
    pub fn id_of(&self, node: u32) -> Option<u64> {
        self.ids.get(&node).copied()
    }

    /// `None` if the member has never run.
    pub fn life(&self, id: u64) -> Option<Life> {
        self.lives.get(&id).copied()
    }

    /// Whether the member has served clients from `time_ns` until now.
    pub fn has_served_since(&self, id: u64, time_ns: u64) -> bool {
        self.life(id).and_then(|life| life.serving_ns).is_some_and(|since_ns| since_ns <= time_ns)
    }

    /// Whether the member has led at any moment since `time_ns`.
    pub fn has_led_since(&self, id: u64, time_ns: u64) -> bool {
        self.led_ns.get(&id).is_some_and(|led_ns| *led_ns >= time_ns)
    }

    /// Whether no fault has been active from `time_ns` until now.
    pub fn is_quiet_since(&self, time_ns: u64) -> bool {
        self.faults_end_ns <= time_ns
    }

    /// Whether the member must have been connected to the other running members from `time_ns` until now.
    pub fn is_reachable_since(&self, id: u64, time_ns: u64) -> bool {
        let before_ns = time_ns.saturating_sub(RECONNECT_NS);
        self.is_quiet_since(before_ns) && self.has_served_since(id, before_ns)
    }

    /// Whether `member` counts the vote of `id`.
    pub fn counts_vote(&self, member: u64, id: u64) -> bool {
        self.voters.get(&member).is_some_and(|voters| voters.contains(&id))
    }

    /// The member that has been the undisputed leader from `time_ns` until now.
    pub fn steady_leader(&self, time_ns: u64) -> Option<u64> {
        let Leader { id, since_ns } = self.leader?;
        let is_steady = since_ns + SECOND / 2 <= time_ns && self.is_reachable_since(id, time_ns);
        (is_steady && self.counts_vote(id, id)).then_some(id)
    }

    /// Whether a leader has been in contact with all voters from `time_ns` until now. Nothing delays a request then.
    pub fn is_settled_since(&self, time_ns: u64) -> bool {
        let voters = self.steady_leader(time_ns).and_then(|leader| self.voters.get(&leader));
        voters.is_some_and(|voters| voters.iter().all(|id| self.is_reachable_since(*id, time_ns)))
    }

    /// Whether a request that its client gave up at `time_ns` has either taken effect, or never will.
    pub fn has_drained(&self, time_ns: u64) -> bool {
        let wait_ns = if self.has_large_values { 7 * SECOND } else { SECOND };
        self.now_ns >= time_ns + wait_ns && self.is_settled_since(self.now_ns - wait_ns)
    }
}

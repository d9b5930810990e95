//! The faults that are active at a moment, as the runner reports them.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::SETTLE_NS;
use super::majority::HealthyMajority;

/// Faults and running members. Faults of one node or link may overlap, so they are counted.
#[derive(Debug, Default)]
pub struct ActiveFaults {
    /// The members that must run. Those that refuse damaged data are taken out.
    voters: BTreeSet<u32>,
    /// Members that are a majority of the whole cluster.
    quorum: usize,
    nodes: BTreeMap<u32, u32>,
    links: BTreeMap<(u32, u32), u32>,
    /// Nodes whose member has recovered and not exited since.
    running: BTreeSet<u32>,
    /// Since when the running members have served clients.
    serving: BTreeMap<u32, u64>,
    /// The last exit of each node's member.
    exits: BTreeMap<u32, u64>,
    /// The last change of each node and link.
    node_changes: BTreeMap<u32, u64>,
    link_changes: BTreeMap<(u32, u32), u64>,
    majority: Option<HealthyMajority>,
    /// Term and node of the newest leader.
    leader: (u64, u32),
    /// The last fault of the leader at that time, or of the network.
    disturbed_ns: u64,
    /// The last time at which a fault began or ended, or a member started or exited.
    changed_ns: u64,
    /// The end of the last fault of the plan so far.
    ends_ns: u64,
    /// Whether members show unusual but correct behaviour, which may be slow.
    has_buggify: bool,
    /// Whether some values are so large that their transfer takes seconds.
    has_large_values: bool,
}

fn count<K: Ord>(counts: &mut BTreeMap<K, u32>, key: K, is_good: bool) -> bool {
    if !is_good {
        *counts.entry(key).or_default() += 1;
        return true;
    }
    let Some(count) = counts.get_mut(&key) else { return false };
    *count -= 1;
    if *count == 0 {
        counts.remove(&key);
    }
    true
}

impl ActiveFaults {
    pub fn new(voters: &[u32], has_buggify: bool) -> Self {
        ActiveFaults {
            voters: voters.iter().copied().collect(),
            quorum: voters.len() / 2 + 1,
            has_buggify,
            ..ActiveFaults::default()
        }
    }

    /// Some values are so large that their transfer takes seconds.
    pub fn allow_large_values(&mut self) {
        self.has_large_values = true;
    }

    pub fn has_large_values(&self) -> bool {
        self.has_large_values
    }

    /// A fault of the plan begins, whatever it does.
    pub fn fault(&mut self, time_ns: u64, until_ns: u64) {
        self.changed_ns = time_ns;
        self.ends_ns = self.ends_ns.max(until_ns);
    }

    /// A fault of a node began, or ended.
    pub fn node(&mut self, time_ns: u64, node: u32, is_healthy: bool) {
        if count(&mut self.nodes, node, is_healthy) {
            self.node_changed(time_ns, node);
        }
    }

    /// A fault of a link began, or ended.
    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, is_good: bool) {
        if count(&mut self.links, (from, to), is_good) {
            self.changed_ns = time_ns;
            self.link_changes.insert((from, to), time_ns);
            if [from, to].contains(&self.leader.1) {
                self.disturbed_ns = time_ns;
            }
            self.majority = self.find_majority();
        }
    }

    /// The member of `node` has recovered and serves clients.
    pub fn started(&mut self, time_ns: u64, node: u32) {
        self.running.insert(node);
        self.serving.insert(node, time_ns);
        self.node_changed(time_ns, node);
    }

    /// The member of `node` has recovered, but does not accept clients yet.
    pub fn joins(&mut self, node: u32) {
        self.serving.remove(&node);
    }

    /// The member of `node` accepts clients from now on.
    pub fn serves(&mut self, time_ns: u64, node: u32) {
        self.serving.insert(node, time_ns);
    }

    /// The process of `node` ended. The end of a client is no fault.
    pub fn exited(&mut self, time_ns: u64, node: u32) {
        if !self.running.remove(&node) && !self.voters.contains(&node) {
            return;
        }
        self.exits.insert(node, time_ns);
        self.node_changed(time_ns, node);
    }

    fn node_changed(&mut self, time_ns: u64, node: u32) {
        self.changed_ns = time_ns;
        self.node_changes.insert(node, time_ns);
        if node == self.leader.1 {
            self.disturbed_ns = time_ns;
        }
        self.majority = self.find_majority();
    }

    /// A fault of a moment, which may cause an election: reset connections, or a jump of a clock.
    pub fn disturbed(&mut self, time_ns: u64) {
        self.disturbed_ns = time_ns;
    }

    /// The member of `node` leads in `term`.
    pub fn leads(&mut self, term: u64, node: u32) {
        self.leader = self.leader.max((term, node));
    }

    /// The member of `node` stays down, because its data is damaged.
    pub fn refused(&mut self, node: u32) {
        self.voters.remove(&node);
    }

    /// All faults end.
    pub fn healed(&mut self, time_ns: u64) {
        let is_calm = self.calm_since().is_some() && self.ends_ns <= time_ns;
        let (nodes, links) = (std::mem::take(&mut self.nodes), std::mem::take(&mut self.links));
        self.node_changes.extend(nodes.into_keys().map(|node| (node, time_ns)));
        self.link_changes.extend(links.into_keys().map(|link| (link, time_ns)));
        self.has_buggify = false;
        if !is_calm {
            (self.changed_ns, self.ends_ns, self.disturbed_ns) = (time_ns, time_ns, time_ns);
        }
        self.majority = self.find_majority();
    }

    /// The time from which on the cluster has to meet all expectations. `None` during faults, and until all members
    /// have started.
    pub fn calm_since(&self) -> Option<u64> {
        let is_calm = self.nodes.is_empty() && self.links.is_empty() && self.voters.is_subset(&self.running);
        is_calm.then_some(self.changed_ns.max(self.ends_ns) + SETTLE_NS)
    }

    /// Whether members show unusual but correct behaviour, which may be slow.
    pub fn has_buggify(&self) -> bool {
        self.has_buggify
    }

    /// Whether the member of `node` runs and has no fault. Its links may have.
    pub fn is_healthy(&self, node: u32) -> bool {
        self.running.contains(&node) && !self.nodes.contains_key(&node)
    }

    /// The last time at which a fault of the node began or ended, or its member started or exited.
    pub fn node_changed_ns(&self, node: u32) -> u64 {
        self.node_changes.get(&node).copied().unwrap_or(0)
    }

    /// The last change of a link; `None` if it has a fault.
    pub fn link_good_since(&self, from: u32, to: u32) -> Option<u64> {
        let is_good = !self.links.contains_key(&(from, to));
        is_good.then(|| self.link_changes.get(&(from, to)).copied().unwrap_or(0))
    }

    fn find_majority(&self) -> Option<HealthyMajority> {
        let healthy = self.voters.iter().filter(|node| self.is_healthy(**node));
        let healthy: Vec<(u32, u64)> = healthy.map(|node| (*node, self.node_changed_ns(*node))).collect();
        HealthyMajority::find(self.quorum, &healthy, |from, to| self.link_good_since(from, to))
    }

    /// The majority that must serve.
    pub fn majority(&self) -> Option<&HealthyMajority> {
        self.majority.as_ref()
    }

    /// The last fault that may have cost the cluster its leader.
    pub fn disturbed_ns(&self) -> u64 {
        self.disturbed_ns
    }

    /// Whether a leader with faults can still reach one of these members, which then elect no other leader.
    pub fn is_led_from_outside(&self, majority: &HealthyMajority) -> bool {
        let (_, leader) = self.leader;
        let is_reached = |node: &u32| !self.links.contains_key(&(leader, *node));
        self.running.contains(&leader)
            && !majority.members.contains(&leader)
            && majority.members.iter().any(is_reached)
    }

    /// Whether the member of `node` has served clients without interruption since `time_ns`. After a power cut a client may
    /// wait for ever on a connection that only it knows of.
    pub fn has_run_since(&self, node: u32, time_ns: u64) -> bool {
        self.serving.get(&node).is_some_and(|since| *since <= time_ns) && self.has_lived_since(node, time_ns)
    }

    /// Whether the member of `node` runs and has not ended since `time_ns`.
    pub fn has_lived_since(&self, node: u32, time_ns: u64) -> bool {
        self.running.contains(&node) && self.exits.get(&node).is_none_or(|exit| *exit < time_ns)
    }
}

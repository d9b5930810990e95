//! The faults that are active at a moment, as the runner reports them.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::Timing;

/// Faults and running members. Faults of one node or link may overlap, so they are counted.
#[derive(Debug, Default)]
pub struct ActiveFaults {
    /// The members that must run. Those that refuse damaged data are taken out.
    voters: BTreeSet<u32>,
    timing: Timing,
    nodes: BTreeMap<u32, u32>,
    links: BTreeMap<(u32, u32), u32>,
    /// Nodes whose member has recovered and not exited since.
    running: BTreeSet<u32>,
    /// Since when the running members have served clients.
    serving: BTreeMap<u32, u64>,
    /// The last exit of each node's member.
    exits: BTreeMap<u32, u64>,
    /// The last change of each node.
    node_changes: BTreeMap<u32, u64>,
    /// Running members that have begun a graceful stop.
    stopping: BTreeSet<u32>,
    /// The end of the last shortage of memory on each node.
    short_memory_ends: BTreeMap<u32, u64>,
    /// Nodes on whose disk a fault may have corrupted a value.
    bad_disks: BTreeSet<u32>,
    /// The last time at which each member stopped trusting the former CA of its clients.
    distrusted_ns: BTreeMap<u32, u64>,
    /// Term and node of the newest leader.
    leader: (u64, u32),
    /// The last time at which a fault of a link began or ended, connections were reset or a clock jumped.
    links_changed_ns: u64,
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
        ActiveFaults { voters: voters.iter().copied().collect(), has_buggify, ..ActiveFaults::default() }
    }

    pub fn with_timing(self, timing: Timing) -> Self {
        ActiveFaults { timing, ..self }
    }

    pub fn timing(&self) -> Timing {
        self.timing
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

    /// The machine of `node` has no free memory from now until `until_ns`.
    pub fn short_memory(&mut self, node: u32, until_ns: u64) {
        let end_ns = self.short_memory_ends.entry(node).or_default();
        *end_ns = until_ns.max(*end_ns);
    }

    /// Whether puts may be waiting for memory on `node`. None waits for longer than the time limit of a request.
    pub fn may_wait_for_memory(&self, time_ns: u64, node: u32) -> bool {
        let end_ns = self.short_memory_ends.get(&node);
        end_ns.is_some_and(|end_ns| time_ns.saturating_sub(*end_ns) <= self.timing.request_ns())
    }

    /// A fault may have corrupted a value on the disk of `node`.
    pub(crate) fn bad_disk(&mut self, node: u32) {
        self.bad_disks.insert(node);
    }

    /// Whether the member of `node` may have needed a peer's copy of a value, at a time since `time_ns` when a fault
    /// could keep it from getting one.
    pub(crate) fn may_have_lacked_value(&self, node: u32, time_ns: u64) -> bool {
        let mut peers = self.voters.iter().copied().filter(|peer| *peer != node);
        let had_peers = self.links.is_empty()
            && self.links_changed_ns <= time_ns
            && peers.all(|peer| self.is_healthy(peer) && self.node_changed_ns(peer) <= time_ns);
        self.bad_disks.contains(&node) && !had_peers
    }

    pub fn distrust_clients(&mut self, time_ns: u64, node: u32) {
        self.distrusted_ns.insert(node, time_ns);
    }

    /// Whether a connection to `node` from `time_ns` may have a certificate that is no longer trusted.
    pub(crate) fn may_be_distrusted(&self, node: u32, time_ns: u64) -> bool {
        self.distrusted_ns.get(&node).is_some_and(|since_ns| time_ns <= *since_ns)
    }

    /// A fault of a link began, or ended.
    pub fn link(&mut self, time_ns: u64, from: u32, to: u32, is_good: bool) {
        if count(&mut self.links, (from, to), is_good) {
            self.changed_ns = time_ns;
            self.links_changed_ns = time_ns;
            if [from, to].contains(&self.leader.1) {
                self.disturbed_ns = time_ns;
            }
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

    /// The member of `node` begins a graceful stop.
    pub fn stops(&mut self, node: u32) {
        if self.running.contains(&node) {
            self.stopping.insert(node);
        }
    }

    /// The process of `node` ended. The end of a client is no fault.
    pub fn exited(&mut self, time_ns: u64, node: u32) {
        if !self.running.remove(&node) && !self.voters.contains(&node) {
            return;
        }
        self.stopping.remove(&node);
        self.exits.insert(node, time_ns);
        self.node_changed(time_ns, node);
    }

    fn node_changed(&mut self, time_ns: u64, node: u32) {
        self.changed_ns = time_ns;
        self.node_changes.insert(node, time_ns);
        if node == self.leader.1 {
            self.disturbed_ns = time_ns;
        }
    }

    /// A fault of a moment, which may cause an election: reset connections, or a jump of a clock.
    pub fn disturbed(&mut self, time_ns: u64) {
        (self.disturbed_ns, self.links_changed_ns) = (time_ns, time_ns);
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
        let nodes = std::mem::take(&mut self.nodes);
        self.node_changes.extend(nodes.into_keys().map(|node| (node, time_ns)));
        if !std::mem::take(&mut self.links).is_empty() {
            self.links_changed_ns = time_ns;
        }
        self.has_buggify = false;
        if !is_calm {
            (self.changed_ns, self.ends_ns, self.disturbed_ns) = (time_ns, time_ns, time_ns);
        }
    }

    /// The time from which on the cluster has to meet all expectations. `None` during faults, and until all members
    /// have started.
    pub fn calm_since(&self) -> Option<u64> {
        let is_calm = self.nodes.is_empty() && self.links.is_empty() && self.voters.is_subset(&self.running);
        is_calm.then_some(self.changed_ns.max(self.ends_ns) + self.timing.settle_ns())
    }

    /// Whether members show unusual but correct behaviour, which may be slow.
    pub fn has_buggify(&self) -> bool {
        self.has_buggify
    }

    /// The time that a fault may add to a request although others pass. A link whose SYN it has dropped waits for the
    /// retransmission.
    pub fn dial_delay_ns(&self, sent_ns: u64) -> u64 {
        (self.links_changed_ns + 1_000_000_000).saturating_sub(sent_ns).min(1_000_000_000)
    }

    /// Whether a wrong clock may stretch the pauses of the leader's buggify sites.
    pub fn may_stretch_pauses(&self) -> bool {
        self.has_buggify && !self.is_healthy(self.leader.1)
    }

    /// Whether the member of `node` runs and has no fault. Its links may have.
    pub fn is_healthy(&self, node: u32) -> bool {
        self.faults_of(node) == Some(0)
    }

    /// The number of faults of a running member. A graceful stop counts as one.
    pub(crate) fn faults_of(&self, node: u32) -> Option<u32> {
        let faults = self.nodes.get(&node).copied().unwrap_or(0) + u32::from(self.stopping.contains(&node));
        self.running.contains(&node).then_some(faults)
    }

    /// The last time at which a fault of the node began or ended, or its member started or exited.
    pub fn node_changed_ns(&self, node: u32) -> u64 {
        self.node_changes.get(&node).copied().unwrap_or(0)
    }

    /// Whether a link between two other members has a fault.
    pub fn has_link_fault_beside(&self, node: u32) -> bool {
        self.links.keys().any(|(from, to)| ![*from, *to].contains(&node))
    }

    /// Since when all links and all other members have had no fault. `None` also if `node` is down or has several.
    pub fn quiet_beside(&self, node: u32) -> Option<u64> {
        let others = || self.voters.iter().copied().filter(|other| *other != node);
        let is_quiet = self.links.is_empty()
            && self.faults_of(node)? <= 1
            && others().all(|other| self.is_healthy(other));
        is_quiet
            .then(|| others().map(|other| self.node_changed_ns(other)).fold(self.links_changed_ns, u64::max))
    }

    /// The node of the newest leader, which may have failed since.
    pub(super) fn leader(&self) -> u32 {
        self.leader.1
    }

    /// The last fault that may have cost the cluster its leader.
    pub fn disturbed_ns(&self) -> u64 {
        self.disturbed_ns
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn puts_wait_for_memory_only_on_the_short_member_and_until_they_time_out() {
        let mut faults = ActiveFaults::new(&[1, 2], false);
        assert!(!faults.may_wait_for_memory(0, 1));
        faults.short_memory(1, 900);
        faults.short_memory(1, 500);
        let last_ns = 900 + faults.timing().request_ns();
        assert!(faults.may_wait_for_memory(100, 1) && faults.may_wait_for_memory(last_ns, 1));
        assert!(!faults.may_wait_for_memory(100, 2) && !faults.may_wait_for_memory(last_ns + 1, 1));
    }
}

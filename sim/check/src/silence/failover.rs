//! `cluster:failover`: if the leader's process is killed in a quiet cluster of three, the others elect a successor
//! without waiting for an election timeout, and meanwhile refuse no client for lack of a leader.

use super::ActiveFaults;
use super::majority::Topology;
use crate::violation::{Checked, violation};

/// The last kill of a leader, until it has a successor.
#[derive(Debug, Default)]
pub struct Failover(Option<Kill>);

#[derive(Clone, Copy, Debug)]
struct Kill {
    node: u32,
    time_ns: u64,
}

impl Failover {
    /// The process of `node` is about to be killed. Its machine goes on.
    pub fn kill(&mut self, faults: &ActiveFaults, time_ns: u64, node: u32) {
        let quiet_ns = faults.quiet_beside(node).map(|quiet_ns| quiet_ns.max(faults.node_changed_ns(node)));
        let is_quiet = quiet_ns.is_some_and(|quiet_ns| quiet_ns + faults.timing().reconnect_ns() <= time_ns);
        let is_judged = is_quiet && faults.is_healthy(node) && faults.leader() == node;
        if !is_judged && faults.leader() == node {
            crate::unjudged::note("cluster:failover", "left out a kill that closely followed another fault");
        }
        self.0 = is_judged.then_some(Kill { node, time_ns });
    }

    /// Something else has happened: an election, or another fault.
    pub fn end(&mut self) {
        self.0 = None;
    }

    /// `node` has refused a request for lack of a leader.
    pub fn check_refusal(
        &self,
        faults: &ActiveFaults,
        topology: &Topology,
        time_ns: u64,
        node: u32,
    ) -> Checked {
        let timing = faults.timing();
        // The last heartbeat may precede the kill by a fifth of the election timeout. Another fifth is for clock drift.
        let is_early = |kill: &Kill| time_ns + timing.delay_ns() < kill.time_ns + 3 * timing.election_ns / 5;
        let Some(kill) = self.0.filter(is_early) else { return Ok(()) };
        let majorities = topology.majorities(faults);
        if majorities.iter().any(|it| it.members.contains(&node) && it.since_ns < kill.time_ns) {
            violation!(
                "cluster:failover",
                "n{node} refused a request for lack of a leader only {} ms after the leader n{} was killed",
                (time_ns - kill.time_ns) / 1_000_000,
                kill.node
            );
        }
        Ok(())
    }

    /// True time is now `time_ns`.
    pub fn check(&mut self, faults: &ActiveFaults, topology: &Topology, time_ns: u64) -> Checked {
        let limit_ns = faults.timing().failover_ns();
        let Some(kill) = self.0.take_if(|kill| time_ns > kill.time_ns + limit_ns) else { return Ok(()) };
        let majorities = topology.majorities(faults);
        let is_left = majorities.iter().any(|it| it.members.len() == 2 && it.since_ns < kill.time_ns);
        // A process that starts at once opens the port again.
        if is_left && faults.node_changed_ns(kill.node) <= kill.time_ns + 1_000_000 {
            violation!(
                "cluster:failover",
                "the leader n{} was killed at {:.3} s, and has no successor {} ms later",
                kill.node,
                kill.time_ns as f64 / 1e9,
                (time_ns - kill.time_ns) / 1_000_000
            );
        }
        Ok(())
    }
}

//! How long the cluster has been free of faults. `lease:steady-clock` demands regular ticks of the lease clock
//! only then. Times are the simulated world's own, not those of a member's clock.

use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(super) struct QuietPeriod {
    pub unhealthy_nodes: BTreeSet<u32>,
    unhealthy_links: BTreeSet<(u32, u32)>,
    /// Last report about a node or link. Each report restarts the period.
    changed_ns: u64,
    /// When the first of the current leases was granted; `None` without leases. The leader moves the lease clock
    /// only while there are leases.
    pub leases_since_ns: Option<u64>,
}

impl QuietPeriod {
    pub fn set_node_health(&mut self, time_ns: u64, node: u32, is_healthy: bool) {
        self.changed_ns = time_ns;
        if is_healthy {
            self.unhealthy_nodes.remove(&node)
        } else {
            self.unhealthy_nodes.insert(node)
        };
    }

    pub fn set_link_health(&mut self, time_ns: u64, from: u32, to: u32, is_healthy: bool) {
        self.changed_ns = time_ns;
        if is_healthy {
            self.unhealthy_links.remove(&(from, to))
        } else {
            self.unhealthy_links.insert((from, to))
        };
    }

    /// The start of the period without faults; `None` while there is a fault.
    pub fn since(&self) -> Option<u64> {
        (self.unhealthy_nodes.is_empty() && self.unhealthy_links.is_empty()).then_some(self.changed_ns)
    }
}

//! The members and links that faults impair. The checks expect less of them. Faults may overlap, so each member
//! and link has a count of its faults.

use sim_check::Link;
use sim_world::{NodeId, lock};

use crate::run_context::RunContext;

/// Reports impairments of one run to the checks. Beginnings and ends alternate in the reports, because the checks count
/// them: one end too few would excuse the rest of the run.
#[derive(Clone)]
pub struct Impairments {
    run: RunContext,
}

impl Impairments {
    pub fn new(run: &RunContext) -> Self {
        Impairments { run: run.clone() }
    }

    /// Begins one fault. Returns whether another one is active.
    fn begin(&self, from: NodeId, to: NodeId) -> bool {
        let mut active = lock(&self.run.active_faults);
        let count = active.entry((from, to)).or_default();
        *count += 1;
        *count > 1
    }

    /// Ends one fault. Returns whether another one is active.
    fn end(&self, from: NodeId, to: NodeId) -> bool {
        let mut active = lock(&self.run.active_faults);
        let count = active.entry((from, to)).or_default();
        *count = count.saturating_sub(1);
        *count > 0 && !self.run.is_over()
    }

    pub fn begin_of_member(&self, node: NodeId) {
        if self.begin(node, node) {
            self.run.checks().on_node_health(self.run.world.now_ns(), node.0, true);
        }
        self.run.checks().on_node_health(self.run.world.now_ns(), node.0, false);
    }

    pub fn end_of_member(&self, node: NodeId) {
        let (is_impaired, now_ns) = (self.end(node, node), self.run.world.now_ns());
        self.run.checks().on_node_health(now_ns, node.0, true);
        if is_impaired {
            self.run.checks().on_node_health(now_ns, node.0, false);
        }
    }

    /// A fault of a link begins, which is in this state now.
    pub fn begin_of_link(&self, from: NodeId, to: NodeId, state: Link) {
        if self.begin(from, to) {
            self.report(from, to, Link::Good);
        }
        self.report(from, to, state);
    }

    pub fn end_of_link(&self, from: NodeId, to: NodeId) {
        self.report(from, to, Link::Good);
        if self.end(from, to) {
            self.report(from, to, Link::Impaired);
        }
    }

    /// The connections between `node` and the other members may end at any time until `until_ns`.
    pub fn expect_reconnects(&self, node: NodeId, until_ns: u64) {
        let run = self.run.clone();
        run.checks().on_fault(run.world.now_ns(), until_ns);
        // The end of all faults does not end this one.
        self.run.world.call_at(until_ns, move |_| run.checks().on_fault(until_ns, until_ns));
        for other in self.run.members.iter().copied().filter(|other| *other != node) {
            for (from, to) in [(node, other), (other, node)] {
                let impairments = self.clone();
                impairments.begin_of_link(from, to, Link::Impaired);
                self.run.world.call_at(until_ns, move |_| impairments.end_of_link(from, to));
            }
        }
    }

    fn report(&self, from: NodeId, to: NodeId, state: Link) {
        self.run.checks().on_link_change(self.run.world.now_ns(), from.0, to.0, state);
    }
}

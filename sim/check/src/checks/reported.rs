//! Runs of real processes. Their disks are not seen: what a member reports as durable counts as that.

use etched::runtime::Observation;
use etched::types::{LogPosition, RequestId};

use super::Checks;
use crate::operation::OpId;
use crate::violation::Checked;

impl Checks {
    /// A real member reported an observation. Times are of a clock that all members and clients share.
    pub fn on_report(&mut self, time_ns: u64, node: u32, observation: &Observation) -> Checked {
        self.raft.trust(node, observation);
        self.on_local_clock(node, time_ns);
        self.on_observation(time_ns, node, observation)
    }

    /// The same in a run whose clients are not recorded. It judges consensus and storage alone.
    pub fn on_report_without_clients(&mut self, node: u32, observation: &Observation) -> Checked {
        self.raft.trust(node, observation);
        let checked = self.divergence.observe(0, node, observation);
        let checked = checked.and_then(|()| self.raft.observe(node, observation));
        self.record(checked)
    }

    /// The records of a member begin with this state.
    pub fn on_first_state(&mut self, node: u32, state: &Observation) {
        self.raft.begin_with(node, state);
    }

    /// In a run whose members are not recorded, the request of `op` took effect as number `index` of all writes, and the
    /// store had `revision` then.
    pub fn on_effect(&mut self, op: OpId, index: u64, revision: i64) -> Checked {
        let request_id = RequestId { member: 1, incarnation: 1, sequence: index };
        let position = LogPosition { term: 1, leader: 1, index };
        let checked = self.history.proposed(request_id, Some(op));
        let checked = checked.and_then(|()| self.history.applied(position, Some(request_id), revision));
        let checked = checked.and_then(|()| self.search_effects());
        self.record(checked)
    }
}

//! Events of members whose data differs from that of the others.

use etched_proto::etcdserverpb as pb;

use super::Checks;
use crate::divergence::{Divergence, WrongData};
use crate::violation::{Checked, violation};

const DATA_DIFFERS: &str = "the data of this member differs from that of the other members";

impl Checks {
    /// The state of `node` differs from that of a majority from now on.
    pub fn on_divergence(&mut self, node: u32, data: WrongData) {
        self.raft.diverged(node);
        self.divergence.began(node, data);
    }

    /// The state of `node` differs from that of the others, which have no majority either.
    pub fn on_split(&mut self, node: u32) {
        self.raft.diverged(node);
    }

    /// Nothing that `node` sends reaches clients any more, and their connections will break.
    pub fn on_muted(&mut self, node: u32) {
        self.faults.joins(node);
    }

    pub fn divergence(&self) -> &Divergence {
        &self.divergence
    }

    /// Whether `node` runs, and all links and other members are without faults.
    pub fn is_quiet_beside(&self, node: u32) -> bool {
        self.faults.quiet_beside(node).is_some()
    }

    /// An excluded member was asked for its status, which must name the reason.
    pub fn on_excluded_status(&self, node: u32, status: &pb::StatusResponse) -> Checked {
        if !status.errors.iter().any(|error| error == DATA_DIFFERS) {
            violation!(
                "cluster:divergence-ends",
                "n{node} is excluded, but its status has the errors {:?}",
                status.errors
            );
        }
        Ok(())
    }

    /// The status of `node` without the error that wrong data justifies.
    pub(super) fn without_divergence(&self, node: u32, status: &pb::StatusResponse) -> pb::StatusResponse {
        let mut status = status.clone();
        status.errors.retain(|error| error != DATA_DIFFERS || !self.divergence.is_suspect(node));
        status
    }
}

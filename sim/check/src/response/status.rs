//! `cluster:status`: a status is that of the member that was asked, between the request and the response
//! (etcd:MA6).

use etched_proto::etcdserverpb as pb;

use super::header::{Headers, Recipient};
use crate::violation::{Checked, violation};

const VERSION: &str = "3.7.5";
const STORAGE_VERSION: &str = "3.7.0";
/// The target of a downgrade.
const OLDER_VERSION: &str = "3.6.0";
const NO_LEADER: &str = "etcdserver: no leader";

impl Headers {
    /// `recipient` responded with its status. `is_on_quorum` tells whether a quorum has the last entry that it calls
    /// committed: a commit is observed only once a member applies it, which an election can delay.
    pub fn status_returned(
        &self,
        recipient: &Recipient,
        status: &pb::StatusResponse,
        is_on_quorum: bool,
    ) -> Checked {
        let Some(before) = recipient.member() else { return Ok(()) };
        let node = recipient.node();
        let (committed, leader) = (self.committed(), self.leader_of(status.raft_term));
        let errors: &[&str] = if status.leader == 0 { &[NO_LEADER] } else { &[] };
        let downgrade = status.downgrade_info.clone().unwrap_or_default();
        let target = if downgrade.enabled { OLDER_VERSION } else { "" };
        let storage = [STORAGE_VERSION, target];
        let is_alarm = |error: &&String| error.contains("alarm:");
        let other_errors: Vec<&String> = status.errors.iter().filter(|error| !is_alarm(error)).collect();
        let fields = [
            ("version", status.version == VERSION),
            ("storage version", storage.contains(&status.storage_version.as_str())),
            ("size", status.db_size > 0 && (1..=status.db_size).contains(&status.db_size_in_use)),
            ("quota", status.db_size_quota > 0),
            ("leader", status.leader == 0 || leader == Some(status.leader)),
            ("errors", other_errors == errors),
            ("term", status.raft_term >= before.term),
            ("applied index", (before.applied..=status.raft_index).contains(&status.raft_applied_index)),
            ("index", status.raft_index <= committed || is_on_quorum),
            ("role", !status.is_learner),
            ("downgrade", downgrade.target_version == target),
        ];
        let wrong = fields.iter().find(|(_, is_right)| !is_right);
        if let Some((field, _)) = wrong {
            violation!(
                "cluster:status",
                "the {field} in the status of n{node} is wrong: {status:?}; before the request n{node} had applied \
                 {} entries in term {}, now {committed} are committed",
                before.applied,
                before.term
            );
        }
        Ok(())
    }
}

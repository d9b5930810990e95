//! Events of responses of all services, and of the services Cluster and Maintenance.

use etched_proto::etcdserverpb as pb;
use tonic::Status;

use super::Checks;
use crate::monitoring::health::STALLED;
use crate::ranges::{COMPACTED, FUTURE};
use crate::response::{HeaderRevision, Recipient, error_code};
use crate::violation::{Checked, violation};

impl Checks {
    /// `node` with its state now, when client number `client` is about to send a request to it.
    pub fn recipient(&self, client: u64, node: u32) -> Recipient {
        self.headers.recipient(client, node)
    }

    /// A client received a response with this header.
    pub fn on_header(
        &mut self,
        recipient: &Recipient,
        header: Option<&pb::ResponseHeader>,
        revision: HeaderRevision,
    ) -> Checked {
        let newest = self.revision();
        let checked = self.headers.received(recipient, header, revision, newest);
        self.record(checked)
    }

    /// A client received an error, of the services Lock or Election if `is_coordination`.
    pub fn on_error(&mut self, status: &Status, is_coordination: bool) -> Checked {
        let checked = error_code::check(status.code(), status.message(), is_coordination);
        self.record(checked)
    }

    /// A client received the status of a member.
    pub fn on_status_return(&mut self, recipient: &Recipient, status: &pb::StatusResponse) -> Checked {
        let status = &mut self.without_divergence(recipient.node(), status);
        status.errors.retain(|error| error != STALLED || !self.hung_disks.contains(&recipient.node()));
        let last = status.raft_index.checked_sub(1);
        let is_on_quorum = last.is_some_and(|index| self.raft.has_on_quorum(recipient.node(), index));
        let checked = self.headers.status_returned(&self.headers.process_of(recipient), status, is_on_quorum);
        self.record(checked)
    }

    /// A client received the list of members. `expected` are the members by node, without their ids.
    pub fn on_member_list_return(
        &mut self,
        members: &[pb::Member],
        expected: &[(u32, pb::Member)],
    ) -> Checked {
        let checked = self.headers.members_listed(members, expected);
        self.record(checked)
    }

    /// A client received the hash of `revision`, 0 for the newest one, or an error.
    pub fn on_hash_return(
        &mut self,
        recipient: &Recipient,
        revision: i64,
        result: Result<&pb::HashKvResponse, &str>,
    ) -> Checked {
        let model = self.history.model();
        let checked = match result {
            Ok(response) => self
                .kv_hashes
                .received(recipient.node(), response)
                .and_then(|()| check_hash_revisions(response, revision, model.compact_revision())),
            Err(error) => {
                let shown = self.headers.process_of(recipient).revision();
                check_hash_error(error, revision, shown, model.compact_revision())
            }
        };
        self.record(checked)
    }

    /// Nodes of the members with their ids in the etcd API.
    pub fn member_ids(&self) -> Vec<(u32, u64)> {
        self.headers.member_ids().collect()
    }
}

/// A response has the hash of the requested revision, 0 for the newest one.
fn check_hash_revisions(response: &pb::HashKvResponse, requested: i64, compacted: i64) -> Checked {
    let pb::HashKvResponse { compact_revision, hash_revision, header, .. } = response;
    let current = header.as_ref().map_or(0, |header| header.revision);
    let expected = if requested > 0 { requested } else { current };
    if *hash_revision != expected || *compact_revision > compacted {
        violation!(
            "kv:equal-hashes",
            "a response has the hash of revision {hash_revision} and compact revision {compact_revision}; \
             {expected} was requested, and {compacted} is compacted"
        );
    }
    Ok(())
}

fn check_hash_error(error: &str, revision: i64, newest: i64, compacted: i64) -> Checked {
    let is_right = match error {
        COMPACTED => (1..compacted).contains(&revision),
        FUTURE => revision > newest,
        _ => true,
    };
    if !is_right {
        violation!("kv:equal-hashes", "the hash of revision {revision} was refused: {error}");
    }
    Ok(())
}

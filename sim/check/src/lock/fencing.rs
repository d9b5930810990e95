//! `lock:fencing`: the token is the create revision of the owner's key, later owners have larger tokens,
//! and no write guarded by a token follows a write guarded by a larger one.

use etched_proto::v3electionpb::LeaderKey;

use super::{AcquireRequest, Locks};
use crate::history::History;
use crate::violation::{Checked, violation};

/// A granted lock has the right key and token.
pub(super) fn check_token(history: &History, request: &AcquireRequest, key: &[u8], token: i64) -> Checked {
    let created = history.joined(request.op).map_or(token, |(created, _)| created);
    if key != request.key || token != created {
        violation!("lock:fencing", "{request:?} was granted key {key:?} and token {token}, not {created}");
    }
    if token < request.least_token {
        violation!("lock:fencing", "{request:?} was granted token {token} after a larger one");
    }
    Ok(())
}

impl AcquireRequest {
    /// The leader key of a candidate that won has the name and the lease of the request (etcd:E2).
    pub fn check_leader_key(&self, leader: &LeaderKey) -> Checked {
        if leader.name != self.name || leader.lease != self.lease {
            violation!("lock:fencing", "{self:?} was granted the leader key {leader:?}");
        }
        Ok(())
    }
}

impl Locks {
    /// A write guarded by `token` of the lock `name` took effect at `revision`.
    pub fn guarded_write(&mut self, name: &[u8], token: i64, revision: i64) -> Checked {
        let writes = self.guarded.entry(name.to_vec()).or_default();
        let before = writes.range(..revision).next_back().filter(|(_, other)| **other > token);
        let after = writes.range(revision..).next().filter(|(_, other)| **other < token);
        if let Some((at, other)) = before.or(after) {
            violation!(
                "lock:fencing",
                "the write of revision {revision} was guarded by token {token}, that of {at} by {other}"
            );
        }
        writes.insert(revision, token);
        Ok(())
    }
}

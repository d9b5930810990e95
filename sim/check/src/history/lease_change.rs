//! What the replay of the log tells the checks of leases.

use etched_testkit::Request;

/// The effect of a replayed entry on a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseChange {
    /// Granted: the id, and the TTL in seconds.
    Granted(i64, i64),
    /// Revoked or expired.
    Ended(i64),
}

impl LeaseChange {
    /// The effect of a request that has succeeded.
    pub(super) fn of(request: &Request) -> Option<Self> {
        match request {
            Request::LeaseGrant(grant) => Some(LeaseChange::Granted(grant.id, grant.ttl)),
            Request::LeaseRevoke(revoke) => Some(LeaseChange::Ended(revoke.id)),
            _ => None,
        }
    }
}

//! A lease as it is stored.

use crate::types::LeaseId;

/// One granted lease. Its keys are not part of it: each key's record names its lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseRecord {
    /// Never 0, may be negative.
    pub id: LeaseId,
    /// Granted time to live in seconds.
    pub ttl: i64,
    /// Expiry time in milliseconds of the replicated lease clock. `None` until the first tick after
    /// the grant, and `u64::MAX` while the lease is delegated to the leader.
    pub deadline: Option<u64>,
}

impl LeaseRecord {
    /// The deadline of a delegated lease.
    pub(crate) const DELEGATED: u64 = u64::MAX;
}

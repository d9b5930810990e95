//! Messages that only etcd's storage has.

use prost::Message;

/// A lease.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Lease {
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Granted time to live in seconds.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// Seconds that were left; 0 for all of them.
    #[prost(int64, tag = "3")]
    pub remaining_ttl: i64,
}

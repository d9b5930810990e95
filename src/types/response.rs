//! Results of store operations. The API layer adds the header's cluster id, member id and term. The
//! revision is part of the result, because only the store knows it.

use bytes::Bytes;

use super::{Alarm, KeyValue, LeaseId, Member, UserId};

/// KV.Range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResponse {
    /// The records. With `keys_only` the encoder leaves the values out.
    pub kvs: Vec<KeyValue>,
    /// Whether the limit cut something off (etcd:R9).
    pub more: bool,
    /// Keys in the range at the requested revision, not reduced by limit or filters (etcd:R10).
    pub count: i64,
    /// The request asked for keys only (etcd:R12): the values are not encoded.
    pub keys_only: bool,
    /// Equals `keys_only`. Members of earlier releases omit the leases of a forwarded read without it.
    pub keys_only_with_lease: bool,
}

/// KV.Put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutResponse {
    /// The replaced record, if requested and present.
    pub prev_kv: Option<KeyValue>,
}

/// KV.DeleteRange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteRangeResponse {
    /// Number of deleted keys.
    pub deleted: i64,
    /// The deleted records, if requested.
    pub prev_kvs: Vec<KeyValue>,
}

/// Result of one operation of a transaction, with the revision of its inner header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponseOp {
    /// Range.
    Range(i64, RangeResponse),
    /// Put.
    Put(i64, PutResponse),
    /// DeleteRange.
    DeleteRange(i64, DeleteRangeResponse),
    /// Nested transaction.
    Txn(i64, TxnResponse),
}

/// KV.Txn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnResponse {
    /// Whether all compares held.
    pub succeeded: bool,
    /// One for each operation of the executed branch (etcd:T13).
    pub responses: Vec<ResponseOp>,
}

/// Result of a [`super::LeaseTick`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTickResponse {
    /// For each lease in `LeaseTick::renewed` its granted TTL in seconds, 0 if it does not exist.
    pub ttls: Vec<i64>,
    /// The leases that expired, in order.
    pub expired: Vec<LeaseId>,
}

/// Lease.LeaseGrant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseGrantResponse {
    /// The lease.
    pub id: LeaseId,
    /// Its TTL in seconds, raised to the minimum (etcd:L3).
    pub ttl: i64,
}

/// Lease.LeaseTimeToLive of an existing lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseTimeToLiveResponse {
    /// Remaining seconds, rounded down.
    pub ttl: i64,
    /// Granted seconds.
    pub granted_ttl: i64,
    /// The attached keys in key order, if requested.
    pub keys: Vec<Bytes>,
}

/// The result of one [`super::Command`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Result of a put.
    Put(PutResponse),
    /// Result of a delete.
    DeleteRange(DeleteRangeResponse),
    /// Result of a transaction.
    Txn(TxnResponse),
    /// Result of a lease tick.
    LeaseTick(LeaseTickResponse),
    /// Result of an Authenticate: the parts of a token.
    Authenticated {
        /// The user that the token names.
        user: UserId,
        /// The auth revision at which the token was issued.
        auth_revision: u64,
        /// The random part of the token.
        secret: String,
    },
    /// Result of a change of the member list: all members, by id.
    Members(Vec<Member>),
    /// Result of a change of the alarms: the alarms that it concerns, as they are after it or were before their end.
    Alarms(Vec<Alarm>),
    /// Result of a command without a result of its own.
    Done,
}

//! Exactly-once retries: the stored outcome of a client's last numbered write.

use crate::types::{Digest, UserId};

/// The last numbered write of one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryRecord {
    /// The user that the client belongs to, 0 without a user. Each user's clients have ids of their own.
    pub user: UserId,
    /// The id that the client chose, never 0.
    pub client: u64,
    /// The write's sequence number. A client's sequence numbers grow.
    pub sequence: u64,
    /// Orders clients by their last write. The client with the smallest value is evicted first.
    pub used: u64,
    /// The store's revision after the write.
    pub revision: i64,
    /// The part of the response that a retry needs.
    pub outcome: Outcome,
    /// The hash of the write. `None` if it was applied before state machine version 5.
    pub fingerprint: Option<Digest>,
}

/// The outcome of a numbered write. It has no records, because numbered writes cannot request any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A put.
    Put,
    /// A delete of this many keys.
    DeleteRange(i64),
    /// A transaction.
    Txn {
        /// Which branch ran.
        succeeded: bool,
        /// Number of keys that each delete of that branch removed, in order.
        deleted: Vec<i64>,
    },
}

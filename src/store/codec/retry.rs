//! Records of exactly-once retries on the wire.

use serde::{Deserialize, Serialize};

use crate::types::{Digest, Outcome, RetryRecord};

/// Wire form of [`RetryRecord`].
#[derive(Serialize, Deserialize)]
pub(super) struct RetryV1 {
    user: u64,
    client: u64,
    sequence: u64,
    used: u64,
    revision: i64,
    outcome: OutcomeV1,
}

#[derive(Serialize, Deserialize)]
enum OutcomeV1 {
    Put,
    DeleteRange(i64),
    Txn(bool, Vec<i64>),
    // The same with the fingerprint of the write, from state machine version 5 on.
    HashedPut(Digest),
    HashedDeleteRange(Digest, i64),
    HashedTxn(Digest, bool, Vec<i64>),
}

impl From<&RetryRecord> for RetryV1 {
    fn from(record: &RetryRecord) -> Self {
        let outcome = match (record.fingerprint, record.outcome.clone()) {
            (None, Outcome::Put) => OutcomeV1::Put,
            (None, Outcome::DeleteRange(deleted)) => OutcomeV1::DeleteRange(deleted),
            (None, Outcome::Txn { succeeded, deleted }) => OutcomeV1::Txn(succeeded, deleted),
            (Some(hash), Outcome::Put) => OutcomeV1::HashedPut(hash),
            (Some(hash), Outcome::DeleteRange(deleted)) => OutcomeV1::HashedDeleteRange(hash, deleted),
            (Some(hash), Outcome::Txn { succeeded, deleted }) => {
                OutcomeV1::HashedTxn(hash, succeeded, deleted)
            }
        };
        let RetryRecord { user, client, sequence, used, revision, .. } = *record;
        RetryV1 { user, client, sequence, used, revision, outcome }
    }
}

impl From<RetryV1> for RetryRecord {
    fn from(mirror: RetryV1) -> Self {
        let (fingerprint, outcome) = match mirror.outcome {
            OutcomeV1::Put => (None, Outcome::Put),
            OutcomeV1::DeleteRange(deleted) => (None, Outcome::DeleteRange(deleted)),
            OutcomeV1::Txn(succeeded, deleted) => (None, Outcome::Txn { succeeded, deleted }),
            OutcomeV1::HashedPut(hash) => (Some(hash), Outcome::Put),
            OutcomeV1::HashedDeleteRange(hash, deleted) => (Some(hash), Outcome::DeleteRange(deleted)),
            OutcomeV1::HashedTxn(hash, succeeded, deleted) => {
                (Some(hash), Outcome::Txn { succeeded, deleted })
            }
        };
        let RetryV1 { user, client, sequence, used, revision, .. } = mirror;
        RetryRecord { user, client, sequence, used, revision, outcome, fingerprint }
    }
}

//! Locks and elections, as in etcd's package `concurrency` (etcd:E1).
//!
//! Both use a queue of keys with the prefix `name/`. A client puts the key `name/LEASE` and waits until no
//! older key is left. The create revision of the key is its position in the queue. Once the key is the
//! oldest, the create revision serves as the fencing token: it is larger than that of all previous owners.

mod election;
mod order;
mod queue;
mod wait;

pub use election::{ElectionObserver, LeaderKey};
pub(super) use order::{Orders, keep_orders};
pub use queue::QueueKey;

use bytes::Bytes;

use crate::types::{Compare, CompareResult, CompareTarget, KeyRange};

/// TTL in seconds of the lease that a client gets if it has none (etcd:E7).
const SESSION_TTL_S: i64 = 60;

/// The keys in the queue of `name`.
fn queue_range(name: &[u8]) -> KeyRange {
    KeyRange::new([name, b"/"].concat(), [name, b"0"].concat())
}

/// The key of `lease` in the queue of `name`. The lease is hexadecimal, with a sign if it is negative.
fn queue_key(name: &[u8], lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    [name, format!("/{sign}{:x}", lease.unsigned_abs()).as_bytes()].concat().into()
}

/// True if the key exists and was created at `revision`. With revision 0: true if the key does not exist.
fn created_at(key: &Bytes, revision: i64) -> Compare {
    Compare {
        range: KeyRange::single(key.clone()),
        result: CompareResult::Equal,
        target: CompareTarget::CreateRevision(revision),
    }
}

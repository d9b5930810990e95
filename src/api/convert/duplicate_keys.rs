//! Rejects transactions that put a key twice, or put and delete it, in one branch (etcd:T4).
//!
//! The result depends on the order in which etcd examines the operations of a branch:
//! 1. all deletes of the branch itself;
//! 2. its nested transactions in order: first their puts are checked against all keys so far, then
//!    their puts and deletes are added;
//! 3. the puts of the branch itself.
//!
//! So a put in one nested transaction and a delete of the same key in a later one pass, while the
//! reverse order fails.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::types::{Error, KeyRange, KeySet, RequestOp};

/// Errors: `DuplicateKey`.
pub fn check(ops: &[RequestOp]) -> Result<(), Error> {
    collect(ops).map(|_| ())
}

/// The keys that a branch changes.
#[derive(Default)]
struct Touched {
    puts: BTreeSet<Bytes>,
    deletes: KeySet,
    /// Number of ranges that were added to `deletes`.
    ranges: usize,
}

impl Touched {
    fn has(&self, key: &Bytes) -> bool {
        self.puts.contains(key) || self.deletes.contains_key(key)
    }

    fn add_put(&mut self, key: &Bytes) -> Result<(), Error> {
        if self.has(key) {
            return Err(Error::DuplicateKey);
        }
        self.puts.insert(key.clone());
        Ok(())
    }

    fn len(&self) -> usize {
        self.puts.len() + self.ranges
    }

    /// Whether it has any of `puts`. Like [`Touched::merge`], this visits only the smaller side, so that the keys of a
    /// deeply nested transaction are not visited at every level.
    fn has_any(&self, puts: &BTreeSet<Bytes>) -> bool {
        if puts.len() <= self.len() {
            return puts.iter().any(|key| self.has(key));
        }
        let is_put =
            |range: KeyRange| puts.range(range.key.clone()..).next().is_some_and(|key| range.contains(key));
        self.puts.iter().any(|key| puts.contains(key)) || self.deletes.ranges().any(is_put)
    }

    fn merge(self, other: Touched) -> Touched {
        let (mut larger, smaller) = if self.len() >= other.len() { (self, other) } else { (other, self) };
        larger.puts.extend(smaller.puts);
        larger.deletes.append(smaller.deletes);
        larger.ranges += smaller.ranges;
        larger
    }
}

fn collect(ops: &[RequestOp]) -> Result<Touched, Error> {
    let mut touched = Touched::default();
    for op in ops {
        // In etcd a delete of all keys from one on conflicts with nothing.
        if let RequestOp::DeleteRange(delete) = op
            && !delete.range.is_from_key()
        {
            touched.deletes.insert(&delete.range);
            touched.ranges += 1;
        }
    }
    for op in ops {
        if let RequestOp::Txn(nested) = op {
            // Only one branch of a nested transaction runs, so its two branches may overlap.
            let nested = collect(&nested.success)?.merge(collect(&nested.failure)?);
            if touched.has_any(&nested.puts) {
                return Err(Error::DuplicateKey);
            }
            touched = touched.merge(nested);
        }
    }
    for op in ops {
        if let RequestOp::Put(put) = op {
            touched.add_put(&put.key)?;
        }
    }
    Ok(touched)
}

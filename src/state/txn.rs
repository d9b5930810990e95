//! KV.Txn (etcd:T8–T13).
//!
//! A transaction runs in three passes: `resolve` chooses a branch of the transaction and of each nested one,
//! [`State::check`] looks for errors on the chosen branches, and [`State::run`] executes them.

use super::State;
use super::resolve::{Resolved, branch};
use crate::state::mvcc::Write;
use crate::types::{Error, RangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse};

/// For the transaction and its nested ones, in the order of execution: whether the compares held.
type Branches<'a> = std::slice::Iter<'a, bool>;

impl State {
    /// Runs a transaction. An error means that nothing changed.
    pub(super) fn txn(
        &mut self,
        request: &TxnRequest,
        resolved: &Resolved,
        write: &mut Write,
    ) -> Result<TxnResponse, Error> {
        let branches = &resolved.branches;
        if branches.is_empty() {
            return Err(Error::TooManyOps);
        }
        let may_fail = self.check(request, &mut branches.iter())?;
        self.require_room_for_txn(request, branches)?;
        let before = may_fail.then(|| self.clone());
        let result = self.run(request, resolved, &mut branches.iter(), write);
        if let (Err(_), Some(before)) = (&result, before) {
            sometimes!("a transaction is rolled back after some of its changes", !write.changes.is_empty());
            *self = before;
            write.clear();
        }
        result
    }

    /// Whether the operations on `branches` pass their checks.
    pub(super) fn is_valid_txn(&self, request: &TxnRequest, branches: &[bool]) -> bool {
        !branches.is_empty() && self.check(request, &mut branches.iter()).is_ok()
    }

    /// Checks the operations before any of them runs (etcd:T12). Returns whether one can still fail: a
    /// put that keeps the value or lease of a key, if the same transaction deletes that key first.
    fn check(&self, request: &TxnRequest, branches: &mut Branches) -> Result<bool, Error> {
        let succeeded = next(branches);
        let mut may_fail = false;
        for op in branch(request, succeeded) {
            match op {
                RequestOp::Range(range) => self.check_range(range)?,
                RequestOp::Put(put) => {
                    self.check_put(put)?;
                    may_fail |= put.ignore_value || put.ignore_lease;
                }
                RequestOp::DeleteRange(_) => {}
                RequestOp::Txn(nested) if mutant!(NestedTxnNotRolledBack) => {
                    _ = self.check(nested, branches)?
                }
                RequestOp::Txn(nested) => may_fail |= self.check(nested, branches)?,
            }
        }
        Ok(may_fail)
    }

    /// etcd:T12: unlike in a plain range, a negative revision is a compacted one.
    fn check_range(&self, request: &RangeRequest) -> Result<(), Error> {
        match request.revision {
            0 => Ok(()),
            revision if revision > self.revision() => Err(Error::FutureRevision),
            revision if revision < self.compact_revision() => Err(Error::Compacted),
            _ => Ok(()),
        }
    }

    fn run(
        &mut self,
        request: &TxnRequest,
        resolved: &Resolved,
        branches: &mut Branches,
        write: &mut Write,
    ) -> Result<TxnResponse, Error> {
        let succeeded = next(branches);
        let ops = branch(request, succeeded);
        let mut responses = Vec::with_capacity(ops.len());
        for op in ops {
            responses.push(self.run_op(op, resolved, branches, write)?);
        }
        Ok(TxnResponse { succeeded, responses })
    }

    /// Runs one operation. As in etcd, the revision of its inner header is the transaction's so far, and
    /// 0 for a nested transaction.
    fn run_op(
        &mut self,
        op: &RequestOp,
        resolved: &Resolved,
        branches: &mut Branches,
        write: &mut Write,
    ) -> Result<ResponseOp, Error> {
        Ok(match op {
            RequestOp::Range(range) => {
                ResponseOp::Range(self.store.revision_in(write), self.store.range_in(range, write)?)
            }
            RequestOp::Put(put) => {
                let response = self.put(put, resolved, write)?;
                ResponseOp::Put(self.store.revision_in(write), response)
            }
            RequestOp::DeleteRange(delete) => {
                let response = self.delete_range(delete, write);
                ResponseOp::DeleteRange(self.store.revision_in(write), response)
            }
            RequestOp::Txn(nested) => ResponseOp::Txn(0, self.run(nested, resolved, branches, write)?),
        })
    }
}

fn next(branches: &mut Branches) -> bool {
    *branches.next().expect("all passes visit the same transactions")
}

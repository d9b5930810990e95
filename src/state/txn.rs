//! KV.Txn (etcd:T5–T13).
//!
//! A transaction runs in three passes: [`State::evaluate`] chooses a branch of the transaction and of
//! each nested one, [`State::check`] looks for errors on the chosen branches, and [`State::run`] executes
//! them.

use std::cmp::Ordering;

use super::State;
use crate::mvcc::Write;
use crate::types::{
    Compare, CompareResult, CompareTarget, Error, KeyValue, KeyValueFields, RangeRequest, RequestOp,
    ResponseOp, TxnRequest, TxnResponse, limits,
};

/// For the transaction and its nested ones, in the order of execution: whether the compares held.
type Branches<'a> = std::slice::Iter<'a, bool>;

impl State {
    /// Runs a transaction. An error means that nothing changed.
    pub(super) fn txn(&mut self, request: &TxnRequest, write: &mut Write) -> Result<TxnResponse, Error> {
        if !is_within_depth(request, limits::MAX_TXN_DEPTH) {
            return Err(Error::TooManyOps);
        }
        let mut branches = Vec::new();
        self.evaluate(request, &mut branches);
        let may_fail = self.check(request, &mut branches.iter())?;
        let before = may_fail.then(|| self.clone());
        let result = self.run(request, &mut branches.iter(), write);
        if let (Err(_), Some(before)) = (&result, before) {
            sometimes!("a transaction is rolled back after some of its changes", !write.changes.is_empty());
            *self = before;
            write.clear();
        }
        result
    }

    /// Evaluates all compares before any operation runs (etcd:T7, etcd:T10).
    fn evaluate(&self, request: &TxnRequest, branches: &mut Vec<bool>) {
        let succeeded = self.succeeds(request);
        branches.push(succeeded);
        for op in branch(request, succeeded) {
            if let RequestOp::Txn(nested) = op {
                self.evaluate(nested, branches);
            }
        }
    }

    /// Whether the transaction's own compares hold.
    pub(super) fn succeeds(&self, request: &TxnRequest) -> bool {
        request.compare.iter().all(|compare| self.holds(compare))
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
        branches: &mut Branches,
        write: &mut Write,
    ) -> Result<TxnResponse, Error> {
        let succeeded = next(branches);
        let ops = branch(request, succeeded);
        let mut responses = Vec::with_capacity(ops.len());
        for op in ops {
            responses.push(self.run_op(op, branches, write)?);
        }
        Ok(TxnResponse { succeeded, responses })
    }

    /// Runs one operation. As in etcd, the revision of its inner header is the transaction's so far, and
    /// 0 for a nested transaction.
    fn run_op(
        &mut self,
        op: &RequestOp,
        branches: &mut Branches,
        write: &mut Write,
    ) -> Result<ResponseOp, Error> {
        Ok(match op {
            RequestOp::Range(range) => {
                ResponseOp::Range(self.store.revision_in(write), self.store.range_in(range, write)?)
            }
            RequestOp::Put(put) => {
                let response = self.put(put, write)?;
                ResponseOp::Put(self.store.revision_in(write), response)
            }
            RequestOp::DeleteRange(delete) => {
                let response = self.delete_range(delete, write);
                ResponseOp::DeleteRange(self.store.revision_in(write), response)
            }
            RequestOp::Txn(nested) => ResponseOp::Txn(0, self.run(nested, branches, write)?),
        })
    }

    /// Whether a compare holds for every key in its range; for an empty range, whether it holds for a
    /// missing key (etcd:T5, etcd:T6).
    fn holds(&self, compare: &Compare) -> bool {
        let mut records = self.store.live(&compare.range).peekable();
        if records.peek().is_none() {
            let is_value = matches!(compare.target, CompareTarget::Value(_));
            return !is_value && satisfies(compare, KeyValueFields::default(), &[]);
        }
        mutant!(RangeCompareChecksOneKey if self.store.live(&compare.range).count() > 1 =>
            return records.next().is_some_and(|record| satisfies(compare, record.fields(), record.value())));
        records.all(|record: &KeyValue| {
            record.verify();
            satisfies(compare, record.fields(), record.value())
        })
    }
}

fn branch(request: &TxnRequest, succeeded: bool) -> &[RequestOp] {
    if succeeded { &request.success } else { &request.failure }
}

fn next(branches: &mut Branches) -> bool {
    *branches.next().expect("all passes visit the same transactions")
}

fn satisfies(compare: &Compare, stored: KeyValueFields, value: &[u8]) -> bool {
    let order = match &compare.target {
        CompareTarget::Version(given) => stored.version.cmp(given),
        CompareTarget::CreateRevision(given) => stored.create_revision.cmp(given),
        CompareTarget::ModRevision(given) => stored.mod_revision.cmp(given),
        CompareTarget::Value(given) => value.cmp(given.as_ref()),
        CompareTarget::Lease(given) => stored.lease.cmp(given),
        CompareTarget::Unknown => Ordering::Equal,
    };
    match compare.result {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::Unknown => true,
    }
}

/// Whether transactions are nested at most `depth` deep. The API layer and the log's decoder check the
/// same limit.
fn is_within_depth(request: &TxnRequest, depth: usize) -> bool {
    request.ops().all(|op| match op {
        RequestOp::Txn(nested) => depth > 0 && is_within_depth(nested, depth - 1),
        _ => true,
    })
}

//! Transactions and their operations on the wire.
//!
//! The operations of a transaction are a flat list in depth-first order: the head of a nested transaction
//! comes before its own operations. Decoding rebuilds the tree up to a maximum depth, so that no input can
//! overflow the stack.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::CodecError;
use crate::store::codec::blob::Blob;
use crate::store::codec::wire_types::KeyRangeV1;
use crate::types::{Compare, CompareResult, CompareTarget, RequestOp, TxnRequest, limits};

use super::request::{DeleteRangeV1, PutV1, RangeV1, mirror_enum};

mirror_enum!(CompareResultV1, CompareResult { Equal, Greater, Less, NotEqual, Unknown });

#[derive(Serialize, Deserialize)]
enum CompareTargetV1<'a> {
    Version(i64),
    CreateRevision(i64),
    ModRevision(i64),
    #[serde(borrow)]
    Value(Blob<'a>),
    Lease(i64),
    Unknown,
}

#[derive(Serialize, Deserialize)]
struct CompareV1<'a> {
    #[serde(borrow)]
    range: KeyRangeV1<'a>,
    result: CompareResultV1,
    #[serde(borrow)]
    target: CompareTargetV1<'a>,
}

/// Compares of one transaction, and the number of operations in each branch without nested ones.
#[derive(Serialize, Deserialize)]
struct TxnHeadV1<'a> {
    #[serde(borrow)]
    compare: Vec<CompareV1<'a>>,
    success: u32,
    failure: u32,
}

#[derive(Serialize, Deserialize)]
enum OperationV1<'a> {
    #[serde(borrow)]
    Range(RangeV1<'a>),
    #[serde(borrow)]
    Put(PutV1<'a>),
    #[serde(borrow)]
    DeleteRange(DeleteRangeV1<'a>),
    #[serde(borrow)]
    Txn(TxnHeadV1<'a>),
}

/// Wire form of [`TxnRequest`].
#[derive(Serialize, Deserialize)]
pub(super) struct TxnV1<'a> {
    #[serde(borrow)]
    head: TxnHeadV1<'a>,
    #[serde(borrow)]
    operations: Vec<OperationV1<'a>>,
}

impl<'a> CompareV1<'a> {
    fn new(compare: &'a Compare) -> Self {
        let target = match &compare.target {
            CompareTarget::Version(version) => CompareTargetV1::Version(*version),
            CompareTarget::CreateRevision(revision) => CompareTargetV1::CreateRevision(*revision),
            CompareTarget::ModRevision(revision) => CompareTargetV1::ModRevision(*revision),
            CompareTarget::Value(value) => CompareTargetV1::Value(Blob(value)),
            CompareTarget::Lease(lease) => CompareTargetV1::Lease(*lease),
            CompareTarget::Unknown => CompareTargetV1::Unknown,
        };
        CompareV1 { range: KeyRangeV1::new(&compare.range), result: compare.result.into(), target }
    }

    fn restore(&self, input: &Bytes) -> Compare {
        let target = match &self.target {
            CompareTargetV1::Version(version) => CompareTarget::Version(*version),
            CompareTargetV1::CreateRevision(revision) => CompareTarget::CreateRevision(*revision),
            CompareTargetV1::ModRevision(revision) => CompareTarget::ModRevision(*revision),
            CompareTargetV1::Value(value) => CompareTarget::Value(value.restore(input)),
            CompareTargetV1::Lease(lease) => CompareTarget::Lease(*lease),
            CompareTargetV1::Unknown => CompareTarget::Unknown,
        };
        Compare { range: self.range.restore(input), result: self.result.into(), target }
    }
}

impl<'a> TxnHeadV1<'a> {
    fn new(txn: &'a TxnRequest) -> Self {
        let count = |operations: &[RequestOp]| {
            u32::try_from(operations.len()).expect("operations are bounded by the request size")
        };
        TxnHeadV1 {
            compare: txn.compare.iter().map(CompareV1::new).collect(),
            success: count(&txn.success),
            failure: count(&txn.failure),
        }
    }

    /// Rebuilds a transaction from its head and the operations that follow it.
    fn restore(
        &self,
        rest: &mut std::vec::IntoIter<OperationV1<'_>>,
        depth: usize,
        input: &Bytes,
    ) -> Result<TxnRequest, CodecError> {
        if depth > limits::MAX_TXN_DEPTH {
            return Err(CodecError::TooDeep { limit: limits::MAX_TXN_DEPTH });
        }
        let compare = self.compare.iter().map(|compare| compare.restore(input)).collect();
        let success = branch(self.success, rest, depth, input)?;
        let failure = branch(self.failure, rest, depth, input)?;
        Ok(TxnRequest { compare, success, failure })
    }
}

/// Takes the operations of one branch off the flat list.
fn branch(
    count: u32,
    rest: &mut std::vec::IntoIter<OperationV1<'_>>,
    depth: usize,
    input: &Bytes,
) -> Result<Vec<RequestOp>, CodecError> {
    let mut operations = Vec::with_capacity(rest.len().min(count as usize));
    for _ in 0..count {
        let Some(operation) = rest.next() else {
            let reason = "a branch counts more operations than there are".into();
            return Err(CodecError::Malformed { subject: "transaction", reason });
        };
        operations.push(match operation {
            OperationV1::Range(range) => RequestOp::Range(range.restore(input)),
            OperationV1::Put(put) => RequestOp::Put(put.restore(input)),
            OperationV1::DeleteRange(delete) => RequestOp::DeleteRange(delete.restore(input)),
            OperationV1::Txn(head) => RequestOp::Txn(head.restore(rest, depth + 1, input)?),
        });
    }
    Ok(operations)
}

impl<'a> TxnV1<'a> {
    pub(super) fn new(txn: &'a TxnRequest) -> Self {
        let mut operations = Vec::with_capacity(txn.success.len() + txn.failure.len());
        flatten(txn, &mut operations);
        TxnV1 { head: TxnHeadV1::new(txn), operations }
    }

    pub(super) fn restore(self, input: &Bytes) -> Result<TxnRequest, CodecError> {
        let mut rest = self.operations.into_iter();
        let txn = self.head.restore(&mut rest, 1, input)?;
        if rest.next().is_some() {
            let reason = "operations follow that belong to no branch".into();
            return Err(CodecError::Malformed { subject: "transaction", reason });
        }
        Ok(txn)
    }
}

/// Appends the operations of `txn` and of the transactions nested in it, depth first.
fn flatten<'a>(txn: &'a TxnRequest, into: &mut Vec<OperationV1<'a>>) {
    for operation in txn.success.iter().chain(&txn.failure) {
        match operation {
            RequestOp::Range(range) => into.push(OperationV1::Range(RangeV1::new(range))),
            RequestOp::Put(put) => into.push(OperationV1::Put(PutV1::new(put))),
            RequestOp::DeleteRange(delete) => into.push(OperationV1::DeleteRange(DeleteRangeV1::new(delete))),
            RequestOp::Txn(nested) => {
                into.push(OperationV1::Txn(TxnHeadV1::new(nested)));
                flatten(nested, into);
            }
        }
    }
}

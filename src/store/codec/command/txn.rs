//! Transactions and their operations on the wire.
//!
//! The operations of a transaction are a flat list in depth-first order: the head of a nested transaction
//! comes before its own operations. Decoding rebuilds the tree up to a maximum depth, so that no input can
//! overflow the stack.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::CodecError;
use crate::store::codec::blob::Blob;
use crate::store::codec::mirror::{Mirror, mirror};
use crate::store::codec::wire_types::KeyRangeV1;
use crate::types::{Compare, CompareResult, CompareTarget, RequestOp, TxnRequest, limits};

use super::request::{DeleteRangeV1, PutV1, RangeV1};

mirror! {
    enum CompareResultV1 for CompareResult {
        Equal,
        Greater,
        Less,
        NotEqual,
        Unknown,
    }
}

mirror! {
    enum CompareTargetV1<'a> for CompareTarget {
        Version(version: i64),
        CreateRevision(revision: i64),
        ModRevision(revision: i64),
        Value(#[serde(borrow)] value: Blob<'a>),
        Lease(lease: i64),
        Unknown,
    }
}

mirror! {
    struct CompareV1<'a> for Compare {
        #[serde(borrow)]
        range: KeyRangeV1<'a>,
        result: CompareResultV1,
        #[serde(borrow)]
        target: CompareTargetV1<'a>,
    }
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

impl<'a> TxnHeadV1<'a> {
    fn new(txn: &'a TxnRequest) -> Self {
        let count = |operations: &[RequestOp]| {
            u32::try_from(operations.len()).expect("operations are bounded by the request size")
        };
        TxnHeadV1 {
            compare: Mirror::of(&txn.compare),
            success: count(&txn.success),
            failure: count(&txn.failure),
        }
    }

    /// Rebuilds a transaction from its head and the operations that follow it.
    fn restore(
        self,
        rest: &mut std::vec::IntoIter<OperationV1<'_>>,
        depth: usize,
        input: &Bytes,
    ) -> Result<TxnRequest, CodecError> {
        if depth > limits::MAX_TXN_DEPTH {
            return Err(CodecError::TooDeep { limit: limits::MAX_TXN_DEPTH });
        }
        let compare = self.compare.restore_in(input);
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
            OperationV1::Range(range) => RequestOp::Range(range.restore_in(input)),
            OperationV1::Put(put) => RequestOp::Put(put.restore_in(input)),
            OperationV1::DeleteRange(delete) => RequestOp::DeleteRange(delete.restore_in(input)),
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
            RequestOp::Range(range) => into.push(OperationV1::Range(RangeV1::of(range))),
            RequestOp::Put(put) => into.push(OperationV1::Put(PutV1::of(put))),
            RequestOp::DeleteRange(delete) => into.push(OperationV1::DeleteRange(DeleteRangeV1::of(delete))),
            RequestOp::Txn(nested) => {
                into.push(OperationV1::Txn(TxnHeadV1::new(nested)));
                flatten(nested, into);
            }
        }
    }
}

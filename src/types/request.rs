//! Requests to the store. The API layer has checked their form (sim/data/api.md).

use bytes::Bytes;

use super::KeyRange;

/// Direction of an explicit sort (etcd:R13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum SortOrder {
    /// No explicit order.
    #[default]
    None,
    /// Ascending.
    Ascend,
    /// Descending.
    Descend,
}

/// The field that an explicit sort compares (etcd:R13).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum SortTarget {
    /// The key.
    #[default]
    Key,
    /// The version.
    Version,
    /// The create revision.
    Create,
    /// The mod revision.
    Mod,
    /// The value.
    Value,
}

/// KV.Range. Numbers are as on the wire; 0 means "no bound" or "newest".
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeRequest {
    /// The keys to read.
    pub range: KeyRange,
    /// At most this many records; <= 0 is unlimited (etcd:R8).
    pub limit: i64,
    /// The revision to read at; <= 0 is the newest (etcd:R5).
    pub revision: i64,
    /// Explicit order.
    pub sort_order: SortOrder,
    /// The field that the order compares.
    pub sort_target: SortTarget,
    /// Read the local state without a quorum round (etcd:R18).
    pub serializable: bool,
    /// Leave values out (etcd:R12).
    pub keys_only: bool,
    /// Only count (etcd:R11).
    pub count_only: bool,
    /// Inclusive bounds, 0 for none (etcd:R16).
    pub min_mod_revision: i64,
    /// See `min_mod_revision`.
    pub max_mod_revision: i64,
    /// See `min_mod_revision`.
    pub min_create_revision: i64,
    /// See `min_mod_revision`.
    pub max_create_revision: i64,
}

impl RangeRequest {
    /// A plain read of `range` at the newest revision.
    pub fn newest(range: KeyRange) -> Self {
        RangeRequest { range, ..RangeRequest::default() }
    }
}

/// KV.Put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutRequest {
    /// The key, never empty.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Lease to attach, 0 for none.
    pub lease: i64,
    /// Return the replaced record (etcd:P6).
    pub prev_kv: bool,
    /// Keep the current value (etcd:P3, etcd:P5).
    pub ignore_value: bool,
    /// Keep the current lease (etcd:P4, etcd:P5).
    pub ignore_lease: bool,
}

/// KV.DeleteRange.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeleteRangeRequest {
    /// The keys to delete.
    pub range: KeyRange,
    /// Return the deleted records (etcd:D3).
    pub prev_kv: bool,
}

/// How a compare relates the stored to the given value (etcd:T5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CompareResult {
    /// Stored = given.
    Equal,
    /// Stored > given.
    Greater,
    /// Stored < given.
    Less,
    /// Stored != given.
    NotEqual,
    /// A number that etcd's enum does not define: always true (etcd:T6).
    Unknown,
}

/// The compared field and the given value. If the request's `target_union` did not fit its `target`,
/// the given value is 0 or empty (etcd:T6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompareTarget {
    /// The version.
    Version(i64),
    /// The create revision.
    CreateRevision(i64),
    /// The mod revision.
    ModRevision(i64),
    /// The value; false for a missing key, whatever the relation (etcd:T5).
    Value(Bytes),
    /// The lease id.
    Lease(i64),
    /// A number that etcd's enum does not define: stored and given count as equal (etcd:T6).
    Unknown,
}

/// One guard of a transaction. With a range, it must hold for every key in the range (etcd:T6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Compare {
    /// Key or range.
    pub range: KeyRange,
    /// The relation.
    pub result: CompareResult,
    /// The target and the given value.
    pub target: CompareTarget,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestOp {
    /// Range.
    Range(RangeRequest),
    /// Put.
    Put(PutRequest),
    /// DeleteRange.
    DeleteRange(DeleteRangeRequest),
    /// Nested transaction.
    Txn(TxnRequest),
}

/// KV.Txn: if all compares hold then `success` else `failure`, under one revision (etcd:T11).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnRequest {
    /// The guards. An empty list holds (etcd:T7).
    pub compare: Vec<Compare>,
    /// Runs if all guards hold.
    pub success: Vec<RequestOp>,
    /// Runs otherwise.
    pub failure: Vec<RequestOp>,
}

impl TxnRequest {
    /// The operations of both branches, without those inside nested transactions.
    pub fn ops(&self) -> impl Iterator<Item = &RequestOp> {
        self.success.iter().chain(&self.failure)
    }

    /// Whether the transaction or a nested one reads more than single keys.
    pub fn has_ranges(&self) -> bool {
        self.ops().any(|op| match op {
            RequestOp::Range(request) => !request.range.is_single(),
            RequestOp::Txn(nested) => nested.has_ranges(),
            RequestOp::Put(_) | RequestOp::DeleteRange(_) => false,
        })
    }

    /// Whether the transaction or a nested one has a put.
    pub(crate) fn has_puts(&self) -> bool {
        self.ops().any(|op| match op {
            RequestOp::Put(_) => true,
            RequestOp::Txn(nested) => nested.has_puts(),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => false,
        })
    }

    /// Whether the transaction is a read: both branches contain only ranges (etcd:T8).
    pub fn is_read_only(&self) -> bool {
        self.ops().all(|op| matches!(op, RequestOp::Range(_)))
    }
}

/// KV.Compact.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionRequest {
    /// The new compact revision. Records superseded at or before it are removed.
    pub revision: i64,
    /// Respond only after the member has removed the records (etcd:C3).
    pub physical: bool,
}

//! Single requests on the wire, alone in a command or inside a transaction.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::blob::Blob;
use crate::store::codec::wire_types::KeyRangeV1;
use crate::types::{DeleteRangeRequest, PutRequest, RangeRequest, SortOrder, SortTarget};

/// Declares the wire form of an enum without fields. A variant is encoded as its number in the list.
macro_rules! mirror_enum {
    ($mirror:ident, $type:ident { $($variant:ident),* }) => {
        #[derive(Clone, Copy, Serialize, Deserialize)]
        enum $mirror { $($variant,)* }
        impl From<$type> for $mirror {
            fn from(value: $type) -> Self { match value { $($type::$variant => $mirror::$variant,)* } }
        }
        impl From<$mirror> for $type {
            fn from(value: $mirror) -> Self { match value { $($mirror::$variant => $type::$variant,)* } }
        }
    };
}
pub(super) use mirror_enum;

mirror_enum!(SortOrderV1, SortOrder { None, Ascend, Descend });
mirror_enum!(SortTargetV1, SortTarget { Key, Version, Create, Mod, Value });

/// Wire form of [`PutRequest`].
#[derive(Serialize, Deserialize)]
pub(super) struct PutV1<'a> {
    #[serde(borrow)]
    key: Blob<'a>,
    #[serde(borrow)]
    value: Blob<'a>,
    lease: i64,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
}

/// Wire form of [`DeleteRangeRequest`].
#[derive(Serialize, Deserialize)]
pub(super) struct DeleteRangeV1<'a> {
    #[serde(borrow)]
    range: KeyRangeV1<'a>,
    prev_kv: bool,
}

/// Wire form of [`RangeRequest`].
#[derive(Serialize, Deserialize)]
pub(super) struct RangeV1<'a> {
    #[serde(borrow)]
    range: KeyRangeV1<'a>,
    limit: i64,
    revision: i64,
    sort_order: SortOrderV1,
    sort_target: SortTargetV1,
    serializable: bool,
    keys_only: bool,
    count_only: bool,
    min_mod_revision: i64,
    max_mod_revision: i64,
    min_create_revision: i64,
    max_create_revision: i64,
}

impl<'a> PutV1<'a> {
    pub(super) fn new(put: &'a PutRequest) -> Self {
        PutV1 {
            key: Blob(&put.key),
            value: Blob(&put.value),
            lease: put.lease,
            prev_kv: put.prev_kv,
            ignore_value: put.ignore_value,
            ignore_lease: put.ignore_lease,
        }
    }

    pub(super) fn restore(&self, input: &Bytes) -> PutRequest {
        PutRequest {
            key: self.key.restore(input),
            value: self.value.restore(input),
            lease: self.lease,
            prev_kv: self.prev_kv,
            ignore_value: self.ignore_value,
            ignore_lease: self.ignore_lease,
        }
    }
}

impl<'a> DeleteRangeV1<'a> {
    pub(super) fn new(delete: &'a DeleteRangeRequest) -> Self {
        DeleteRangeV1 { range: KeyRangeV1::new(&delete.range), prev_kv: delete.prev_kv }
    }

    pub(super) fn restore(&self, input: &Bytes) -> DeleteRangeRequest {
        let prev_kv = self.prev_kv;
        DeleteRangeRequest { range: self.range.restore(input), prev_kv }
    }
}

impl<'a> RangeV1<'a> {
    pub(super) fn new(range: &'a RangeRequest) -> Self {
        RangeV1 {
            range: KeyRangeV1::new(&range.range),
            limit: range.limit,
            revision: range.revision,
            sort_order: range.sort_order.into(),
            sort_target: range.sort_target.into(),
            serializable: range.serializable,
            keys_only: range.keys_only,
            count_only: range.count_only,
            min_mod_revision: range.min_mod_revision,
            max_mod_revision: range.max_mod_revision,
            min_create_revision: range.min_create_revision,
            max_create_revision: range.max_create_revision,
        }
    }

    pub(super) fn restore(&self, input: &Bytes) -> RangeRequest {
        RangeRequest {
            range: self.range.restore(input),
            limit: self.limit,
            revision: self.revision,
            sort_order: self.sort_order.into(),
            sort_target: self.sort_target.into(),
            serializable: self.serializable,
            keys_only: self.keys_only,
            count_only: self.count_only,
            min_mod_revision: self.min_mod_revision,
            max_mod_revision: self.max_mod_revision,
            min_create_revision: self.min_create_revision,
            max_create_revision: self.max_create_revision,
        }
    }
}

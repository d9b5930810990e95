//! Single requests on the wire, alone in a command or inside a transaction.

use crate::store::codec::blob::Blob;
use crate::store::codec::mirror::{Mirror, mirror};
use crate::store::codec::wire_types::KeyRangeV1;
use crate::types::{DeleteRangeRequest, PutRequest, RangeRequest, SortOrder, SortTarget};

mirror! {
    enum SortOrderV1 for SortOrder {
        None,
        Ascend,
        Descend,
    }
}

mirror! {
    enum SortTargetV1 for SortTarget {
        Key,
        Version,
        Create,
        Mod,
        Value,
    }
}

mirror! {
    /// Wire form of [`PutRequest`].
    pub(super) struct PutV1<'a> for PutRequest {
        #[serde(borrow)]
        key: Blob<'a>,
        #[serde(borrow)]
        value: Blob<'a>,
        lease: i64,
        prev_kv: bool,
        ignore_value: bool,
        ignore_lease: bool,
    }
}

mirror! {
    /// Wire form of [`DeleteRangeRequest`].
    pub(super) struct DeleteRangeV1<'a> for DeleteRangeRequest {
        #[serde(borrow)]
        range: KeyRangeV1<'a>,
        prev_kv: bool,
    }
}

mirror! {
    /// Wire form of [`RangeRequest`].
    pub(super) struct RangeV1<'a> for RangeRequest {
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
}

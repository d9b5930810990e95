//! Wire forms of small types that several kinds of data contain.

use crate::types::{
    Alarm, AlarmCause, AlarmKind, ClusterVersion, Downgrade, KeyRange, KeyValueFields, LogPosition, Member,
};

use super::blob::Blob;
use super::mirror::{Mirror, convert, mirror};

mirror! {
    /// Wire form of [`LogPosition`].
    pub(crate) struct PositionV1 for LogPosition {
        term: u64,
        leader: u64,
        index: u64,
    }
}

mirror! {
    /// Wire form of [`Member`].
    pub(super) struct MemberV1 for Member {
        id: u64,
        name: String,
        peer_urls: Vec<String>,
        client_urls: Vec<String>,
        is_learner: bool,
        directory: u64,
        acknowledged: u64,
    }
}

mirror! {
    /// Wire form of [`ClusterVersion`].
    pub(super) struct ClusterVersionV1 for ClusterVersion {
        major: u64,
        minor: u64,
    }
}

mirror! {
    /// Wire form of [`Downgrade`].
    pub(super) struct DowngradeV1 for Downgrade {
        target: ClusterVersionV1,
        newer_level: u32,
    }
}

convert!(i32 as AlarmKind: |kind| kind.0, |number| AlarmKind(number));

mirror! {
    /// Wire form of [`Alarm`].
    pub(super) struct AlarmV1 for Alarm {
        kind: i32,
        member: u64,
        cause: AlarmCauseV1,
    }
}

mirror! {
    /// Wire form of [`AlarmCause`]. New variants are only added at the end.
    enum AlarmCauseV1 for AlarmCause {
        Operator,
        Quota,
        Memory,
        Disk,
    }
}

mirror! {
    /// Wire form of [`KeyRange`].
    pub(super) struct KeyRangeV1<'a> for KeyRange {
        #[serde(borrow)]
        key: Blob<'a>,
        #[serde(borrow)]
        range_end: Blob<'a>,
    }
}

mirror! {
    /// Wire form of [`KeyValueFields`], in rows and in tables.
    pub(super) struct FieldsV1 for KeyValueFields {
        mod_revision: i64,
        sub: u32,
        create_revision: i64,
        version: i64,
        lease: i64,
        previous: i64,
        previous_sub: u32,
    }
}

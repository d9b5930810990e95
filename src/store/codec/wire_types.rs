//! Wire forms of small types that several kinds of data contain.

use serde::{Deserialize, Serialize};

use crate::types::{Alarm, AlarmCause, AlarmKind, ClusterVersion, Downgrade, KeyRange, LogPosition, Member};

use super::blob::Blob;

/// Wire form of [`LogPosition`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct PositionV1 {
    term: u64,
    leader: u64,
    index: u64,
}

impl From<LogPosition> for PositionV1 {
    fn from(position: LogPosition) -> Self {
        PositionV1 { term: position.term, leader: position.leader, index: position.index }
    }
}

impl From<PositionV1> for LogPosition {
    fn from(position: PositionV1) -> Self {
        LogPosition { term: position.term, leader: position.leader, index: position.index }
    }
}

/// Wire form of [`Member`].
#[derive(Serialize, Deserialize)]
pub(super) struct MemberV1 {
    id: u64,
    name: String,
    peer_urls: Vec<String>,
    client_urls: Vec<String>,
    is_learner: bool,
    directory: u64,
    acknowledged: u64,
}

impl From<&Member> for MemberV1 {
    fn from(member: &Member) -> Self {
        MemberV1 {
            id: member.id,
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
            is_learner: member.is_learner,
            directory: member.directory,
            acknowledged: member.acknowledged,
        }
    }
}

impl From<MemberV1> for Member {
    fn from(member: MemberV1) -> Self {
        Member {
            id: member.id,
            name: member.name,
            peer_urls: member.peer_urls,
            client_urls: member.client_urls,
            is_learner: member.is_learner,
            directory: member.directory,
            acknowledged: member.acknowledged,
        }
    }
}

/// Wire form of [`ClusterVersion`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ClusterVersionV1 {
    major: u64,
    minor: u64,
}

impl From<ClusterVersion> for ClusterVersionV1 {
    fn from(version: ClusterVersion) -> Self {
        ClusterVersionV1 { major: version.major, minor: version.minor }
    }
}

impl From<ClusterVersionV1> for ClusterVersion {
    fn from(version: ClusterVersionV1) -> Self {
        ClusterVersion { major: version.major, minor: version.minor }
    }
}

/// Wire form of [`Downgrade`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct DowngradeV1 {
    target: ClusterVersionV1,
    newer_level: u32,
}

impl From<Downgrade> for DowngradeV1 {
    fn from(downgrade: Downgrade) -> Self {
        DowngradeV1 { target: downgrade.target.into(), newer_level: downgrade.newer_level }
    }
}

impl From<DowngradeV1> for Downgrade {
    fn from(downgrade: DowngradeV1) -> Self {
        Downgrade { target: downgrade.target.into(), newer_level: downgrade.newer_level }
    }
}

/// Wire form of [`Alarm`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct AlarmV1 {
    kind: i32,
    member: u64,
    cause: AlarmCauseV1,
}

/// Wire form of [`AlarmCause`]. New variants are only added at the end.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum AlarmCauseV1 {
    Operator,
    Quota,
    Memory,
    Disk,
}

impl From<Alarm> for AlarmV1 {
    fn from(alarm: Alarm) -> Self {
        let cause = match alarm.cause {
            AlarmCause::Operator => AlarmCauseV1::Operator,
            AlarmCause::Quota => AlarmCauseV1::Quota,
            AlarmCause::Memory => AlarmCauseV1::Memory,
            AlarmCause::Disk => AlarmCauseV1::Disk,
        };
        AlarmV1 { kind: alarm.kind.0, member: alarm.member, cause }
    }
}

impl From<AlarmV1> for Alarm {
    fn from(alarm: AlarmV1) -> Self {
        let cause = match alarm.cause {
            AlarmCauseV1::Operator => AlarmCause::Operator,
            AlarmCauseV1::Quota => AlarmCause::Quota,
            AlarmCauseV1::Memory => AlarmCause::Memory,
            AlarmCauseV1::Disk => AlarmCause::Disk,
        };
        Alarm { kind: AlarmKind(alarm.kind), member: alarm.member, cause }
    }
}

/// Wire form of [`KeyRange`].
#[derive(Serialize, Deserialize)]
pub(super) struct KeyRangeV1<'a> {
    #[serde(borrow)]
    key: Blob<'a>,
    #[serde(borrow)]
    range_end: Blob<'a>,
}

impl<'a> KeyRangeV1<'a> {
    pub(super) fn new(range: &'a KeyRange) -> Self {
        KeyRangeV1 { key: Blob(&range.key), range_end: Blob(&range.range_end) }
    }

    /// The range with copied bytes.
    pub(super) fn to_owned_range(&self) -> KeyRange {
        KeyRange::new(self.key.0.to_vec(), self.range_end.0.to_vec())
    }

    /// The range with slices of `input`, from which it was decoded.
    pub(super) fn restore(&self, input: &bytes::Bytes) -> KeyRange {
        KeyRange { key: self.key.restore(input), range_end: self.range_end.restore(input) }
    }
}

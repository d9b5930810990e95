//! A member's state without records and leases: the meta row of a checkpoint and the first chunk of a
//! snapshot.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::auth::AuthV1;
use super::blob::Blob;
use super::frame::{self, Kind};
use super::retry::RetryV1;
use super::safeguards::SafeguardsV1;
use super::wire_types::{AlarmV1, DowngradeV1, MemberV1, PositionV1};
use super::{CodecError, decode_exact, encode_into};
use crate::state::StateMeta;
use crate::types::{Alarm, AuthRecord, LogPosition};

/// A member's state without records and leases, and its position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Meta {
    /// Position of the last applied entry.
    pub applied: LogPosition,
    /// The membership at `applied`, encoded.
    pub membership: Bytes,
    /// The state without records and leases.
    pub state: StateMeta,
    /// Number of records in a checkpoint. 0 in a snapshot, whose last chunk has the number.
    pub rows: u64,
}

/// Wire form of a [`Meta`] without users, roles and the parts that came with level 2.
#[derive(Serialize, Deserialize)]
struct MetaV1<'a> {
    applied: PositionV1,
    #[serde(borrow)]
    membership: Blob<'a>,
    revision: i64,
    compact_revision: i64,
    level: u32,
    lease_clock: u64,
    lease_term: u64,
    members: Vec<MemberV1>,
    removed_members: Vec<u64>,
    retries: Vec<RetryV1>,
    sum: u128,
    chain: u128,
    rows: u64,
}

/// Wire form of a [`Meta`] with users and roles.
#[derive(Serialize, Deserialize)]
struct MetaAuthV1<'a> {
    #[serde(borrow)]
    meta: MetaV1<'a>,
    #[serde(borrow)]
    auth: AuthV1<'a>,
}

/// Wire form of a [`Meta`] with parts that came with level 2.
#[derive(Serialize, Deserialize)]
struct MetaLevel2V1<'a> {
    #[serde(borrow)]
    meta: MetaAuthV1<'a>,
    alarms: Vec<AlarmV1>,
    downgrade: Option<DowngradeV1>,
}

/// The parts that came with level 5. They follow a [`MetaLevel2V1`], unless all are empty.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Level5V1 {
    safeguards: SafeguardsV1,
}

/// The kinds of a meta's frame: without auth state, with it, and with parts that came with levels 2 and 5. An older
/// build refuses a kind that it does not know, instead of dropping a part of the state.
pub(super) type MetaKinds = [Kind; 4];

/// Encodes a meta in a frame of the first of `kinds` that has all its parts.
pub(super) fn encode_as(kinds: MetaKinds, meta: &Meta) -> Vec<u8> {
    let state = &meta.state;
    let mirror = MetaV1 {
        applied: meta.applied.into(),
        membership: Blob(&meta.membership),
        revision: state.revision,
        compact_revision: state.compact_revision,
        level: state.level,
        lease_clock: state.lease_clock,
        lease_term: state.lease_term,
        members: state.members.iter().map(MemberV1::from).collect(),
        removed_members: state.removed_members.clone(),
        retries: state.retries.iter().map(RetryV1::from).collect(),
        sum: state.sum,
        chain: state.chain,
        rows: meta.rows,
    };
    let [plain, with_auth, level_2, level_5] = kinds;
    let newest = Level5V1 { safeguards: SafeguardsV1::from(&state.safeguards) };
    let has_level_5 = newest != Level5V1::default();
    let has_level_2 = has_level_5 || !state.alarms.is_empty() || state.downgrade.is_some();
    if state.auth == AuthRecord::default() && !has_level_2 {
        let mut buffer = frame::begin(plain);
        encode_into(&mut buffer, &mirror);
        return frame::finish(buffer);
    }
    let mirror = MetaAuthV1 { meta: mirror, auth: AuthV1::new(&state.auth) };
    if !has_level_2 {
        let mut buffer = frame::begin(with_auth);
        encode_into(&mut buffer, &mirror);
        return frame::finish(buffer);
    }
    let mut buffer = frame::begin(if has_level_5 { level_5 } else { level_2 });
    let alarms = state.alarms.iter().copied().map(AlarmV1::from).collect();
    let downgrade = state.downgrade.map(DowngradeV1::from);
    encode_into(&mut buffer, &MetaLevel2V1 { meta: mirror, alarms, downgrade });
    if has_level_5 {
        encode_into(&mut buffer, &newest);
    }
    frame::finish(buffer)
}

/// Decodes the payload of a frame made by [`encode_as`]. `kind` is one of `kinds`.
pub(super) fn decode_payload(
    subject: &'static str,
    kinds: MetaKinds,
    kind: Kind,
    payload: &[u8],
) -> Result<Meta, CodecError> {
    let [plain, with_auth, level_2, _] = kinds;
    let mut newest = Level5V1::default();
    let (mirror, auth, alarms, downgrade) = if kind == plain {
        (decode_exact::<MetaV1<'_>>(subject, payload)?, AuthRecord::default(), Vec::new(), None)
    } else if kind == with_auth {
        let MetaAuthV1 { meta, auth } = decode_exact(subject, payload)?;
        (meta, auth.restore(), Vec::new(), None)
    } else {
        let older;
        if kind == level_2 {
            older = decode_exact(subject, payload)?;
        } else {
            (older, newest) = decode_exact(subject, payload)?;
        }
        let MetaLevel2V1 { meta, alarms, downgrade } = older;
        (meta.meta, meta.auth.restore(), alarms, downgrade)
    };
    let state = StateMeta {
        revision: mirror.revision,
        compact_revision: mirror.compact_revision,
        level: mirror.level,
        downgrade: downgrade.map(Into::into),
        lease_clock: mirror.lease_clock,
        lease_term: mirror.lease_term,
        members: mirror.members.into_iter().map(Into::into).collect(),
        removed_members: mirror.removed_members,
        retries: mirror.retries.into_iter().map(Into::into).collect(),
        auth,
        alarms: alarms.into_iter().map(Alarm::from).collect(),
        safeguards: newest.safeguards.into(),
        sum: mirror.sum,
        chain: mirror.chain,
    };
    let membership = Bytes::copy_from_slice(mirror.membership.0);
    Ok(Meta { applied: mirror.applied.into(), membership, state, rows: mirror.rows })
}

const CHECKPOINT_KINDS: MetaKinds =
    [Kind::CheckpointMeta, Kind::CheckpointMetaAuth, Kind::CheckpointMetaLevel2, Kind::CheckpointMetaLevel5];

/// Encodes a checkpoint's meta row.
pub fn encode(meta: &Meta) -> Vec<u8> {
    encode_as(CHECKPOINT_KINDS, meta)
}

/// Decodes a checkpoint's meta row.
pub fn decode(bytes: &[u8]) -> Result<Meta, CodecError> {
    const SUBJECT: &str = "checkpoint meta";
    let found = frame::head(bytes)?.kind;
    let kind = CHECKPOINT_KINDS.into_iter().find(|kind| *kind == found).unwrap_or(Kind::CheckpointMeta);
    decode_payload(SUBJECT, CHECKPOINT_KINDS, kind, frame::expect(SUBJECT, kind, bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{
        Access, AlarmCause, AlarmKind, ClusterVersion, Downgrade, KeyRange, Member, Outcome, Permission,
        RetryRecord, Role, User,
    };

    fn users() -> AuthRecord {
        let range = KeyRange::new(&b"a"[..], &b"\0"[..]);
        let user = User {
            id: 2,
            name: "ann".into(),
            password_hash: b"h1".to_vec(),
            no_password: false,
            password_revision: 4,
            roles: vec!["r".into()],
        };
        let permissions = vec![Permission { access: Access::ReadWrite, range }];
        let roles = vec![Role { name: "r".into(), permissions }];
        AuthRecord { enabled: true, enabled_revision: 3, revision: 5, users: vec![user], roles }
    }

    #[test]
    fn golden() {
        let member = Member { id: 1, name: "one".into(), ..Member::default() };
        let outcome = Outcome::Txn { succeeded: true, deleted: vec![6] };
        let retry =
            RetryRecord { user: 5, client: 1, sequence: 2, used: 3, revision: 4, outcome, fingerprint: None };
        let state = StateMeta {
            revision: 5,
            compact_revision: -1,
            level: 1,
            downgrade: None,
            lease_clock: 300,
            lease_term: 2,
            members: vec![member],
            removed_members: vec![5],
            retries: vec![retry],
            auth: AuthRecord::default(),
            alarms: vec![],
            safeguards: Default::default(),
            sum: 1 << 100,
            chain: 2,
        };
        let applied = LogPosition { term: 2, leader: 1, index: 9 };
        let meta = Meta { applied, membership: Bytes::from_static(b"mm"), state, rows: 4 };
        let bytes = encode(&meta);
        let hex: String = bytes[frame::HEAD_BYTES..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(
            hex,
            "020109026d6d0a0101fb2c01020101036f6e65000000000001050105010203080201010cfe000000000000000000000000100000000204"
        );
        assert_eq!(decode(&bytes), Ok(meta.clone()));
        let with_users = Meta { state: StateMeta { auth: users(), ..meta.state.clone() }, ..meta };
        let longer = encode(&with_users);
        let hex: String = longer[bytes.len()..].iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(longer[frame::HEAD_BYTES..bytes.len()], bytes[frame::HEAD_BYTES..]);
        assert_eq!(hex, "010305010203616e6e0268310004010172010172010201610100");
        assert_eq!(decode(&longer), Ok(with_users.clone()));
        let alarm = Alarm { kind: AlarmKind::NO_SPACE, member: 1, cause: AlarmCause::Disk };
        let target = ClusterVersion { major: 3, minor: 6 };
        let downgrade = Some(Downgrade { target, newer_level: 2 });
        let state = StateMeta { alarms: vec![alarm], downgrade, ..with_users.state.clone() };
        let level_2 = Meta { state, ..with_users };
        let longest = encode(&level_2);
        assert_eq!(longest[frame::HEAD_BYTES..longer.len()], longer[frame::HEAD_BYTES..]);
        assert_eq!(longest[longer.len()..], [1, 2, 1, 3, 1, 3, 6, 2]);
        assert_eq!(decode(&longest), Ok(level_2));
    }
}

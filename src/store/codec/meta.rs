//! A member's state without records and leases: the meta row of a checkpoint and the first chunk of a
//! snapshot.
//!
//! A meta that is too long for one frame begins with frames of the kind [`Kind::MetaPart`].

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::auth::AuthV1;
use super::blob::Blob;
use super::frame::{self, Kind, MAX_PAYLOAD_BYTES};
use super::mirror::Mirror;
use super::retry::RetryV1;
use super::safeguards::SafeguardsV1;
use super::wire_types::{AlarmV1, DowngradeV1, MemberV1, PositionV1};
use super::{CodecError, decode_exact, decode_first, decode_unlimited, encode_into, rules};
use crate::state::StateMeta;
use crate::types::{AuthRecord, LogPosition, Rules, Safeguards};

/// The payload of each frame of a meta that has several.
pub(super) const PART_BYTES: usize = 256 * 1024;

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

/// The parts that came with level 5. They follow the alarms and the downgrade of level 2, unless all are empty.
/// The [`rules`] take the rest of the payload.
#[derive(Default, Serialize, Deserialize)]
struct Level5V1 {
    safeguards: SafeguardsV1,
}

/// The kinds of a meta's frame: without auth state, with it, and with parts that came with levels 2 and 5. An older
/// build refuses a kind that it does not know, instead of dropping a part of the state.
pub(super) type MetaKinds = [Kind; 4];

/// The frames of a meta: one, unless its payload exceeds `whole_bytes`.
pub(super) fn frames(
    kinds: MetaKinds,
    meta: &Meta,
    whole_bytes: usize,
) -> impl Iterator<Item = Vec<u8>> + use<> {
    let (kind, payload) = encode_payload(kinds, meta);
    let length = payload.len();
    let step = if length <= whole_bytes { length } else { knob!(PART_BYTES, 100) };
    sometimes!("a meta takes several frames", step < length);
    (0..length).step_by(step).map(move |start| match payload.get(start..start + step + 1) {
        Some(longer) => frame::encode(Kind::MetaPart, &longer[..step]),
        None => frame::encode(kind, &payload[start..]),
    })
}

/// The payload of a meta, and the first of `kinds` that has all its parts.
fn encode_payload(kinds: MetaKinds, meta: &Meta) -> (Kind, Vec<u8>) {
    let state = &meta.state;
    let mirror = MetaV1 {
        applied: PositionV1::of(&meta.applied),
        membership: Blob(&meta.membership),
        revision: state.revision,
        compact_revision: state.compact_revision,
        level: state.level,
        lease_clock: state.lease_clock,
        lease_term: state.lease_term,
        members: Mirror::of(&state.members),
        removed_members: state.removed_members.clone(),
        retries: state.retries.iter().map(RetryV1::from).collect(),
        sum: state.sum,
        chain: state.chain,
        rows: meta.rows,
    };
    let [plain, with_auth, level_2, level_5] = kinds;
    let newest = Level5V1 { safeguards: SafeguardsV1::of(&state.safeguards) };
    let has_level_5 = state.safeguards != Safeguards::default() || state.rules != Rules::default();
    let has_level_2 = has_level_5 || !state.alarms.is_empty() || state.downgrade.is_some();
    let mut buffer = super::encoded(&mirror);
    if state.auth == AuthRecord::default() && !has_level_2 {
        return (plain, buffer);
    }
    encode_into(&mut buffer, &AuthV1::of(&state.auth));
    if !has_level_2 {
        return (with_auth, buffer);
    }
    encode_into(&mut buffer, &Vec::<AlarmV1>::of(&state.alarms));
    encode_into(&mut buffer, &Option::<DowngradeV1>::of(&state.downgrade));
    if has_level_5 {
        encode_into(&mut buffer, &newest);
        buffer.extend(rules::encode(&state.rules));
    }
    (if has_level_5 { level_5 } else { level_2 }, buffer)
}

/// Joins the [`frames`] of a meta.
#[derive(Debug, Default)]
pub(super) struct Parts(Vec<u8>);

impl Parts {
    /// Adds the next frame. Returns the meta after the last one.
    pub fn add(
        &mut self,
        subject: &'static str,
        kinds: MetaKinds,
        kind: Kind,
        payload: &[u8],
    ) -> Result<Option<Meta>, CodecError> {
        if kind != Kind::MetaPart && !kinds.contains(&kind) {
            return Err(CodecError::Kind { subject, found: kind as u16, version: frame::VERSION });
        }
        self.0.extend_from_slice(payload);
        (kind != Kind::MetaPart)
            .then(|| decode_payload(subject, kinds, kind, &std::mem::take(&mut self.0)))
            .transpose()
    }
}

/// `kind` is one of `kinds`.
fn decode_payload(
    subject: &'static str,
    kinds: MetaKinds,
    kind: Kind,
    payload: &[u8],
) -> Result<Meta, CodecError> {
    let [plain, with_auth, level_2, _] = kinds;
    let (mirror, used) = decode_first::<MetaV1<'_>>(subject, payload)?;
    let (mut auth, mut rest) = (AuthRecord::default(), &payload[used..]);
    if kind != plain {
        let (found, after) = decode_unlimited::<AuthV1<'_>>(subject, rest)?;
        (auth, rest) = (found.restore(), after);
    }
    let (mut alarms, mut downgrade) = (Vec::<AlarmV1>::new(), None::<DowngradeV1>);
    let (mut newest, mut rules) = (Level5V1::default(), Rules::default());
    if kind == plain || kind == with_auth {
        decode_exact::<()>(subject, rest)?;
    } else if kind == level_2 {
        (alarms, downgrade) = decode_exact(subject, rest)?;
    } else {
        let used;
        ((alarms, downgrade, newest), used) = decode_first(subject, rest)?;
        rules = rules::decode(&rest[used..])?;
    }
    let state = StateMeta {
        revision: mirror.revision,
        compact_revision: mirror.compact_revision,
        level: mirror.level,
        downgrade: downgrade.restore(),
        lease_clock: mirror.lease_clock,
        lease_term: mirror.lease_term,
        members: mirror.members.restore(),
        removed_members: mirror.removed_members,
        retries: mirror.retries.into_iter().map(Into::into).collect(),
        auth,
        alarms: alarms.restore(),
        safeguards: newest.safeguards.restore(),
        rules,
        sum: mirror.sum,
        chain: mirror.chain,
    };
    let membership = Bytes::copy_from_slice(mirror.membership.0);
    Ok(Meta { applied: mirror.applied.restore(), membership, state, rows: mirror.rows })
}

const CHECKPOINT_KINDS: MetaKinds =
    [Kind::CheckpointMeta, Kind::CheckpointMetaAuth, Kind::CheckpointMetaLevel2, Kind::CheckpointMetaLevel5];

/// Encodes a checkpoint's meta row.
pub fn encode(meta: &Meta) -> Vec<u8> {
    let join = |mut all: Vec<u8>, next: Vec<u8>| {
        all.extend_from_slice(&next);
        all
    };
    frames(CHECKPOINT_KINDS, meta, MAX_PAYLOAD_BYTES).reduce(join).expect("a meta has a frame")
}

/// Decodes a checkpoint's meta row.
pub fn decode(mut bytes: &[u8]) -> Result<Meta, CodecError> {
    const SUBJECT: &str = "checkpoint meta";
    let mut parts = Parts::default();
    loop {
        let (kind, payload, rest) = frame::decode(bytes)?;
        match parts.add(SUBJECT, CHECKPOINT_KINDS, kind, payload)? {
            None => bytes = rest,
            Some(meta) if rest.is_empty() => return Ok(meta),
            Some(_) => {
                let reason = format!("{} bytes follow its frame", rest.len());
                return Err(CodecError::Malformed { subject: SUBJECT, reason });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{
        Access, Alarm, AlarmCause, AlarmKind, ClusterVersion, Downgrade, KeyRange, Member, Outcome,
        Permission, Quota, RetryRecord, Role, Standing, User, UserLimits,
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
    fn a_meta_that_exceeds_its_frame_takes_several() {
        let mut state = StateMeta { auth: users(), ..crate::state::State::new().meta() };
        state.auth.users[0].password_hash = vec![7; 2 * PART_BYTES];
        let meta = Meta { applied: LogPosition::default(), membership: Bytes::new(), state, rows: 0 };
        let length = encode(&meta).len() - frame::HEAD_BYTES;
        assert_eq!(frames(CHECKPOINT_KINDS, &meta, length).count(), 1);
        let parts: Vec<Vec<u8>> = frames(CHECKPOINT_KINDS, &meta, length - 1).collect();
        assert_eq!((parts.len(), decode(&parts.concat())), (3, Ok(meta)));
        assert!(decode(&parts[..2].concat()).is_err() && decode(&parts[1..].concat()).is_err());
    }

    #[test]
    fn rules_follow_all_other_parts() {
        let rules = Rules {
            quotas: vec![(b"a".to_vec(), Quota { bytes: 5, keys: 6 })],
            users: vec![(
                "u".into(),
                UserLimits { requests: 1, bytes: 2, leases: 3, watchers: 4, standing: Standing::ReadOnly },
            )],
            lease_owners: vec![(-1, "u".into())],
        };
        let state = StateMeta { rules, ..crate::state::State::new().meta() };
        let meta = Meta { applied: LogPosition::default(), membership: Bytes::new(), state, rows: 0 };
        let bytes = encode(&meta);
        assert!(bytes.ends_with(&[1, 1, b'a', 5, 6, 1, 1, b'u', 1, 2, 3, 4, 1, 1, 1, 1, b'u']), "{bytes:?}");
        assert_eq!(decode(&bytes), Ok(meta));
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
            rules: Default::default(),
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

//! The meta row of a checkpoint in format 1.

use serde::Deserialize;

use super::decode_membership;
use crate::state::StateMeta;
use crate::state::format_1::{ANY_USER, convert_sum};
use crate::store::codec::auth::AuthV1;
use crate::store::codec::blob::Blob;
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::meta::Meta;
use crate::store::codec::mirror::Mirror;
use crate::store::codec::wire_types::PositionV1;
use crate::store::codec::{CodecError, decode_exact, membership};
use crate::types::{AuthRecord, Member, Outcome, RetryRecord};

const SUBJECT: &str = "checkpoint meta";

#[derive(Deserialize)]
struct OldMeta<'a> {
    applied: PositionV1,
    #[serde(borrow)]
    membership: Blob<'a>,
    revision: i64,
    compact_revision: i64,
    level: u32,
    lease_clock: u64,
    lease_term: u64,
    members: Vec<OldMember>,
    retries: Vec<OldRetry>,
    sum: u128,
    chain: u128,
    rows: u64,
}

#[derive(Deserialize)]
struct OldMember {
    id: u64,
    name: String,
    peer_urls: Vec<String>,
    client_urls: Vec<String>,
    is_learner: bool,
}

#[derive(Deserialize)]
struct OldRetry {
    client: u64,
    sequence: u64,
    used: u64,
    revision: i64,
    outcome: OldOutcome,
}

#[derive(Deserialize)]
enum OldOutcome {
    Put,
    DeleteRange(i64),
    Txn(bool, Vec<i64>),
}

fn member(OldMember { id, name, peer_urls, client_urls, is_learner }: OldMember) -> Member {
    Member { id, name, peer_urls, client_urls, is_learner, ..Member::default() }
}

fn retry(OldRetry { client, sequence, used, revision, outcome }: OldRetry) -> RetryRecord {
    let outcome = match outcome {
        OldOutcome::Put => Outcome::Put,
        OldOutcome::DeleteRange(deleted) => Outcome::DeleteRange(deleted),
        OldOutcome::Txn(succeeded, deleted) => Outcome::Txn { succeeded, deleted },
    };
    RetryRecord { user: ANY_USER, client, sequence, used, revision, outcome, fingerprint: None }
}

/// Decodes the row. It lists only the members that have published themselves. A row of a later format is an error,
/// because its membership is longer.
pub(crate) fn decode(bytes: &[u8]) -> Result<Meta, CodecError> {
    let (old, auth) = if frame::head(bytes)?.kind == Kind::CheckpointMetaAuth {
        let payload = frame::expect(SUBJECT, Kind::CheckpointMetaAuth, bytes)?;
        let (old, auth): (OldMeta<'_>, AuthV1<'_>) = decode_exact(SUBJECT, payload)?;
        (old, auth.restore())
    } else {
        (decode_exact(SUBJECT, frame::expect(SUBJECT, Kind::CheckpointMeta, bytes)?)?, AuthRecord::default())
    };
    let membership = membership::encode(&decode_membership(old.membership.0)?);
    let members: Vec<Member> = old.members.into_iter().map(member).collect();
    let retries: Vec<RetryRecord> = old.retries.into_iter().map(retry).collect();
    let state = StateMeta {
        revision: old.revision,
        compact_revision: old.compact_revision,
        level: old.level,
        downgrade: None,
        safeguards: Default::default(),
        rules: Default::default(),
        lease_clock: old.lease_clock,
        lease_term: old.lease_term,
        sum: convert_sum(old.sum, &members, &retries),
        chain: old.chain,
        members,
        removed_members: Vec::new(),
        retries,
        auth,
        alarms: Vec::new(),
    };
    Ok(Meta { applied: old.applied.restore(), membership, state, rows: old.rows })
}

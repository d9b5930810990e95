//! What format 1 encodes differently from format 2 (docs/internals/format.md).
//!
//! Each member converts its own log, so the conversion of an entry depends only on the entry and the first members.
//!
//! | Part | In format 1 | After migration |
//! |---|---|---|
//! | identity | member id, cluster id, hash of the token | the same ids, a new directory id, the initial members |
//! | log | no sector stamps, header checksum or file length | the same segments, batches and records in version 2 |
//! | first entry | the voters' ids | also the command that lists the initial members |
//! | member list | members that have published themselves | all voters; `--initial-cluster` supplies missing URLs |
//! | idempotency keys | stored by client | stored under a reserved user (`state/format_1`) |
//! | digest | hashes fewer member and client fields | verified, then those hashes are replaced in the sum |
//! | hello | no directory ids | rejected |
//! | trace | text | renamed to `FILE.txt` |
//!
//! Format 1 has no snapshot files or backups.

pub(crate) mod batch;
pub(crate) mod identity;
pub(crate) mod meta;

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::Deserialize;

use crate::state::format_1::keep_numbering;
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::log::{EntryRef, PayloadKind};
use crate::store::codec::membership::{self, Membership};
use crate::store::codec::{CodecError, decode_exact, decode_first, envelope};
use crate::types::{Command, Envelope, LogEntry, LogPosition, Member, MemberChange, Payload, RequestId};

/// Number of the variant `Publish` among the commands.
const PUBLISH: u32 = 5;

/// A membership had no command.
#[derive(Deserialize)]
struct OldMembership {
    log: Option<(u64, u64, u64)>,
    configs: Vec<BTreeSet<u64>>,
    learners: BTreeSet<u64>,
}

fn decode_membership(bytes: &[u8]) -> Result<Membership, CodecError> {
    let payload = frame::expect("membership", Kind::Membership, bytes)?;
    let OldMembership { log, configs, learners } = decode_exact("membership", payload)?;
    let log = log.map(|(term, leader, index)| LogPosition { term, leader, index });
    Ok(Membership { log, configs, learners, command: Bytes::new() })
}

/// The entry in format 2. Format 1 could not change members, so its only membership is the first entry. That one gets
/// the command that lists `members`, unless there are none.
pub(crate) fn convert_entry(entry: &EntryRef<'_>, members: &[Member]) -> Result<LogEntry, CodecError> {
    let payload = match entry.kind {
        PayloadKind::Blank => Payload::Blank,
        PayloadKind::Command => {
            Payload::Command(envelope::encode(&keep_numbering(decode_envelope(entry.payload)?)))
        }
        PayloadKind::Membership => {
            let mut first = decode_membership(entry.payload)?;
            if !members.is_empty() {
                let command = Command::Members(MemberChange::Bootstrap(members.to_vec()));
                let request_id = RequestId::default();
                first.command =
                    envelope::encode(&Envelope { request_id, caller: None, client: None, command });
            }
            Payload::Membership(membership::encode(&first))
        }
    };
    Ok(LogEntry { position: entry.position, payload })
}

/// Decodes the payload of an entry with a command.
pub(crate) fn decode_envelope(payload: &[u8]) -> Result<Envelope, CodecError> {
    // A published member is the end of its envelope. Format 2 added two numbers to it, which are 0 here.
    let added: &[u8] = if command_number(payload) == Some(PUBLISH) { &[0, 0] } else { &[] };
    envelope::decode(&[payload, added].concat().into())
}

/// The number of the command in an envelope without a caller.
fn command_number(payload: &[u8]) -> Option<u32> {
    /// Request id, client, and the command's number.
    type Head = ([u64; 3], Option<(u64, u64)>, u32);
    let body = payload.strip_prefix(&[1])?;
    let ((_, _, number), _) = decode_first::<Head>("command", body).ok()?;
    Some(number)
}

//! Requests and replies on the wire.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::blob::Blob;
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::mirror::{Mirror, convert, mirror};
use crate::store::codec::wire_types::PositionV1;
use crate::store::codec::{CodecError, decode_exact, encode_into};
use crate::types::{Digest, LogEntry, Payload, Vote};

use super::{Hello, Refusal, Reply, Request, Ticket};

convert!(() as (): |_value| (), |wire| wire);
convert!(Digest as Digest: |value| *value, |wire| wire);
convert!(Hello as Hello: |value| value.clone(), |wire| wire);
convert!(Refusal as Refusal: |value| *value, |wire| wire);
convert!(Ticket as Ticket: |value| *value, |wire| wire);

mirror! {
    struct VoteV1 for Vote {
        term: u64,
        voted_for: Option<u64>,
        committed: bool,
    }
}

mirror! {
    struct EntryV1<'a> for LogEntry {
        position: PositionV1,
        #[serde(borrow)]
        payload: PayloadV1<'a>,
    }
}

/// Every kind has bytes, which are empty for a blank entry.
#[derive(Serialize, Deserialize)]
enum PayloadV1<'a> {
    Blank(#[serde(borrow)] Blob<'a>),
    Command(Blob<'a>),
    Membership(Blob<'a>),
}

impl<'a> Mirror<'a, Payload> for PayloadV1<'a> {
    fn of(payload: &'a Payload) -> Self {
        match payload {
            Payload::Blank => PayloadV1::Blank(Blob(&[])),
            Payload::Command(bytes) => PayloadV1::Command(Blob(bytes)),
            Payload::Membership(bytes) => PayloadV1::Membership(Blob(bytes)),
        }
    }

    fn restore_with(self, input: Option<&Bytes>) -> Payload {
        match self {
            PayloadV1::Blank(_) => Payload::Blank,
            PayloadV1::Command(bytes) => Payload::Command(bytes.restore_with(input)),
            PayloadV1::Membership(bytes) => Payload::Membership(bytes.restore_with(input)),
        }
    }
}

mirror! {
    /// New variants are only added at the end.
    enum RequestV1<'a> for Request {
        Append {
            vote: VoteV1,
            previous: Option<PositionV1>,
            #[serde(borrow)] entries: Vec<EntryV1<'a>>,
            commit: Option<PositionV1>
        },
        Vote { vote: VoteV1, last: Option<PositionV1>, transfer: bool, pre: bool },
        TransferLeader { vote: VoteV1, to: u64, last: Option<PositionV1> },
        SnapshotBegin { vote: VoteV1, last: Option<PositionV1>, membership: Blob<'a> },
        SnapshotPiece(piece: Blob<'a>),
        SnapshotEnd,
        [Retired6]
        ReadIndex,
        Ping,
        LeaseKeepAlive(ids: Vec<i64>),
        [Retired10]
        [Retired11]
        Digest(index: u64),
        [Retired13]
        Forward(ticket: Ticket, envelopes: Vec<Blob<'a>>),
        ChangeMembers(ticket: Ticket, envelope: Blob<'a>),
        Void(ticket: Ticket),
        Probe,
        Callback(hello: Hello),
        Read(question: Blob<'a>),
        Confirm(vote: VoteV1),
    }
}

mirror! {
    /// New variants are only added at the end.
    enum ReplyV1<'a> for Reply {
        Appended,
        AppendedUpTo(last: Option<PositionV1>),
        Conflict,
        HigherVote(vote: VoteV1),
        Vote { vote: VoteV1, granted: bool, last: Option<PositionV1> },
        Transfer(result: Result<(), String>),
        PieceTaken,
        Installed(vote: VoteV1),
        Forwarded(results: Vec<Result<PositionV1, Refusal>>),
        ReadIndex(result: Result<Option<u64>, Refusal>),
        Failed(reason: String),
        Pong,
        LeaseKeepAlive(ttls: Result<Vec<i64>, Refusal>),
        [Retired13]
        MembersChanged(result: Result<Result<PositionV1, String>, Refusal>),
        Digest(digest: Option<Digest>),
        Read(#[serde(borrow)] answer: Blob<'a>),
    }
}

/// Encodes request `number` in its frame.
pub fn encode_request(number: u64, request: &Request) -> Vec<u8> {
    encode(Kind::PeerRequest, number, &RequestV1::of(request))
}

/// Decodes the payload of a request's frame: the number and the request, whose bytes are slices of `payload`.
pub fn decode_request(payload: &Bytes) -> Result<(u64, Request), CodecError> {
    let (number, body) = numbered("peer request", payload)?;
    Ok((number, decode_exact::<RequestV1<'_>>("peer request", body)?.restore_in(payload)))
}

/// Encodes the reply to request `number` in its frame.
pub fn encode_reply(number: u64, reply: &Reply) -> Vec<u8> {
    encode(Kind::PeerReply, number, &ReplyV1::of(reply))
}

/// Decodes the payload of a reply's frame: the number of the request and the reply.
pub fn decode_reply(payload: &[u8]) -> Result<(u64, Reply), CodecError> {
    let (number, body) = numbered("peer reply", payload)?;
    Ok((number, decode_exact::<ReplyV1<'_>>("peer reply", body)?.restore()))
}

fn encode(kind: Kind, number: u64, body: &impl Serialize) -> Vec<u8> {
    let mut buffer = frame::begin(kind);
    buffer.extend_from_slice(&number.to_le_bytes());
    encode_into(&mut buffer, body);
    frame::finish(buffer)
}

/// Splits a payload into the number of a request and its body.
fn numbered<'a>(subject: &'static str, payload: &'a [u8]) -> Result<(u64, &'a [u8]), CodecError> {
    match payload.split_first_chunk::<8>() {
        Some((number, body)) => Ok((u64::from_le_bytes(*number), body)),
        None => Err(CodecError::Short { subject, needed: 8, found: payload.len() }),
    }
}

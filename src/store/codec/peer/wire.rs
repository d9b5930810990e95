//! Requests and replies on the wire.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::blob::Blob;
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::mirror::Mirror;
use crate::store::codec::{CodecError, decode_exact, encode_into};
use crate::types::{Digest, LogEntry, LogPosition, Payload, Vote};

use super::{Hello, Refusal, Reply, Request, Ticket};

/// Wire form of [`LogPosition`]: term, leader and index.
type PositionV1 = (u64, u64, u64);
/// Wire form of [`Vote`]: term, candidate, and whether the candidate won.
type VoteV1 = (u64, Option<u64>, bool);

/// Wire form of [`LogEntry`]: position, payload kind and payload.
#[derive(Serialize, Deserialize)]
struct EntryV1<'a>(PositionV1, u8, #[serde(borrow)] Blob<'a>);

/// Wire form of [`Request`]. New variants are only added at the end, and retired ones keep their numbers.
#[derive(Serialize, Deserialize)]
enum RequestV1<'a> {
    Append(VoteV1, Option<PositionV1>, #[serde(borrow)] Vec<EntryV1<'a>>, Option<PositionV1>),
    Vote(VoteV1, Option<PositionV1>, bool, bool),
    TransferLeader(VoteV1, u64, Option<PositionV1>),
    SnapshotBegin(VoteV1, Option<PositionV1>, #[serde(borrow)] Blob<'a>),
    SnapshotPiece(#[serde(borrow)] Blob<'a>),
    SnapshotEnd,
    Retired6,
    ReadIndex,
    Ping,
    LeaseKeepAlive(Vec<i64>),
    Retired10,
    Retired11,
    Digest(u64),
    Retired13,
    Forward(Ticket, #[serde(borrow)] Vec<Blob<'a>>),
    ChangeMembers(Ticket, #[serde(borrow)] Blob<'a>),
    Void(Ticket),
    Probe,
    Callback(Hello),
    Read(#[serde(borrow)] Blob<'a>),
    Confirm(VoteV1),
}

/// Wire form of [`Reply`]. New variants are only added at the end.
#[derive(Serialize, Deserialize)]
enum ReplyV1<'a> {
    Appended,
    AppendedUpTo(Option<PositionV1>),
    Conflict,
    HigherVote(VoteV1),
    Vote(VoteV1, bool, Option<PositionV1>),
    Transfer(Result<(), String>),
    PieceTaken,
    Installed(VoteV1),
    Forwarded(Vec<Result<PositionV1, Refusal>>),
    ReadIndex(Result<Option<u64>, Refusal>),
    Failed(String),
    Pong,
    LeaseKeepAlive(Result<Vec<i64>, Refusal>),
    Retired13,
    MembersChanged(Result<Result<PositionV1, String>, Refusal>),
    Digest(Option<Digest>),
    Read(#[serde(borrow)] Blob<'a>),
}

fn position_v1(position: LogPosition) -> PositionV1 {
    (position.term, position.leader, position.index)
}

fn position((term, leader, index): PositionV1) -> LogPosition {
    LogPosition { term, leader, index }
}

fn vote_v1(vote: Vote) -> VoteV1 {
    (vote.term, vote.voted_for, vote.committed)
}

fn vote((term, voted_for, committed): VoteV1) -> Vote {
    Vote { term, voted_for, committed }
}

/// Encodes request `number` in its frame.
pub fn encode_request(number: u64, request: &Request) -> Vec<u8> {
    let mut buffer = frame::begin(Kind::PeerRequest);
    buffer.extend_from_slice(&number.to_le_bytes());
    encode_into(&mut buffer, &request_v1(request));
    frame::finish(buffer)
}

fn request_v1(request: &Request) -> RequestV1<'_> {
    match request {
        Request::Append { vote, previous, entries, commit } => {
            let entries = entries.iter().map(entry_v1).collect();
            RequestV1::Append(vote_v1(*vote), previous.map(position_v1), entries, commit.map(position_v1))
        }
        Request::Vote { vote, last, transfer, pre } => {
            RequestV1::Vote(vote_v1(*vote), last.map(position_v1), *transfer, *pre)
        }
        Request::TransferLeader { vote, to, last } => {
            RequestV1::TransferLeader(vote_v1(*vote), *to, last.map(position_v1))
        }
        Request::SnapshotBegin { vote, last, membership } => {
            RequestV1::SnapshotBegin(vote_v1(*vote), last.map(position_v1), Blob(membership))
        }
        Request::SnapshotPiece(piece) => RequestV1::SnapshotPiece(Blob(piece)),
        Request::SnapshotEnd => RequestV1::SnapshotEnd,
        Request::ReadIndex => RequestV1::ReadIndex,
        Request::Ping => RequestV1::Ping,
        Request::LeaseKeepAlive(ids) => RequestV1::LeaseKeepAlive(ids.clone()),
        Request::Digest(index) => RequestV1::Digest(*index),
        Request::Forward(ticket, envelopes) => {
            RequestV1::Forward(*ticket, envelopes.iter().map(|e| Blob(e)).collect())
        }
        Request::ChangeMembers(ticket, envelope) => RequestV1::ChangeMembers(*ticket, Blob(envelope)),
        Request::Void(ticket) => RequestV1::Void(*ticket),
        Request::Probe => RequestV1::Probe,
        Request::Callback(hello) => RequestV1::Callback(hello.clone()),
        Request::Read(read) => RequestV1::Read(Blob(read)),
        Request::Confirm(vote) => RequestV1::Confirm(vote_v1(*vote)),
    }
}

/// Decodes the payload of a request's frame: the number and the request, whose bytes are slices of `payload`.
pub fn decode_request(payload: &Bytes) -> Result<(u64, Request), CodecError> {
    let (number, body) = numbered("peer request", payload)?;
    let request = match decode_exact("peer request", body)? {
        RequestV1::Append(v, previous, entries, commit) => {
            let entries = entries.into_iter().map(|e| entry(e, payload)).collect::<Result<_, _>>()?;
            let (previous, commit) = (previous.map(position), commit.map(position));
            Request::Append { vote: vote(v), previous, entries, commit }
        }
        RequestV1::Vote(v, last, transfer, pre) => {
            Request::Vote { vote: vote(v), last: last.map(position), transfer, pre }
        }
        RequestV1::TransferLeader(v, to, last) => {
            Request::TransferLeader { vote: vote(v), to, last: last.map(position) }
        }
        RequestV1::SnapshotBegin(v, last, membership) => {
            let membership = membership.restore_in(payload);
            Request::SnapshotBegin { vote: vote(v), last: last.map(position), membership }
        }
        RequestV1::SnapshotPiece(piece) => Request::SnapshotPiece(piece.restore_in(payload)),
        RequestV1::SnapshotEnd => Request::SnapshotEnd,
        RequestV1::ReadIndex => Request::ReadIndex,
        RequestV1::Ping => Request::Ping,
        RequestV1::LeaseKeepAlive(ids) => Request::LeaseKeepAlive(ids),
        RequestV1::Digest(index) => Request::Digest(index),
        RequestV1::Retired6 | RequestV1::Retired10 | RequestV1::Retired11 | RequestV1::Retired13 => {
            return Err(retired("peer request"));
        }
        RequestV1::Forward(ticket, envelopes) => Request::Forward(ticket, envelopes.restore_in(payload)),
        RequestV1::ChangeMembers(ticket, envelope) => {
            Request::ChangeMembers(ticket, envelope.restore_in(payload))
        }
        RequestV1::Void(ticket) => Request::Void(ticket),
        RequestV1::Probe => Request::Probe,
        RequestV1::Callback(hello) => Request::Callback(hello),
        RequestV1::Read(read) => Request::Read(read.restore_in(payload)),
        RequestV1::Confirm(v) => Request::Confirm(vote(v)),
    };
    Ok((number, request))
}

/// Encodes the reply to request `number` in its frame.
pub fn encode_reply(number: u64, reply: &Reply) -> Vec<u8> {
    let mut buffer = frame::begin(Kind::PeerReply);
    buffer.extend_from_slice(&number.to_le_bytes());
    encode_into(&mut buffer, &reply_v1(reply));
    frame::finish(buffer)
}

fn reply_v1(reply: &Reply) -> ReplyV1<'_> {
    match reply {
        Reply::Appended => ReplyV1::Appended,
        Reply::AppendedUpTo(last) => ReplyV1::AppendedUpTo(last.map(position_v1)),
        Reply::Conflict => ReplyV1::Conflict,
        Reply::HigherVote(v) => ReplyV1::HigherVote(vote_v1(*v)),
        Reply::Vote { vote, granted, last } => ReplyV1::Vote(vote_v1(*vote), *granted, last.map(position_v1)),
        Reply::Transfer(result) => ReplyV1::Transfer(result.clone()),
        Reply::PieceTaken => ReplyV1::PieceTaken,
        Reply::Installed(v) => ReplyV1::Installed(vote_v1(*v)),
        Reply::Forwarded(all) => ReplyV1::Forwarded(all.iter().map(|one| one.map(position_v1)).collect()),
        Reply::ReadIndex(result) => ReplyV1::ReadIndex(*result),
        Reply::Failed(reason) => ReplyV1::Failed(reason.clone()),
        Reply::Pong => ReplyV1::Pong,
        Reply::LeaseKeepAlive(ttls) => ReplyV1::LeaseKeepAlive(ttls.clone()),
        Reply::MembersChanged(result) => {
            ReplyV1::MembersChanged(result.clone().map(|one| one.map(position_v1)))
        }
        Reply::Digest(digest) => ReplyV1::Digest(*digest),
        Reply::Read(result) => ReplyV1::Read(Blob(result)),
    }
}

/// Decodes the payload of a reply's frame: the number of the request and the reply.
pub fn decode_reply(payload: &[u8]) -> Result<(u64, Reply), CodecError> {
    let (number, body) = numbered("peer reply", payload)?;
    let reply = match decode_exact("peer reply", body)? {
        ReplyV1::Appended => Reply::Appended,
        ReplyV1::AppendedUpTo(last) => Reply::AppendedUpTo(last.map(position)),
        ReplyV1::Conflict => Reply::Conflict,
        ReplyV1::HigherVote(v) => Reply::HigherVote(vote(v)),
        ReplyV1::Vote(v, granted, last) => Reply::Vote { vote: vote(v), granted, last: last.map(position) },
        ReplyV1::Transfer(result) => Reply::Transfer(result),
        ReplyV1::PieceTaken => Reply::PieceTaken,
        ReplyV1::Installed(v) => Reply::Installed(vote(v)),
        ReplyV1::Forwarded(all) => Reply::Forwarded(all.into_iter().map(|one| one.map(position)).collect()),
        ReplyV1::ReadIndex(result) => Reply::ReadIndex(result),
        ReplyV1::Failed(reason) => Reply::Failed(reason),
        ReplyV1::Pong => Reply::Pong,
        ReplyV1::LeaseKeepAlive(ttls) => Reply::LeaseKeepAlive(ttls),
        ReplyV1::Retired13 => return Err(retired("peer reply")),
        ReplyV1::MembersChanged(result) => Reply::MembersChanged(result.map(|one| one.map(position))),
        ReplyV1::Digest(digest) => Reply::Digest(digest),
        ReplyV1::Read(result) => Reply::Read(Bytes::copy_from_slice(result.0)),
    };
    Ok((number, reply))
}

fn retired(subject: &'static str) -> CodecError {
    CodecError::Malformed { subject, reason: "it belongs to an earlier protocol".to_owned() }
}

/// Splits a payload into the number of a request and its body.
fn numbered<'a>(subject: &'static str, payload: &'a [u8]) -> Result<(u64, &'a [u8]), CodecError> {
    match payload.split_first_chunk::<8>() {
        Some((number, body)) => Ok((u64::from_le_bytes(*number), body)),
        None => Err(CodecError::Short { subject, needed: 8, found: payload.len() }),
    }
}

fn entry_v1(entry: &LogEntry) -> EntryV1<'_> {
    let (kind, payload): (u8, &[u8]) = match &entry.payload {
        Payload::Blank => (0, &[]),
        Payload::Command(bytes) => (1, bytes),
        Payload::Membership(bytes) => (2, bytes),
    };
    EntryV1(position_v1(entry.position), kind, Blob(payload))
}

fn entry(EntryV1(at, kind, bytes): EntryV1<'_>, input: &Bytes) -> Result<LogEntry, CodecError> {
    let payload = match kind {
        0 => Payload::Blank,
        1 => Payload::Command(bytes.restore_in(input)),
        2 => Payload::Membership(bytes.restore_in(input)),
        found => {
            return Err(CodecError::Kind { subject: "log entry", found: u16::from(found), version: 1 });
        }
    };
    Ok(LogEntry { position: position(at), payload })
}

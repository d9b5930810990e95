//! Messages between members.
//!
//! A connection begins with a hello and a welcome. Numbered requests follow; a reply has the number of its
//! request.

mod wire;

pub use wire::{decode_reply, decode_request, encode_reply, encode_request};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::frame::{self, Kind};
use super::{CodecError, decode_exact, format_1};
use crate::types::{Digest, LeaseId, LogEntry, LogPosition, Vote};

/// Oldest and newest peer protocol version that this build supports.
pub const PROTOCOL: (u32, u32) = (5, 5);
/// The receiver in the hello of a member that has lost its member list, and knows only addresses.
pub(crate) const ANY_MEMBER: u64 = 0;
/// The number of a receipt: a reply without a request, which reports that a long request is still arriving.
pub(crate) const RECEIPT_NUMBER: u64 = u64::MAX;

/// Purpose of a connection. Each purpose has its own connection, so that large messages do not delay votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Purpose {
    /// Votes, heartbeats and leadership transfers.
    Control,
    /// Log entries, pipelined.
    Appends,
    /// Snapshots.
    Snapshot,
    /// Requests of clients, forwarded to the leader.
    Forward,
}

/// The first message on a connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Oldest and newest protocol version that the sender supports.
    pub protocol: (u32, u32),
    /// The sender's cluster.
    pub cluster_id: u64,
    /// Member id of the sender.
    pub from: u64,
    /// Member id that the sender expects at the other end.
    pub to: u64,
    /// Number of starts of the sender.
    pub incarnation: u64,
    /// Oldest and newest level of the state machine that the sender supports.
    pub level: (u32, u32),
    /// Purpose of the connection.
    pub purpose: Purpose,
    /// The sender's data directory.
    pub directory: DataDirectory,
    /// Id of the receiver's data directory as the sender knows it; 0 if it does not.
    pub to_directory: u64,
}

/// What a member says of its data directory when it connects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataDirectory {
    /// Its random id.
    pub id: u64,
    /// It held all log entries below this index when the member started.
    pub held: u64,
}

/// The response to a [`Hello`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Welcome {
    /// The connection is open for requests.
    Accepted {
        /// Number of starts of the responding member.
        incarnation: u64,
        /// Oldest and newest level of the state machine that it supports.
        level: (u32, u32),
        /// Its data directory.
        directory: DataDirectory,
    },
    /// The connection is refused.
    Refused {
        /// Whether the connecting member must end.
        end: Option<EndReason>,
        /// The reason in words.
        reason: String,
    },
}

/// Reason why a member can never take part in its cluster again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndReason {
    /// It was removed from the cluster.
    Removed,
    /// Its data directory is empty or an old copy, so it has forgotten what it acknowledged.
    LostData,
}

/// The condition under which a leader appends a forwarded proposal: it leads in `term`, and the ticket is not void.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The term for which the proposal is sent.
    pub(crate) term: u64,
    /// Random id of the sending process.
    pub(crate) sender: u64,
    /// Grows whenever the sender voids a ticket.
    pub(crate) epoch: u64,
}

/// A request to another member. Each gets one reply, except [`Request::Callback`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Raft's AppendEntries.
    Append {
        /// The leader's vote.
        vote: Vote,
        /// Position before the entries.
        previous: Option<LogPosition>,
        /// The entries.
        entries: Vec<LogEntry>,
        /// The leader's commit position.
        commit: Option<LogPosition>,
    },
    /// Raft's RequestVote.
    Vote {
        /// The candidate's vote.
        vote: Vote,
        /// Its last position.
        last: Option<LogPosition>,
        /// The leader asked for this election to transfer its leadership.
        transfer: bool,
        /// A pre-vote, which changes no state.
        pre: bool,
    },
    /// The leader transfers its leadership: `to` starts an election at once.
    TransferLeader {
        /// The leader's vote.
        vote: Vote,
        /// Member id of the next leader.
        to: u64,
        /// The leader's last position.
        last: Option<LogPosition>,
    },
    /// Start of a snapshot. Its pieces follow.
    SnapshotBegin {
        /// The leader's vote.
        vote: Vote,
        /// Position of the last entry in the snapshot.
        last: Option<LogPosition>,
        /// Its membership, as [`super::membership`] encodes it.
        membership: Bytes,
    },
    /// A piece of a snapshot.
    SnapshotPiece(Bytes),
    /// End of a snapshot. The receiver verifies and installs it.
    SnapshotEnd,
    /// Request for a read index.
    ReadIndex,
    /// Liveness check. The reply is sent at once, ahead of replies to earlier requests.
    Ping,
    /// Keep-alives of clients.
    LeaseKeepAlive(Vec<LeaseId>),
    /// Request for the digest of the state after this log index.
    Digest(u64),
    /// Proposals of clients, as encoded envelopes.
    Forward(Ticket, Vec<Bytes>),
    /// A change of the member list, as an encoded envelope.
    ChangeMembers(Ticket, Bytes),
    /// Voids this ticket and the sender's earlier ones. The reply is a read index that covers all their proposals.
    Void(Ticket),
    /// [`Request::Ping`], but the reply is a failure if the receiver cannot dial the sender and needs callbacks.
    Probe,
    /// In place of a hello: the sender has dialled for the receiver, which continues as if it had dialled itself.
    Callback(Hello),
    /// A linearizable read of a member whose disk is full, as `codec/command/read` encodes it.
    Read(Bytes),
    /// Asks whether the receiver has voted in a later term than this leader's. The reply is that to an empty append.
    Confirm(Vote),
}

impl Request {
    /// Whether it only checks that the receiver is alive.
    pub(crate) fn is_ping(&self) -> bool {
        matches!(self, Request::Probe | Request::Ping)
    }
}

/// Reason why a proposal or a read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The member is not the leader, or not ready to lead. The request had no effect and can be retried.
    NotLeader,
    /// The outcome is unknown: the request may still take effect.
    Unknown,
    /// The member is stopping. The request had no effect.
    Stopped,
}

/// A reply to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// All entries of the append are durable.
    Appended,
    /// Entries up to this position are durable.
    AppendedUpTo(Option<LogPosition>),
    /// The log has no entry at the position before the appended entries.
    Conflict,
    /// The member has seen a higher vote than the request's.
    HigherVote(Vote),
    /// Reply to a vote or pre-vote request.
    Vote {
        /// The vote of the replying member.
        vote: Vote,
        /// Whether the vote is granted.
        granted: bool,
        /// Its last position.
        last: Option<LogPosition>,
    },
    /// Reply to a leadership transfer, with the reason of a refusal.
    Transfer(Result<(), String>),
    /// A piece of a snapshot was received. Also serves as a receipt.
    PieceTaken,
    /// The snapshot is installed. Holds the member's vote.
    Installed(Vote),
    /// The log position of each forwarded proposal.
    Forwarded(Vec<Result<LogPosition, Refusal>>),
    /// The read index; `None` for an empty log.
    ReadIndex(Result<Option<u64>, Refusal>),
    /// The request failed for this reason.
    Failed(String),
    /// Reply to a ping.
    Pong,
    /// The granted TTL in seconds for each keep-alive, 0 for an unknown lease.
    LeaseKeepAlive(Result<Vec<i64>, Refusal>),
    /// The log position of a change of the member list, or the text of the error for the client.
    MembersChanged(Result<Result<LogPosition, String>, Refusal>),
    /// The digest. `None` if the member does not remember it.
    Digest(Option<Digest>),
    /// The encoded result of [`Request::Read`].
    Read(Bytes),
}

/// Encodes a hello in its frame.
pub fn encode_hello(hello: &Hello) -> Vec<u8> {
    frame::of(Kind::PeerHello, hello)
}

/// Decodes the payload of a hello's frame.
pub fn decode_hello(payload: &[u8]) -> Result<Hello, CodecError> {
    if format_1::is_hello(payload) {
        let reason = format!("the sender runs a build of format 1; {}", format_1::UPGRADE_TOGETHER);
        return Err(CodecError::Malformed { subject: "peer hello", reason });
    }
    decode_exact("peer hello", payload)
}

/// Encodes a welcome in its frame, followed by the protocol of the connection.
pub fn encode_welcome(welcome: &Welcome) -> Vec<u8> {
    frame::of(Kind::PeerWelcome, &(welcome, PROTOCOL.1))
}

/// Decodes the payload of a welcome's frame.
pub fn decode_welcome(payload: &[u8]) -> Result<Welcome, CodecError> {
    decode_exact("peer welcome", payload).map(|(welcome, _protocol): (Welcome, u32)| welcome)
}

#[cfg(test)]
mod tests;

//! Messages between members in words.

use bytes::Bytes;
use etched::store::codec::frame::{self, HEAD_BYTES, Kind};
use etched::store::codec::peer::{Reply, Request, decode_reply, decode_request};
use etched::types::LogPosition;

/// Whether a message matters to a reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// Heartbeats, pings and their replies.
    Routine = 0,
    Normal = 1,
    /// Elections, snapshots, refusals.
    Notable = 2,
}

/// A frame in words.
pub struct Described {
    pub text: String,
    pub weight: Weight,
    /// The number of the request, and whether this is its reply.
    pub number: Option<(u64, bool)>,
}

fn index(position: &Option<LogPosition>) -> u64 {
    position.map_or(0, |position| position.index)
}

/// Describes the first frame in `bytes`. Returns it with the length of the frame.
pub fn describe(bytes: &[u8]) -> Option<(Described, usize)> {
    let head = frame::head(bytes).ok()?;
    let length = HEAD_BYTES + head.length;
    let payload = Bytes::copy_from_slice(bytes.get(HEAD_BYTES..length).unwrap_or_default());
    let plain = |text: &str| Described { text: text.to_string(), weight: Weight::Normal, number: None };
    let described = match head.kind {
        Kind::PeerHello => plain("connects"),
        Kind::PeerWelcome => plain("accepts the connection"),
        Kind::PeerRequest => match decode_request(&payload) {
            Ok((number, message)) => {
                let (weight, text) = request(&message);
                Described { text, weight, number: Some((number, false)) }
            }
            Err(_) => plain("a long request"),
        },
        Kind::PeerReply => match decode_reply(&payload) {
            Ok((number, message)) => {
                let (weight, text) = reply(&message);
                Described { text, weight, number: Some((number, true)) }
            }
            Err(_) => plain("a long reply"),
        },
        kind => plain(&format!("{kind:?}")),
    };
    Some((described, length))
}

fn request(request: &Request) -> (Weight, String) {
    use Weight::{Normal, Notable, Routine};
    match request {
        Request::Append { entries, commit, vote, .. } => match (entries.first(), entries.last()) {
            (Some(first), Some(last)) => {
                let (first, last) = (first.position.index, last.position.index);
                let range = if first == last {
                    format!("entry {first}")
                } else {
                    format!("entries {first} to {last}")
                };
                (Normal, format!("append {range} of term {}, commit index {}", vote.term, index(commit)))
            }
            _ => (Routine, format!("heartbeat of term {}, commit index {}", vote.term, index(commit))),
        },
        Request::Vote { vote, last, transfer, pre } => {
            let kind = if *pre { "pre-vote" } else { "vote" };
            let why = if *transfer { ", in spite of the old leader" } else { "" };
            (Notable, format!("asks for a {kind} in term {}, log ends at {}{why}", vote.term, index(last)))
        }
        Request::TransferLeader { .. } => (Notable, "hands the leadership over".to_string()),
        Request::SnapshotBegin { last, .. } => {
            (Notable, format!("begins a snapshot up to index {}", index(last)))
        }
        Request::SnapshotPiece(bytes) => (Normal, format!("piece of a snapshot, {} bytes", bytes.len())),
        Request::SnapshotEnd => (Notable, "ends the snapshot".to_string()),
        Request::ReadIndex => (Normal, "asks for a read index".to_string()),
        Request::Ping | Request::Probe | Request::Read(_) | Request::Confirm(_) => {
            (Routine, "ping".to_string())
        }
        Request::LeaseKeepAlive(leases) => (Normal, format!("keeps the leases {leases:?} alive")),
        Request::Digest(at) => (Routine, format!("asks for the digest at index {at}")),
        Request::Forward(_, proposals) => {
            (Normal, format!("forwards {} proposals of clients", proposals.len()))
        }
        Request::ChangeMembers(..) => (Notable, "asks for a change of the members".to_string()),
        Request::Void(_) => (Notable, "asks where the log ends, and voids its earlier proposals".to_string()),
        Request::Callback(_) => (Notable, "calls back".to_string()),
    }
}

fn reply(reply: &Reply) -> (Weight, String) {
    use Weight::{Normal, Notable, Routine};
    match reply {
        Reply::Appended => (Normal, "has all entries on disk".to_string()),
        Reply::AppendedUpTo(last) => (Normal, format!("has the entries up to {} on disk", index(last))),
        Reply::Conflict => (Notable, "refuses the entries: its log differs before them".to_string()),
        Reply::HigherVote(vote) => (Notable, format!("refuses: it knows the newer term {}", vote.term)),
        Reply::Vote { vote, granted: true, .. } => (Notable, format!("grants the vote, term {}", vote.term)),
        Reply::Vote { vote, .. } => (Notable, format!("refuses the vote, term {}", vote.term)),
        Reply::Transfer(result) => (Notable, format!("leadership transfer: {result:?}")),
        Reply::PieceTaken => (Routine, "has the piece".to_string()),
        Reply::Installed(_) => (Notable, "has installed the snapshot".to_string()),
        Reply::Forwarded(results) => {
            let found = results.iter().map(|result| match result {
                Ok(position) => format!("index {}", position.index),
                Err(refusal) => format!("refused ({refusal:?})"),
            });
            (Normal, format!("proposals are in the log: {}", found.collect::<Vec<_>>().join(", ")))
        }
        Reply::ReadIndex(Ok(index)) => (Normal, format!("read index {}", index.unwrap_or(0))),
        Reply::ReadIndex(Err(refusal)) => (Notable, format!("no read index ({refusal:?})")),
        Reply::Failed(reason) => (Notable, format!("fails: {reason}")),
        Reply::Pong => (Routine, "reply to the ping".to_string()),
        Reply::LeaseKeepAlive(result) => (Normal, format!("remaining seconds of the leases: {result:?}")),
        Reply::MembersChanged(_) => (Notable, "reply to the change of the members".to_string()),
        Reply::Digest(_) => (Routine, "digest".to_string()),
        Reply::Read(_) => (Routine, "reply to the read".to_string()),
    }
}

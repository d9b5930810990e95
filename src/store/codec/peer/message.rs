//! What a link carries: messages, and the answers to them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Hello, Reply, Request};
use crate::types::Vote;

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

/// A message to another member. Each gets one reply, except [`Message::Callback`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A request that needs no ticket.
    Request(Request),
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

/// What a [`Message`] gets back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Reply(Reply),
    /// The encoded result of [`Message::Read`].
    Read(Bytes),
}

impl Message {
    /// Whether it only checks that the receiver is alive.
    pub(crate) fn is_ping(&self) -> bool {
        matches!(self, Message::Probe | Message::Request(Request::Ping))
    }
}

impl From<Request> for Message {
    fn from(request: Request) -> Self {
        Message::Request(request)
    }
}

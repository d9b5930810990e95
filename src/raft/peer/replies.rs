//! Replies on a link: they are matched to their requests by number.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::ReadHalf;

use super::frames::FrameReader;
use super::traffic::Traffic;
use crate::runtime::channel::oneshot;
use crate::runtime::{Instant, Runtime, lock, timeout};
use crate::store::codec::frame::{HEAD_BYTES, Kind};
use crate::store::codec::peer::{self, Reply};
use crate::transport::tls::SecureStream;

/// The reason why a request has no reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::raft) enum LinkError {
    /// The request was never sent.
    Unreachable(String),
    /// The connection broke or the timeout passed after the request may have been sent.
    Broken(String),
}

/// Takes the reply to one request.
pub(super) struct ReplySender {
    pub sender: oneshot::Sender<Result<Reply, LinkError>>,
    /// Counts the requests without a reply.
    pub _open: Arc<()>,
}

impl ReplySender {
    /// Sending has no effect if the caller has given up.
    pub fn send(self, reply: Result<Reply, LinkError>) {
        let _ = self.sender.send(reply);
    }
}

/// The sender of a request that needs no reply.
pub(super) fn nobody() -> ReplySender {
    ReplySender { sender: oneshot::channel().0, _open: Arc::new(()) }
}

/// Waits for the reply to a submitted request, at most `limit`.
pub(in crate::raft) async fn reply_within<R: Runtime>(
    receiver: oneshot::Receiver<Result<Reply, LinkError>>,
    limit: Duration,
) -> Result<Reply, LinkError> {
    let late = || Err(LinkError::Broken(format!("no reply within {} ms", limit.as_millis())));
    timeout::<R, _>(limit, reply_of(receiver)).await.unwrap_or_else(late)
}

/// Waits for the reply to a submitted request for as long as the peer replies to pings.
pub(in crate::raft) async fn reply_of(
    receiver: impl Future<Output = Result<Result<Reply, LinkError>, oneshot::error::RecvError>>,
) -> Result<Reply, LinkError> {
    match receiver.await {
        Ok(Ok(Reply::Read(_))) => Err(LinkError::Broken("the reply is that of a read".to_owned())),
        Ok(result) => result,
        Err(_) => Err(LinkError::Broken("the link was closed".to_string())),
    }
}

/// Requests that were written and have no reply yet.
#[derive(Default)]
pub(super) struct Unanswered {
    pub next_number: u64,
    /// By number, with the time at which each was written.
    pub replies: BTreeMap<u64, (Instant, ReplySender)>,
    /// Time of the last reply, or of the last check without unanswered requests.
    pub last_reply: Instant,
    /// Number and time of the oldest ping without a reply.
    pub ping: Option<(u64, Instant)>,
    /// The reason why the connection is unusable.
    pub broken: Option<String>,
}

pub(super) type SharedUnanswered = Arc<Mutex<Unanswered>>;

impl Unanswered {
    /// Adds a request. Returns its number.
    pub fn add(&mut self, now: Instant, reply: ReplySender) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.replies.insert(number, (now, reply));
        number
    }

    /// Whether the connection works, and no request has waited as long as `limit`.
    pub fn is_responsive(&self, now: Instant, limit: Duration) -> bool {
        self.broken.is_none() && self.replies.values().next().is_none_or(|(sent, _)| now - *sent < limit)
    }

    pub fn fail(&mut self, reason: &str) {
        self.broken.get_or_insert_with(|| reason.to_string());
        for (_, (_, reply)) in std::mem::take(&mut self.replies) {
            reply.send(Err(LinkError::Broken(reason.to_string())));
        }
    }
}

/// Hands replies to their requests until the connection breaks.
pub(super) async fn read_replies<R: Runtime>(
    mut reader: FrameReader<ReadHalf<SecureStream<R>>>,
    unanswered: SharedUnanswered,
    traffic: Arc<Traffic>,
) {
    let error = loop {
        let (kind, payload) = match reader.next().await {
            Ok(frame) => frame,
            Err(error) => break error.to_string(),
        };
        traffic.received_bytes.add_size(HEAD_BYTES + payload.len());
        let decoded = match kind {
            Kind::PeerReply => peer::decode_reply(&payload).map_err(|error| error.to_string()),
            other => Err(format!("expected a reply, received a {other:?} frame")),
        };
        let (number, reply) = match decoded {
            Ok(reply) => reply,
            Err(error) => break error,
        };
        let mut unanswered = lock(&unanswered);
        unanswered.last_reply = R::now();
        if let Some((_, sent)) = unanswered.ping.take_if(|(ping, _)| *ping == number) {
            traffic.note_round_trip(unanswered.last_reply - sent);
        }
        match unanswered.replies.remove(&number) {
            Some((_, sender)) => sender.send(Ok(reply)),
            None if number == peer::RECEIPT_NUMBER && matches!(reply, Reply::PieceTaken) => {}
            None => {
                drop(unanswered);
                break format!("a reply to request {number}, which has none pending");
            }
        }
    };
    lock(&unanswered).fail(&error);
}

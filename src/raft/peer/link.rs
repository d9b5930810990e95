//! The dialing side of a link. One task owns the connection and dials again after it broke.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncWriteExt, WriteHalf};

use super::frames::FrameReader;
use super::pace::{Pace, write_slowly};
use super::replies::{LinkError, ReplySender, SharedUnanswered, nobody, read_replies, reply_within};
use super::roster::Roster;
use super::traffic::Traffic;
use super::{HANDSHAKE_TIMEOUT, LocalMember};
use crate::codec::frame::Kind;
use crate::codec::peer::{self, EndReason, Purpose, Reply, Request, Welcome};
use crate::runtime::channel::{mpsc, oneshot};
use crate::runtime::{Either, Instant, Runtime, Task, lock, select, timeout};
use crate::tls::{SecureNet, SecureStream};

/// Maximum requests that wait to be written.
const QUEUE: usize = 4096;
/// Size of a write after which no more requests are added to it.
const WRITE_BYTES: usize = 1024 * 1024;
/// Requests within this time after a failed dial fail at once.
const BACKOFF: Duration = Duration::from_millis(50);
/// A connection with unanswered requests is given up after this time without a reply. The link sends pings
/// meanwhile, so a request may take longer than this. A peer that rebooted resets the connection when it
/// receives a ping.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// A request that waits to be written.
struct QueuedRequest {
    request: Request,
    reply: ReplySender,
}

/// The open connection of a link, with its unanswered requests.
type SharedConnection = Arc<Mutex<Option<(Connected, SharedUnanswered)>>>;

/// A link to one member for one purpose. Dropping the link closes its connection.
pub(in crate::raft) struct Link {
    requests: mpsc::Sender<QueuedRequest>,
    /// Each request without a reply holds a clone.
    open_requests: Arc<()>,
    /// See [`Link::connected`].
    connected: SharedConnection,
    _task: Task<()>,
}

/// An open connection to another member.
#[derive(Clone, Copy, Debug)]
pub(in crate::raft) struct Connected {
    /// Time of the handshake.
    pub since: Instant,
    /// Newest level of the state machine that the other member supports.
    pub newest_level: u32,
}

impl Link {
    /// Opens a link from the member `local` to the member `to`.
    pub fn open<R: Runtime>(
        net: SecureNet<R>,
        address: String,
        local: LocalMember,
        to: u64,
        purpose: Purpose,
        roster: Arc<Roster<R>>,
    ) -> Self {
        let (requests, queue) = mpsc::channel(QUEUE);
        let connected = Arc::new(Mutex::new(None));
        let traffic = roster.traffic.of(to);
        let dialer = Dialer::<R> {
            net,
            address,
            local,
            to,
            purpose,
            roster,
            traffic,
            connected: connected.clone(),
            retry_at: Instant(0),
            is_logged: false,
        };
        let task = R::spawn("peer link", dialer.run(queue));
        Link { requests, open_requests: Arc::new(()), connected, _task: task }
    }

    /// The open connection. `None` without one. A break is noticed with the next request.
    pub fn connected(&self) -> Option<Connected> {
        lock(&self.connected).as_ref().map(|(connected, _)| *connected)
    }

    /// Whether the link is connected, and no request has waited for its reply as long as `limit`.
    pub fn is_responsive(&self, now: Instant, limit: Duration) -> bool {
        lock(&self.connected)
            .as_ref()
            .is_some_and(|(_, unanswered)| lock(unanswered).is_responsive(now, limit))
    }

    /// The number of requests without a reply.
    pub fn open_requests(&self) -> usize {
        Arc::strong_count(&self.open_requests) - 1
    }

    /// Queues a request. Requests are sent in order of these calls. The receiver gets the reply.
    pub fn submit(&self, request: Request) -> oneshot::Receiver<Result<Reply, LinkError>> {
        let (sender, receiver) = oneshot::channel();
        let reply = ReplySender { sender, _open: self.open_requests.clone() };
        if let Err(error) = self.requests.try_send(QueuedRequest { request, reply }) {
            sometimes!("the queue of a link is full");
            let reason = LinkError::Unreachable("too many requests wait for the link".to_string());
            let (mpsc::error::TrySendError::Full(queued) | mpsc::error::TrySendError::Closed(queued)) = error;
            queued.reply.send(Err(reason));
        }
        receiver
    }

    /// Sends a request and waits for its reply, at most `limit`.
    pub async fn call<R: Runtime>(&self, request: Request, limit: Duration) -> Result<Reply, LinkError> {
        reply_within::<R>(self.submit(request), limit).await
    }
}

/// The task of a link.
struct Dialer<R: Runtime> {
    net: SecureNet<R>,
    address: String,
    local: LocalMember,
    to: u64,
    purpose: Purpose,
    roster: Arc<Roster<R>>,
    traffic: Arc<Traffic>,
    connected: SharedConnection,
    /// Requests before this time fail at once.
    retry_at: Instant,
    /// Whether the current outage was logged.
    is_logged: bool,
}

/// An open connection. A task reads its replies.
struct Connection<R: Runtime> {
    writer: WriteHalf<SecureStream<R>>,
    unanswered: SharedUnanswered,
    traffic: Arc<Traffic>,
    pace: Pace,
    /// Newest level of the state machine that the other member supports.
    newest_level: u32,
    _reader: Task<()>,
}

impl<R: Runtime> Dialer<R> {
    /// Sends queued requests until the link is dropped.
    async fn run(mut self, mut queue: mpsc::Receiver<QueuedRequest>) {
        let mut connection: Option<Connection<R>> = None;
        loop {
            let first = match &connection {
                Some(open) if open.has_unanswered() => self.next_or_ping(&mut queue).await,
                _ => queue.recv().await,
            };
            let Some(first) = first else { return };
            if connection.as_ref().is_some_and(Connection::is_dead) {
                connection = None;
            }
            if connection.is_none() {
                self.note_disconnected();
                connection = self.connect().await;
            }
            let Some(open) = &mut connection else {
                self.fail_queued(first, &mut queue);
                continue;
            };
            if let Err(error) = open.write(first, &mut queue).await {
                open.fail(&error.to_string());
                self.traffic.failed_sends.increment();
                self.note_disconnected();
                connection = None;
            }
        }
    }

    fn note_disconnected(&self) {
        if lock(&self.connected).take().is_some() && self.purpose == Purpose::Control {
            self.traffic.disconnects.increment();
        }
    }

    /// The next request, or a ping if there is none for a while.
    async fn next_or_ping(&self, queue: &mut mpsc::Receiver<QueuedRequest>) -> Option<QueuedRequest> {
        mutant!(HalfOpenLink => return queue.recv().await);
        match select(queue.recv(), R::sleep(self.local.connect_timeout)).await {
            Either::First(request) => request,
            Either::Second(()) => Some(QueuedRequest { request: Request::Ping, reply: nobody() }),
        }
    }

    /// Dials, unless a dial failed a moment ago. Logs the first failure of an outage.
    async fn connect(&mut self) -> Option<Connection<R>> {
        if R::now() < self.retry_at {
            return None;
        }
        let dialed = timeout::<R, _>(HANDSHAKE_TIMEOUT, self.dial()).await;
        let error = match dialed {
            Some(Ok(connection)) => {
                if std::mem::take(&mut self.is_logged) {
                    tracing::info!(
                        to = format!("{:x}", self.to),
                        address = self.address,
                        "peer is reachable again"
                    );
                }
                let connected = Connected { since: R::now(), newest_level: connection.newest_level };
                *lock(&self.connected) = Some((connected, connection.unanswered.clone()));
                return Some(connection);
            }
            Some(Err(error)) => error,
            None => io::Error::new(io::ErrorKind::TimedOut, "the handshake timed out"),
        };
        if !std::mem::replace(&mut self.is_logged, true) {
            let (to, address) = (format!("{:x}", self.to), &self.address);
            tracing::warn!(to, address, error = %error, "cannot reach peer");
        }
        self.retry_at = R::now() + BACKOFF;
        mutant!(SlowRedial => self.retry_at = R::now() + SILENCE_TIMEOUT);
        None
    }

    async fn dial(&self) -> io::Result<Connection<R>> {
        let stream = self.net.dial_within(&self.address, self.local.connect_timeout).await?;
        let (reader, mut writer) = tokio::io::split(stream);
        let (own, theirs) = (self.roster.own_directory(), self.roster.directory(self.to).await);
        let hello = self.local.hello(own, self.to, theirs, self.purpose);
        let greeted = R::now();
        writer.write_all(&peer::encode_hello(&hello)).await?;
        writer.flush().await?;
        sometimes!("a member sends its hello to a peer");
        let mut reader = FrameReader::new(reader);
        let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
        let (kind, payload) = reader.next().await?;
        if kind != Kind::PeerWelcome {
            return Err(invalid(format!("expected a welcome, received a {kind:?} frame")));
        }
        let newest_level = match peer::decode_welcome(&payload).map_err(|error| invalid(error.to_string()))? {
            Welcome::Accepted { directory, level, .. } => {
                let checked = self.roster.check_directory(self.to, directory).await;
                checked.map_err(|refused| io::Error::new(io::ErrorKind::PermissionDenied, refused.reason))?;
                level.1
            }
            Welcome::Refused { end, reason } => {
                // The other member may have read the hello late, and miss entries that have arrived here since.
                let is_current = self.roster.own_directory() == own
                    || end == Some(EndReason::Removed)
                    || mutant!(OldHelloCounts);
                sometimes!("a member is refused for an old hello", end.is_some() && !is_current);
                end.into_iter().filter(|_| is_current).for_each(|reason| self.roster.end(reason));
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
            }
        };
        let (pace, unanswered) = (Pace::new(R::now() - greeted), SharedUnanswered::default());
        lock(&unanswered).last_reply = R::now();
        let traffic = self.traffic.clone();
        let task = R::spawn("peer replies", read_replies::<R>(reader, unanswered.clone(), traffic.clone()));
        Ok(Connection { writer, unanswered, traffic, pace, newest_level, _reader: task })
    }

    /// Fails a request and all queued ones. None was sent.
    fn fail_queued(&self, first: QueuedRequest, queue: &mut mpsc::Receiver<QueuedRequest>) {
        let mut next = Some(first);
        while let Some(queued) = next {
            let reason = format!("peer {:x} at {} cannot be reached", self.to, self.address);
            queued.reply.send(Err(LinkError::Unreachable(reason)));
            self.traffic.failed_sends.increment();
            next = queue.try_recv().ok();
        }
    }
}

impl<R: Runtime> Connection<R> {
    fn has_unanswered(&self) -> bool {
        !lock(&self.unanswered).replies.is_empty()
    }

    /// Whether the connection broke, or its peer stopped replying.
    fn is_dead(&self) -> bool {
        let mut unanswered = lock(&self.unanswered);
        let is_silent = R::now() - unanswered.last_reply > SILENCE_TIMEOUT;
        if is_silent && !unanswered.replies.is_empty() {
            sometimes!("a peer is silent until its connection is given up");
            unanswered.fail("the peer stopped replying");
        }
        if unanswered.replies.is_empty() {
            unanswered.last_reply = R::now();
        }
        unanswered.broken.is_some()
    }

    fn fail(&self, reason: &str) {
        lock(&self.unanswered).fail(reason);
    }

    /// Writes a request and the queued ones together.
    async fn write(
        &mut self,
        first: QueuedRequest,
        queue: &mut mpsc::Receiver<QueuedRequest>,
    ) -> io::Result<()> {
        let mut bytes = Vec::new();
        let mut next = Some(first);
        while let Some(queued) = next {
            let is_abandoned = queued.reply.sender.is_closed() && queued.request != Request::Ping;
            sometimes!("a request is dropped that nobody waits for", is_abandoned);
            let mut unanswered = lock(&self.unanswered);
            if is_abandoned {
                // Its place in the link's queue was longer than its timeout.
            } else if let Some(reason) = &unanswered.broken {
                queued.reply.send(Err(LinkError::Unreachable(reason.clone())));
            } else {
                let number = unanswered.add(R::now(), queued.reply);
                if queued.request == Request::Ping {
                    unanswered.ping.get_or_insert((number, R::now()));
                }
                sometimes!(
                    "a leader sends an append with entries",
                    matches!(&queued.request, Request::Append { entries, .. } if !entries.is_empty())
                );
                sometimes!("a leader sends the end of a snapshot", queued.request == Request::SnapshotEnd);
                let frame = peer::encode_request(number, &queued.request);
                if bytes.is_empty() { bytes = frame } else { bytes.extend_from_slice(&frame) }
            }
            drop(unanswered);
            next = if bytes.len() < WRITE_BYTES { queue.try_recv().ok() } else { None };
        }
        if self.pace.allows(bytes.len()) {
            let began = R::now();
            self.send(&bytes).await?;
            self.pace.sent(R::now() - began);
            return Ok(());
        }
        self.send_in_parts(Bytes::from(bytes)).await
    }

    /// Sends each part after the previous one has arrived, so that little waits in front of a slow link, which other
    /// connections use as well.
    async fn send_in_parts(&mut self, mut bytes: Bytes) -> io::Result<()> {
        while !bytes.is_empty() {
            let part = bytes.split_to(self.pace.part_bytes().min(bytes.len()));
            let (length, began) = (part.len(), R::now());
            let (sender, receiver) = oneshot::channel();
            let number = lock(&self.unanswered).add(began, ReplySender { sender, _open: Arc::new(()) });
            self.send(&peer::encode_request(number, &Request::Part(part))).await?;
            match reply_within::<R>(receiver, SILENCE_TIMEOUT).await {
                Ok(Reply::PieceTaken) => self.pace.arrived(length, R::now() - began),
                other => {
                    return Err(io::Error::other(format!("a part of a request has no reply: {other:?}")));
                }
            }
        }
        Ok(())
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        let note_progress = || lock(&self.unanswered).last_reply = R::now();
        write_slowly::<R, _>(&mut self.writer, bytes, SILENCE_TIMEOUT, note_progress).await?;
        self.traffic.sent_bytes.add_size(bytes.len());
        self.writer.flush().await
    }
}

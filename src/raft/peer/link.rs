//! The dialing side of a link. One task owns the connection and dials again after it broke.

use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::poll_immediate;
use tokio::io::{AsyncWriteExt, WriteHalf};

use super::dial::{Route, Welcomed};
use super::replies::{LinkError, ReplySender, SharedUnanswered, nobody, read_replies, reply_within};
use super::traffic::Traffic;
use crate::runtime::channel::{mpsc, oneshot};
use crate::runtime::{Either, Instant, Runtime, Task, lock, select, timeout};
use crate::store::codec::peer::{self, Purpose, Reply, Request};
use crate::transport::tls::SecureStream;

/// Maximum requests that wait to be written.
const QUEUE: usize = 4096;
/// Size of a write after which no more requests are added to it.
const WRITE_BYTES: usize = 1024 * 1024;
/// The most bytes that are handed to the connection at a time. Few in simulations, whose requests are small.
const PIECE_BYTES: usize = if cfg!(mutants) { 16 * 1024 } else { WRITE_BYTES };
/// Requests within this time after a failed dial fail at once.
const BACKOFF: Duration = Duration::from_millis(50);
/// A connection with unanswered requests is given up after this time without a reply. The link sends pings
/// meanwhile, and the peer sends receipts while those wait behind a long request, so a request may take longer than
/// this. A peer that rebooted resets the connection when it receives a ping.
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
    /// Opens a link along `route`.
    pub(super) fn open<R: Runtime>(route: Route<R>) -> Self {
        let (requests, queue) = mpsc::channel(knob!(QUEUE, 32));
        let connected = Arc::new(Mutex::new(None));
        let traffic = route.roster.traffic.of(route.to);
        let dialer =
            Dialer { route, traffic, connected: connected.clone(), retry_at: Instant(0), is_logged: false };
        let task = R::spawn("peer link", dialer.run(queue));
        Link { requests, open_requests: Arc::new(()), connected, _task: task }
    }

    /// The open connection. `None` without one.
    pub fn connected(&self) -> Option<Connected> {
        let connection = lock(&self.connected);
        let open = connection.as_ref().filter(|(_, unanswered)| lock(unanswered).broken.is_none());
        open.map(|(connected, _)| *connected)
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
            let reason = LinkError::Unreachable("too many requests are waiting for the link".to_string());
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
    route: Route<R>,
    traffic: Arc<Traffic>,
    connected: SharedConnection,
    /// Requests before this time fail at once.
    retry_at: Instant,
    /// Whether the current outage was logged.
    is_logged: bool,
}

/// The writing half of an open connection.
struct Connection<R: Runtime> {
    writer: WriteHalf<SecureStream<R>>,
    unanswered: SharedUnanswered,
    traffic: Arc<Traffic>,
}

/// The task that reads the replies of a connection. It ends when the connection breaks or the peer restarts.
type Reader = Task<()>;

impl<R: Runtime> Dialer<R> {
    /// Sends queued requests until the link is dropped.
    async fn run(mut self, mut queue: mpsc::Receiver<QueuedRequest>) {
        let mut connection: Option<(Connection<R>, Reader)> = None;
        loop {
            let first = match &mut connection {
                Some((open, _)) if open.has_unanswered() => self.next_or_ping(&mut queue).await,
                Some((_, reader)) => match select(queue.recv(), reader).await {
                    Either::First(request) => request,
                    // An idle link would keep its half of the broken connection for good.
                    Either::Second(_) => {
                        self.note_disconnected();
                        connection = None;
                        continue;
                    }
                },
                None => queue.recv().await,
            };
            let Some(first) = first else { return };
            if connection.as_ref().is_some_and(|(open, _)| open.is_dead()) {
                connection = None;
            }
            if connection.is_none() {
                self.note_disconnected();
                connection = self.connect().await;
            }
            let Some((open, reader)) = &mut connection else {
                self.fail_queued(first, &mut queue);
                continue;
            };
            if let Err(error) = open.write_while_read(first, &mut queue, reader).await {
                open.fail(&error.to_string());
                self.traffic.failed_sends.increment();
                self.note_disconnected();
                connection = None;
            }
        }
    }

    fn note_disconnected(&self) {
        if lock(&self.connected).take().is_some() && self.route.purpose == Purpose::Control {
            self.traffic.disconnects.increment();
        }
    }

    /// The next request, or a ping if there is none for a while.
    async fn next_or_ping(&self, queue: &mut mpsc::Receiver<QueuedRequest>) -> Option<QueuedRequest> {
        mutant!(HalfOpenLink => return queue.recv().await);
        match select(queue.recv(), R::sleep(self.route.local.connect_timeout)).await {
            Either::First(request) => request,
            Either::Second(()) => Some(QueuedRequest { request: Request::Ping, reply: nobody() }),
        }
    }

    /// Dials, unless a dial failed a moment ago. Logs the first failure of an outage.
    async fn connect(&mut self) -> Option<(Connection<R>, Reader)> {
        if R::now() < self.retry_at {
            return None;
        }
        let (opened, address) = (self.route.open().await, self.route.addresses.join(","));
        let to = || format!("{:x}", self.route.to);
        let error = match opened {
            Ok(welcomed) => {
                if std::mem::take(&mut self.is_logged) {
                    tracing::info!(to = to(), address, "peer is reachable again");
                }
                if self.route.purpose == Purpose::Control {
                    // Start scripts wait for etcd's text.
                    tracing::info!(
                        remote_peer_id = to(),
                        "established TCP streaming connection with remote peer"
                    );
                }
                return Some(self.start(welcomed));
            }
            Err(error) => error,
        };
        if !std::mem::replace(&mut self.is_logged, true) {
            tracing::warn!(to = to(), address, error = %error, "cannot reach peer");
        }
        self.retry_at = R::now() + BACKOFF;
        None
    }

    /// Begins to read the replies of a new connection.
    fn start(&self, welcomed: Welcomed<R>) -> (Connection<R>, Reader) {
        let Welcomed { reader, writer, newest_level, incarnation } = welcomed;
        let unanswered = SharedUnanswered::default();
        lock(&unanswered).last_reply = R::now();
        let connected = Connected { since: R::now(), newest_level };
        *lock(&self.connected) = Some((connected, unanswered.clone()));
        let traffic = self.traffic.clone();
        let replies = read_replies::<R>(reader, unanswered.clone(), traffic.clone());
        let (roster, to, waiting) = (self.route.roster.clone(), self.route.to, unanswered.clone());
        let reader = R::spawn("peer replies", async move {
            if mutant!(HalfOpenLink | ConnectionOutlivesPeer) {
                return replies.await;
            }
            if let Either::Second(()) = select(replies, roster.incarnations.restarted(to, incarnation)).await
            {
                sometimes!("a connection is given up because the peer has restarted");
                lock(&waiting).fail("the peer has restarted");
            }
        });
        (Connection { writer, unanswered, traffic }, reader)
    }

    /// Fails a request and all queued ones. None was sent.
    fn fail_queued(&self, first: QueuedRequest, queue: &mut mpsc::Receiver<QueuedRequest>) {
        let mut next = Some(first);
        while let Some(queued) = next {
            let reason = format!("peer {:x} at {} cannot be reached", self.route.to, self.route.addresses[0]);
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

    /// The frame of a request, which counts as sent from now on. `None` if it is not to be sent.
    fn encode(&self, QueuedRequest { request, reply }: QueuedRequest) -> Option<Vec<u8>> {
        if reply.sender.is_closed() && !request.is_ping() {
            sometimes!("a request is dropped that nobody waits for");
            return None;
        }
        let mut unanswered = lock(&self.unanswered);
        if let Some(reason) = &unanswered.broken {
            reply.send(Err(LinkError::Unreachable(reason.clone())));
            return None;
        }
        let number = unanswered.add(R::now(), reply);
        if request.is_ping() {
            unanswered.ping.get_or_insert((number, R::now()));
        }
        sometimes!(
            "a leader sends an append with entries",
            matches!(&request, Request::Append { entries, .. } if !entries.is_empty())
        );
        sometimes!("a follower sends proposals to the leader", matches!(request, Request::Forward(..)));
        sometimes!("a leader sends the end of a snapshot", request == Request::SnapshotEnd);
        Some(peer::encode_request(number, &request))
    }

    /// Like [`Connection::write`], but fails once `reader` has ended. A write may wait for space, and would get none.
    async fn write_while_read(
        &mut self,
        first: QueuedRequest,
        queue: &mut mpsc::Receiver<QueuedRequest>,
        reader: &mut Reader,
    ) -> io::Result<()> {
        mutant!(WriteOutlivesConnection => return self.write(first, queue).await);
        match select(self.write(first, queue), reader).await {
            Either::First(written) => written,
            Either::Second(_) => {
                sometimes!("a connection ends during a write");
                Err(io::Error::other("the connection ended during a write"))
            }
        }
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
            if let Some(frame) = self.encode(queued) {
                if bytes.is_empty() { bytes = frame } else { bytes.extend_from_slice(&frame) }
            }
            next = if bytes.len() < knob!(WRITE_BYTES, 100) { queue.try_recv().ok() } else { None };
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let piece = &rest[..rest.len().min(PIECE_BYTES)];
            let written = while_heard::<R, _>(&self.unanswered, self.writer.write(piece)).await?;
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.traffic.sent_bytes.add_size(written);
            rest = &rest[written..];
            sometimes!("a member sends a part of a request", !rest.is_empty());
        }
        while_heard::<R, _>(&self.unanswered, self.writer.flush()).await
    }
}

/// Waits for `write` until the peer has been silent for [`SILENCE_TIMEOUT`].
async fn while_heard<R: Runtime, T>(
    unanswered: &SharedUnanswered,
    write: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut write = pin!(write);
    if let Some(written) = poll_immediate(&mut write).await {
        return written;
    }
    loop {
        let began = R::now();
        if let Some(written) = timeout::<R, _>(SILENCE_TIMEOUT, &mut write).await {
            // Earlier bytes have arrived and made space.
            lock(unanswered).last_reply = R::now();
            return written;
        }
        if lock(unanswered).last_reply <= began {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "the peer is not accepting data"));
        }
    }
}

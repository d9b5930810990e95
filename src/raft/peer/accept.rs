//! The accepting side of a link: the handshake, then requests served by a [`RequestHandler`]. Replies to
//! appends are sent in order of the requests, other replies in order of completion.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};

use super::frames::FrameReader;
use super::holdings::{Holdings, SharedLimits};
use super::traffic::{SnapshotTransfer, Traffic};
use super::{HANDSHAKE_TIMEOUT, LocalMember, Refused, Roster};
use crate::runtime::channel::oneshot;
use crate::runtime::connections::{Connections, Usage};
use crate::runtime::{ConnectionErrors, Either, Instant, Listener, Runtime, Stream, select, timeout};
use crate::store::codec::frame::{HEAD_BYTES, Kind};
use crate::store::codec::peer::{self, Hello, Purpose, Reply, Request, Welcome};
use crate::store::codec::{join, resume};
use crate::transport::pages::{self, Page};
use crate::transport::tls::{SecureListener, SecureStream};
use crate::types::limits;

/// Maximum requests of one connection that are served concurrently.
const MAX_IN_FLIGHT: usize = 256;
/// Size from which replies are sent without those that are ready too.
const REPLIES_BYTES: usize = 256 * 1024;
/// Maximum payload of a hello.
const HELLO_BYTES: usize = 1024;
/// Maximum connections of a listener, enough for 16 other members. Beyond it, connections without a handshake
/// give way to new ones.
const MAX_CONNECTIONS: usize = 64;
/// Time without progress after which a snapshot is given up. A former leader keeps its connection, and the transfer would
/// keep its records in memory and their tables on the disk, even after they are compacted.
const ABANDONED_AFTER: Duration = Duration::from_secs(30);
/// Time between two receipts for a request that is still arriving.
const RECEIPT_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Serves the requests of other members.
pub(in crate::raft) trait RequestHandler: Send + Sync + 'static {
    /// Serves one request. The futures of a connection are first polled in order of arrival.
    fn handle(self: Arc<Self>, request: Request) -> BoxFuture<'static, Reply>;
    /// Serves [`Request::Read`]. `None` if this member does not.
    fn read(&self, question: Bytes) -> BoxFuture<'static, Option<Bytes>>;
    /// Serves a connection for snapshots: for each snapshot a begin, its pieces, and an end.
    fn snapshot(self: Arc<Self>) -> Box<dyn SnapshotHandler>;
    /// The level that a member must support whose log ends below the index `held`. `None` if this member has not applied
    /// that much: the missing entries may change the level, and the other member may be the only one that has them.
    fn required_level(&self, held: u64) -> Option<u32>;
    /// The cluster, for a process that joins it, or the reason why it cannot.
    fn join(self: Arc<Self>, question: join::Question) -> BoxFuture<'static, Result<join::Cluster, String>>;
    /// The JSON at an HTTP path.
    fn page(&self, path: &str) -> Option<String>;
    fn limits(&self) -> SharedLimits;
}

/// Receives snapshots on one connection.
pub(in crate::raft) trait SnapshotHandler: Send {
    /// Serves one request. The next request follows after the reply.
    fn handle(&mut self, request: Request) -> BoxFuture<'_, Reply>;
    /// Answers a question of `store/codec/resume`.
    fn answer(&mut self, question: Bytes) -> BoxFuture<'_, Reply>;
    /// Ends the transfer, which its sender has abandoned. What has arrived is still written.
    fn give_up(&mut self) -> BoxFuture<'_, ()>;
}

/// Accepts connections of other members. Runs until its task is dropped.
pub(in crate::raft) async fn serve<R: Runtime>(
    listener: &mut SecureListener<R>,
    local: LocalMember,
    roster: Arc<Roster<R>>,
    handler: Arc<dyn RequestHandler>,
) {
    let errors = Arc::new(ConnectionErrors::default());
    let mut connections = Connections::new(MAX_CONNECTIONS);
    loop {
        match connections.accept(listener.accept()).await {
            Ok(stream) if connections.make_space::<R>() => {
                let (handler, roster, errors) = (handler.clone(), roster.clone(), errors.clone());
                let usage = Usage::default();
                let greeted = usage.clone();
                let task = R::spawn("peer connection", async move {
                    let peer = stream.peer_address();
                    if let Err(error) = serve_connection(stream, local, roster, handler, greeted).await
                        && error.kind() == io::ErrorKind::InvalidData
                    {
                        errors.report::<R>("peer connection ended", &peer, &error);
                    }
                });
                connections.add(task, usage, ());
            }
            Ok(stream) => drop(stream),
            Err(error) => {
                connections.report::<R>(&error);
                R::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Serves one connection: the handshake, then requests.
pub(super) async fn serve_connection<R: Runtime>(
    mut stream: SecureStream<R>,
    local: LocalMember,
    roster: Arc<Roster<R>>,
    handler: Arc<dyn RequestHandler>,
    greeted: Usage,
) -> io::Result<()> {
    stream.establish().await?;
    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = FrameReader::new(reader);
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    let late = || io::Error::new(io::ErrorKind::TimedOut, "timed out waiting for a hello");
    let first = timeout::<R, _>(HANDSHAKE_TIMEOUT, reader.next_within(HELLO_BYTES)).await;
    if pages::is_request(reader.unread()) {
        let (received, stream) = (reader.unread().to_vec(), reader.into_stream().unsplit(writer));
        let served =
            pages::serve(stream, received, local.cluster_id, |path, _| handler.page(path).map(Page::json));
        return timeout::<R, _>(HANDSHAKE_TIMEOUT, served).await.unwrap_or(Ok(()));
    }
    let (kind, payload) = first.unwrap_or_else(|| Err(late()))?;
    if kind == Kind::JoinQuestion {
        let question = join::decode_question(&payload).map_err(|error| invalid(error.to_string()))?;
        let answer = handler.join(question).await;
        writer.write_all(&join::encode_answer(&answer)).await?;
        return writer.flush().await;
    }
    let refusal = |refused: Refused| invalid(format!("refused: {}", refused.reason));
    if kind == Kind::PeerRequest
        && let Ok((_, Request::Callback(hello))) = peer::decode_request(&payload)
    {
        admit(&hello, local, &roster, &*handler).await.map_err(refusal)?;
        roster.callbacks.add(hello.from, reader.into_stream().unsplit(writer));
        return Ok(());
    }
    if kind != Kind::PeerHello {
        return Err(invalid(format!("expected a hello, received a {kind:?} frame")));
    }
    let hello = peer::decode_hello(&payload).map_err(|error| invalid(error.to_string()))?;
    let checked = admit(&hello, local, &roster, &*handler).await;
    writer.write_all(&peer::encode_welcome(&welcome(&checked, local, &roster))).await?;
    writer.flush().await?;
    checked.map_err(refusal)?;
    greeted.begin();
    serve_requests(&hello, reader, writer, roster, handler).await
}

/// Serves the requests that follow `hello`.
async fn serve_requests<R: Runtime>(
    hello: &Hello,
    reader: FrameReader<ReadHalf<SecureStream<R>>>,
    writer: WriteHalf<SecureStream<R>>,
    roster: Arc<Roster<R>>,
    handler: Arc<dyn RequestHandler>,
) -> io::Result<()> {
    roster.incarnations.note(hello.from, hello.incarnation);
    let (from, replaced) = (hello.from, roster.accepted.add(hello));
    let _control = (hello.purpose == Purpose::Control).then(|| roster.accepted.serve_control(from));
    let traffic = roster.traffic.of(from);
    let mut connection = Connection {
        reader,
        receipt_due: None,
        holdings: Holdings::new(from, handler.limits()),
        writer,
        replaced,
        from,
        roster: roster.clone(),
        traffic: traffic.clone(),
    };
    let ended = connection.serve(hello.purpose, handler).await;
    if ended.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
        traffic.failed_receives.increment();
    }
    ended
}

/// Checks that the sender of `hello` is a member that this one works with.
async fn admit<R: Runtime>(
    hello: &Hello,
    local: LocalMember,
    roster: &Roster<R>,
    handler: &dyn RequestHandler,
) -> Result<(), Refused> {
    // Removing the last member of an older release raises the level, and that member must still learn of its removal.
    let level = handler.required_level(hello.directory.held).filter(|_| !roster.is_removed(hello.from));
    let is_for_this =
        hello.cluster_id == local.cluster_id && [local.member_id, peer::ANY_MEMBER].contains(&hello.to);
    if !is_for_this || !roster.ids().contains(&hello.from) {
        roster.note_stranger(hello).await;
    }
    local.check(hello, level)?;
    roster.note_sender(hello);
    roster.admit(hello).await
}

fn welcome<R: Runtime>(checked: &Result<(), Refused>, local: LocalMember, roster: &Roster<R>) -> Welcome {
    match checked {
        Ok(()) => {
            let level = (limits::MIN_LEVEL, local.newest_level);
            Welcome::Accepted { incarnation: local.incarnation, level, directory: roster.own_directory() }
        }
        Err(refused) => Welcome::Refused { end: refused.end, reason: refused.reason.clone() },
    }
}

/// A connection after its handshake.
struct Connection<A, B, R: Runtime> {
    reader: FrameReader<A>,
    /// Set while a frame is incomplete.
    receipt_due: Option<Instant>,
    holdings: Holdings,
    writer: B,
    /// The member at the other end.
    from: u64,
    roster: Arc<Roster<R>>,
    traffic: Arc<Traffic>,
    /// Completes when the member has opened another connection for the same purpose.
    replaced: oneshot::Receiver<()>,
}

/// A request that has been served.
struct Served {
    number: u64,
    answer: Reply,
    /// The size of the request.
    bytes: usize,
}

/// Exempts a request from tokio's budget. A task that has used up its budget cannot send to a channel, so requests
/// would reach the consensus in another order than they have arrived.
fn at_once<F: Future>(request: F) -> impl Future<Output = F::Output> {
    tokio::task::unconstrained(request)
}

/// A request and its number.
type Numbered = (u64, Request);

fn request((kind, payload): (Kind, Bytes)) -> io::Result<Numbered> {
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    if kind != Kind::PeerRequest {
        return Err(invalid(format!("expected a request, received a {kind:?} frame")));
    }
    peer::decode_request(&payload).map_err(|error| invalid(error.to_string()))
}

impl<A, B, R: Runtime> Connection<A, B, R>
where
    A: tokio::io::AsyncRead + Unpin,
    B: tokio::io::AsyncWrite + Unpin,
{
    async fn serve(&mut self, purpose: Purpose, handler: Arc<dyn RequestHandler>) -> io::Result<()> {
        match purpose {
            Purpose::Snapshot => {
                let mut receiver = handler.snapshot();
                let ended = self.serve_in_turn(&mut *receiver).await;
                receiver.give_up().await;
                ended
            }
            Purpose::Appends => self.serve_concurrently(FuturesOrdered::new(), purpose, &handler).await,
            Purpose::Control | Purpose::Forward => {
                self.serve_concurrently(FuturesUnordered::new(), purpose, &handler).await
            }
        }
    }

    /// Serves up to [`MAX_IN_FLIGHT`] requests at a time, and fewer if they take too much memory. The collection
    /// `in_flight` decides the order of their replies.
    async fn serve_concurrently(
        &mut self,
        mut in_flight: impl futures_util::Stream<Item = Served> + Extend<BoxFuture<'static, Served>> + Unpin,
        purpose: Purpose,
        handler: &Arc<dyn RequestHandler>,
    ) -> io::Result<()> {
        loop {
            let has_room = self.holdings.charge(self.reader.unread().len());
            let (requests, _) = in_flight.size_hint();
            let step = if requests == 0 {
                Either::Second(self.next_request().await)
            } else if requests >= MAX_IN_FLIGHT || !has_room {
                Either::First(completed(&mut in_flight).await)
            } else {
                select(completed(&mut in_flight), self.next_request()).await
            };
            match step {
                Either::First(replies) => {
                    self.holdings.serving_bytes -= replies.request_bytes;
                    self.send(&replies.frames).await?;
                }
                Either::Second(arrived) => {
                    let ((number, request), bytes) = arrived?;
                    if self.reply_at_once(number, &request).await? {
                        continue;
                    }
                    if purpose == Purpose::Forward || matches!(request, Request::ReadIndex) {
                        self.traffic.note_forward(R::now());
                    }
                    self.holdings.serving_bytes += bytes;
                    if let Request::Read(question) = request {
                        let read = handler.read(question);
                        let unserved = || Reply::Failed("the read was not served".to_owned());
                        let served = async move {
                            Served { number, answer: read.await.map_or_else(unserved, Reply::Read), bytes }
                        };
                        in_flight.extend([served.boxed()]);
                        continue;
                    }
                    let served = handler.clone().handle(request);
                    let served = at_once(async move { Served { number, answer: served.await, bytes } });
                    in_flight.extend([served.boxed()]);
                }
            }
        }
    }

    /// Serves one request after the other.
    async fn serve_in_turn(&mut self, handler: &mut dyn SnapshotHandler) -> io::Result<()> {
        let (mut early, mut transfer, mut progress) = (None, None, R::now());
        loop {
            let (number, request) = match early.take() {
                Some(early) => early,
                None if transfer.is_none() => self.next_request().await?.0,
                None => match select(self.next_request(), R::sleep_until(progress + ABANDONED_AFTER)).await {
                    Either::First(arrived) => arrived?.0,
                    Either::Second(()) => {
                        self.while_alive(handler.give_up(), &mut early).await?;
                        transfer = None;
                        continue;
                    }
                },
            };
            if self.reply_at_once(number, &request).await? {
                progress = if number == peer::RECEIPT_NUMBER { R::now() } else { progress };
                continue;
            }
            let request = match request {
                Request::Read(question)
                    if question == resume::QUESTION || resume::decode_pull(&question).is_some() =>
                {
                    let answer = self.while_alive(handler.answer(question), &mut early).await?;
                    self.send(&peer::encode_reply(number, &answer)).await?;
                    progress = R::now();
                    continue;
                }
                Request::Forward(..)
                | Request::ChangeMembers(..)
                | Request::Void(_)
                | Request::Callback(_)
                | Request::Read(_)
                | Request::Confirm(_) => {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        "this link only accepts snapshots",
                    ));
                }
                request => request,
            };
            if matches!(request, Request::SnapshotBegin { .. }) {
                transfer = Some(self.traffic.received_snapshots.begin::<R>());
            }
            let reply = self.while_alive(handler.handle(request), &mut early).await?;
            match &reply {
                Reply::Installed(_) => {
                    if let Some(took) = transfer.take().map(SnapshotTransfer::succeeded::<R>) {
                        self.roster.traffic.saved_snapshots.observe_time(took);
                    }
                }
                Reply::Failed(_) => transfer = None,
                _ => {}
            }
            self.reply(number, &reply).await?;
            progress = R::now();
        }
    }

    /// Waits for `handling`, which may take long, and replies to pings meanwhile. The next request, if it
    /// arrives before the reply, is left in `early`. If the connection breaks, `handling` still completes.
    async fn while_alive<T>(
        &mut self,
        mut handling: BoxFuture<'_, T>,
        early: &mut Option<Numbered>,
    ) -> io::Result<T> {
        while early.is_none() {
            let arrived = match select(&mut handling, self.next_request()).await {
                Either::First(reply) => return Ok(reply),
                Either::Second(arrived) => arrived.map(|(request, _)| request),
            };
            let replied = match &arrived {
                Ok((number, request)) => self.reply_at_once(*number, request).await,
                Err(_) => Ok(false),
            };
            match (arrived, replied) {
                (Ok(_), Ok(true)) => {}
                (Ok(request), Ok(false)) => *early = Some(request),
                (Err(error), _) | (_, Err(error)) => {
                    handling.await;
                    return Err(error);
                }
            }
        }
        Ok(handling.await)
    }

    /// Replies to requests that wait for nothing. False for all others.
    async fn reply_at_once(&mut self, number: u64, request: &Request) -> io::Result<bool> {
        let reply = match request {
            _ if number == peer::RECEIPT_NUMBER => Reply::PieceTaken,
            Request::Probe if self.roster.callbacks.are_needed(self.from) => {
                Reply::Failed("the member cannot be dialled".to_owned())
            }
            Request::Probe | Request::Ping => Reply::Pong,
            _ => return Ok(false),
        };
        self.reply(number, &reply).await?;
        Ok(true)
    }

    /// The next request and its size. While one takes long to arrive, a ping stands in for it now and then, whose
    /// reply is the receipt. Cancel-safe. Errors: also if another connection has replaced this one, or the member was
    /// removed.
    async fn next_request(&mut self) -> io::Result<(Numbered, usize)> {
        let ended = |reason| Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason));
        let limit = self.holdings.max_frame_bytes();
        let mut has_read = false;
        let frame = loop {
            if let Some(frame) = self.reader.take(limit)? {
                break frame;
            }
            let partial_bytes = self.reader.unread().len();
            self.holdings.charge(partial_bytes);
            if has_read && self.is_receipt_due() {
                sometimes!("a member reports that a long request is still arriving");
                return Ok(((peer::RECEIPT_NUMBER, Request::Ping), 0));
            }
            let stall = self.holdings.transfer_timeout().filter(|_| partial_bytes > 0);
            match select(within::<R, _>(stall, self.reader.fill()), &mut self.replaced).await {
                Either::First(read) => read?,
                Either::Second(_) => return ended("replaced"),
            }
            has_read = true;
        };
        let bytes = frame.1.len();
        self.traffic.received_bytes.add_size(HEAD_BYTES + bytes);
        self.receipt_due = None;
        if self.roster.is_removed(self.from) {
            return ended("the member was removed");
        }
        Ok((request(frame)?, bytes))
    }

    /// Call this when bytes have arrived that complete no frame.
    fn is_receipt_due(&mut self) -> bool {
        let now = R::now();
        let is_due = self.receipt_due.take_if(|due| *due <= now).is_some();
        self.receipt_due.get_or_insert(now + RECEIPT_INTERVAL);
        is_due
    }

    async fn reply(&mut self, number: u64, reply: &Reply) -> io::Result<()> {
        self.send(&peer::encode_reply(number, reply)).await
    }

    async fn send(&mut self, replies: &[u8]) -> io::Result<()> {
        let stall = self.holdings.transfer_timeout();
        for piece in replies.chunks(REPLIES_BYTES) {
            within::<R, _>(stall, self.writer.write_all(piece)).await?;
        }
        self.traffic.sent_bytes.add_size(replies.len());
        within::<R, _>(stall, self.writer.flush()).await
    }
}

/// Fails a read or write that takes longer than `limit`.
async fn within<R: Runtime, F: Future<Output = io::Result<()>>>(
    limit: Option<Duration>,
    io: F,
) -> io::Result<()> {
    let Some(limit) = limit else { return io.await };
    timeout::<R, _>(limit, io).await.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()))
}

/// Replies that are sent together.
#[derive(Default)]
struct Replies {
    frames: Vec<u8>,
    /// The size of their requests.
    request_bytes: usize,
    /// Results of reads, whose charge covers their frames.
    reads: Vec<Bytes>,
}

/// The replies of requests that have been served, at least one.
async fn completed(in_flight: &mut (impl futures_util::Stream<Item = Served> + Unpin)) -> Replies {
    let mut replies = Replies::default();
    poll_fn(|cx| {
        while replies.frames.len() < REPLIES_BYTES
            && let Poll::Ready(Some(Served { number, answer, bytes })) = in_flight.poll_next_unpin(cx)
        {
            let (frames, frame) = (&mut replies.frames, peer::encode_reply(number, &answer));
            if frames.is_empty() {
                *frames = frame
            } else {
                frames.extend_from_slice(&frame)
            }
            replies.request_bytes += bytes;
            if let Reply::Read(result) = answer {
                replies.reads.push(result);
            }
        }
        if replies.frames.is_empty() { Poll::Pending } else { Poll::Ready(()) }
    })
    .await;
    replies
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_reach_the_consensus_in_order() {
        const REQUESTS: u64 = 1000;
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        let received = runtime.block_on(async {
            let (sender, mut receiver) = tokio::sync::mpsc::channel(REQUESTS as usize);
            let mut in_flight = FuturesOrdered::new();
            // One poll of a task that finds many requests in its buffer.
            poll_fn(|cx| {
                for number in 0..REQUESTS {
                    let sender = sender.clone();
                    let request = async move {
                        sender.send(number).await.expect("space in the channel");
                        Served { number, answer: std::future::pending().await, bytes: 0 }
                    };
                    in_flight.push_back(at_once(request).boxed());
                    assert!(in_flight.poll_next_unpin(cx).is_pending());
                }
                Poll::Ready(())
            })
            .await;
            let _ = poll_again(&mut in_flight).await;
            let mut received = Vec::new();
            while let Ok(number) = receiver.try_recv() {
                received.push(number);
            }
            received
        });
        assert_eq!(received, (0..REQUESTS).collect::<Vec<_>>());
    }

    /// Polls the requests some more times, each time as a task with a new budget.
    async fn poll_again(in_flight: &mut FuturesOrdered<BoxFuture<'static, Served>>) {
        for _ in 0..REPOLLS {
            let _ = futures_util::future::poll_immediate(in_flight.next()).await;
            crate::runtime::yield_now().await;
        }
    }

    const REPOLLS: usize = 2000;
}

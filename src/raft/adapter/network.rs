//! openraft's network over the links between members.

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{AnyError, OptionalSend, RaftNetworkFactory, RaftNetworkV2};

use super::commit_notices::CommitNotices;
use super::election_pause::{ElectionPause, MAX_PAUSE};
use super::pipeline::{self, Pipeline};
use super::snapshot::{Snapshot, SnapshotData};
use super::snapshot_sender;
use super::snapshot_transfers::SnapshotTransfers;
use super::tie_break::TieBreak;
use super::type_config::{self, Entry, EntryPayload, LogId, RaftVote, TypeConfig};
use crate::raft::peer::{self, Link, LinkError, MAX_HEARTBEATS, Peers};
use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Instant, Runtime, select, timeout};
use crate::store::Values;
use crate::store::codec::log_end;
use crate::store::codec::peer::{Purpose, Reply, Request};

/// Timeout of an append. It may wait for long on a slow link or disk; the link itself notices a dead peer.
const APPEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Makes a client for each peer.
#[derive(Clone)]
pub struct Network<R: Runtime> {
    peers: Arc<Peers<R>>,
    /// A member that is silent for this long does not count towards the quorum.
    heartbeat_timeout: Duration,
    /// Keeps the log that a member needs after its snapshot.
    transfers: Arc<SnapshotTransfers>,
    election_pause: Arc<ElectionPause>,
    pub(in crate::raft) tie_break: Arc<TieBreak>,
    values: Arc<Values<R>>,
    pipeline_bytes: usize,
}

/// Sends openraft's messages to one peer.
pub struct PeerClient<R: Runtime> {
    network: Network<R>,
    target: u64,
    /// The link for this client's appends. Heartbeats use the control link, so that they do not wait behind
    /// entries.
    purpose: Purpose,
    /// Those without a reply, oldest first.
    heartbeats: VecDeque<Heartbeat>,
    /// The reply to the last message that stood in for a heartbeat.
    stand_in: Option<oneshot::Receiver<Result<Reply, LinkError>>>,
    last_heartbeat: Option<Instant>,
}

struct Heartbeat {
    previous: Option<LogId>,
    reply: oneshot::Receiver<Result<Reply, LinkError>>,
}

impl<R: Runtime> RaftNetworkFactory<TypeConfig<R>> for Network<R> {
    type Network = PeerClient<R>;

    async fn new_client(&mut self, target: u64, _: &()) -> PeerClient<R> {
        self.client(target, Purpose::Appends)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &()) -> PeerClient<R> {
        self.client(target, Purpose::Control)
    }
}

impl<R: Runtime> Network<R> {
    pub fn new(
        peers: &Arc<Peers<R>>,
        heartbeat_timeout: Duration,
        transfers: &Arc<SnapshotTransfers>,
        election_pause: &Arc<ElectionPause>,
        values: &Arc<Values<R>>,
    ) -> Self {
        let (peers, transfers) = (peers.clone(), transfers.clone());
        Network {
            peers,
            heartbeat_timeout,
            transfers,
            election_pause: election_pause.clone(),
            tie_break: Arc::default(),
            values: values.clone(),
            pipeline_bytes: pipeline::max_bytes::<R>(),
        }
    }

    fn client(&self, target: u64, purpose: Purpose) -> PeerClient<R> {
        PeerClient {
            network: self.clone(),
            target,
            purpose,
            heartbeats: VecDeque::new(),
            stand_in: None,
            last_heartbeat: None,
        }
    }
}

type RpcError<R> = RPCError<TypeConfig<R>>;
type AppendOutcome<R> = Result<AppendResult<TypeConfig<R>>, RpcError<R>>;

fn link_error<R: Runtime>(error: LinkError) -> RpcError<R> {
    match error {
        LinkError::Unreachable(reason) => RPCError::Unreachable(Unreachable::new(&AnyError::error(reason))),
        LinkError::Broken(reason) => RPCError::Network(NetworkError::new(&AnyError::error(reason))),
    }
}

fn unexpected<R: Runtime>(reply: &Reply) -> RpcError<R> {
    let reason = match reply {
        Reply::Failed(reason) => reason.clone(),
        other => format!("a reply of another kind: {other:?}"),
    };
    RPCError::Network(NetworkError::new(&AnyError::error(reason)))
}

pub(super) fn entry_bytes(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(..) | EntryPayload::Unread => 0,
    }
}

fn append_request<R: Runtime>(rpc: AppendEntriesRequest<TypeConfig<R>>) -> Request {
    Request::Append {
        vote: type_config::vote(&rpc.vote),
        previous: rpc.prev_log_id.as_ref().map(type_config::position),
        entries: rpc.entries.into_iter().map(type_config::log_entry).collect(),
        commit: rpc.leader_commit.as_ref().map(type_config::position),
    }
}

/// The outcome of an append of the entries after `previous` up to `last`.
fn append_outcome<R: Runtime>(
    reply: Reply,
    previous: Option<LogId>,
    last: Option<LogId>,
) -> AppendOutcome<R> {
    let outcome = match reply {
        Reply::Appended => Some(Ok(last)),
        Reply::Conflict => previous.map(|log_id| Err(AppendError::Conflict { log_id, hint: None })),
        Reply::HigherVote(vote) => type_config::raft_vote(vote).map(|it| Err(AppendError::HigherVote(it))),
        _ => None,
    };
    outcome.ok_or_else(|| unexpected(&reply))
}

impl<R: Runtime> PeerClient<R> {
    async fn call(&self, request: Request, timeout: Duration) -> Result<Reply, RpcError<R>> {
        self.network.peers.call(self.target, Purpose::Control, request, timeout).await.map_err(link_error)
    }

    /// The link for appends or heartbeats. Without a quorum a heartbeat fails, and the peer gets a ping instead.
    fn append_link(&self) -> Result<Arc<Link>, LinkError> {
        let link = self.network.peers.link(self.target, self.purpose)?;
        if self.purpose != Purpose::Control
            || self.network.peers.reaches_quorum(self.network.heartbeat_timeout)
        {
            return Ok(link);
        }
        mutant!(HeartbeatsWithoutQuorum => return Ok(link));
        sometimes!("a leader without a quorum withholds a heartbeat");
        drop(link.submit(Request::Ping));
        Err(LinkError::Unreachable("the leader has lost its quorum".to_owned()))
    }

    /// Queues an append on `link`. Returns the wait for its outcome.
    fn submit<'a>(
        &'a self,
        link: &Link,
        rpc: AppendEntriesRequest<TypeConfig<R>>,
    ) -> impl Future<Output = AppendOutcome<R>> + use<'a, R> {
        let (previous, last) = (rpc.prev_log_id, rpc.last_log_id());
        let receiver = link.submit(append_request(rpc));
        async move { self.outcome(peer::reply_within::<R>(receiver, APPEND_TIMEOUT).await, previous, last) }
    }

    /// Sends a heartbeat, and returns the newest reply to any heartbeat that arrives within `interval`.
    ///
    /// openraft waits for each reply, and dates the leader's lease from the request, so on a slow link it would reject
    /// writes most of the time. This way the lease means only that a quorum keeps replying. Nothing may rely on it for
    /// safety: reads confirm leadership themselves (`raft/confirm`).
    async fn heartbeat(
        &mut self,
        link: &Link,
        rpc: AppendEntriesRequest<TypeConfig<R>>,
        interval: Duration,
    ) -> AppendOutcome<R> {
        assert!(rpc.entries.is_empty(), "a heartbeat has no entries");
        if self.heartbeats.len() < MAX_HEARTBEATS || mutant!(HeartbeatsWithoutQuorum) {
            self.heartbeats
                .push_back(Heartbeat { previous: rpc.prev_log_id, reply: link.submit(append_request(rpc)) });
        } else if self.stand_in.as_mut().is_none_or(|reply| reply.now_or_never().is_some()) {
            // The peer's heartbeats wait for its disk. This message does not, and tells it that it still has a leader.
            self.stand_in = Some(link.submit(Request::Confirm(type_config::vote(&rpc.vote))));
        }
        let mut newest = None;
        while let Some(Heartbeat { previous, reply }) = self.heartbeats.front_mut() {
            let (previous, reply) = (*previous, peer::reply_of(reply));
            let reply =
                if newest.is_none() { timeout::<R, _>(interval, reply).await } else { reply.now_or_never() };
            let Some(reply) = reply else { break };
            self.heartbeats.pop_front();
            newest = Some(self.outcome(reply, previous, previous));
        }
        newest.unwrap_or_else(|| Err(link_error(LinkError::Broken("no reply yet".to_owned()))))
    }

    fn outcome(
        &self,
        reply: Result<Reply, LinkError>,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> AppendOutcome<R> {
        let outcome = reply.map_err(link_error).and_then(|reply| append_outcome(reply, previous, last));
        if let Ok(Ok(Some(matched))) = &outcome {
            self.acknowledged(matched.index)?;
        }
        outcome
    }

    /// Asks where the peer's log ends. Without that openraft bisects the log, and each of its probes carries entries that
    /// the peer may have already. On a narrow link those take seconds.
    async fn conflict_hint(&self) -> Option<ConflictHint<TypeConfig<R>>> {
        let answer =
            self.network.peers.link(self.target, self.purpose).ok()?.submit(Request::Read(log_end::QUESTION));
        let Ok(Ok(Reply::Read(answer))) = timeout::<R, _>(self.network.heartbeat_timeout, answer).await?
        else {
            return None;
        };
        sometimes!("a follower tells the leader where its log ends");
        Some(ConflictHint::new(
            log_end::decode_answer(&answer)?.into_iter().map(type_config::log_id).collect(),
        ))
    }

    /// Counts a heartbeat that is late by etcd's measure.
    fn note_heartbeat(&mut self, interval: Duration) {
        let now = R::now();
        if self.last_heartbeat.replace(now).is_some_and(|last| now - last > 2 * interval) {
            self.network.peers.late_heartbeats.increment();
        }
    }

    /// Notes that the peer has the log up to `index`. Fails if it is too far behind for more entries.
    fn acknowledged(&self, index: u64) -> Result<(), RpcError<R>> {
        self.network.peers.acknowledged(self.target, index + 1);
        self.network.transfers.acknowledged(self.target, index);
        if self.purpose == Purpose::Appends && self.network.transfers.is_due(index) {
            sometimes!("a slow member gets a snapshot instead of more entries");
            return Err(unexpected(&Reply::Failed("the member is too far behind".to_owned())));
        }
        Ok(())
    }

    async fn request_vote(
        &self,
        rpc: VoteRequest<TypeConfig<R>>,
        pre: bool,
        timeout: Duration,
    ) -> Result<VoteResponse<TypeConfig<R>>, RpcError<R>> {
        let request = Request::Vote {
            vote: type_config::vote(&rpc.vote),
            last: rpc.last_log_id.as_ref().map(type_config::position),
            transfer: rpc.leadership_transfer_from.is_some(),
            pre,
        };
        let reply = self.call(request, timeout).await?;
        let Reply::Vote { vote, granted, last } = reply else { return Err(unexpected(&reply)) };
        let Some(vote) = type_config::raft_vote(vote) else { return Err(unexpected(&reply)) };
        Ok(VoteResponse::new(vote, last.map(type_config::log_id), granted))
    }

    async fn send_snapshot(&self, vote: RaftVote, snapshot: Snapshot) -> Result<RaftVote, RpcError<R>> {
        let link = self.network.peers.link(self.target, Purpose::Snapshot).map_err(link_error)?;
        let reply =
            snapshot_sender::send(&link, &self.network.values, &vote, snapshot).await.map_err(link_error)?;
        let Reply::Installed(vote) = reply else { return Err(unexpected(&reply)) };
        type_config::raft_vote(vote).ok_or_else(|| unexpected(&reply))
    }
}

impl<R: Runtime> RaftNetworkV2<TypeConfig<R>> for PeerClient<R> {
    type SnapshotData = Box<SnapshotData>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig<R>>,
        _option: RPCOption,
    ) -> AppendOutcome<R> {
        let link = self.append_link().map_err(link_error)?;
        self.submit(&link, rpc).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendOutcome<R>>, RpcError<R>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig<R>>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            if self.purpose == Purpose::Control {
                self.note_heartbeat(option.hard_ttl());
            }
            let link = self.append_link().map_err(link_error)?;
            if self.purpose == Purpose::Control
                && let Some(rpc) = input.next().await
            {
                let outcome = self.heartbeat(&link, rpc, option.hard_ttl()).await;
                return Ok(Box::pin(futures_util::stream::iter([outcome])) as BoxStream<'s, _>);
            }
            let (client, traffic) = (&*self, self.network.peers.roster.traffic.of(self.target));
            let replies = CommitNotices::new(input, traffic.clone()).map(move |rpc| {
                traffic.sent_appends.add(u64::from(!rpc.entries.is_empty()));
                (rpc.entries.iter().map(entry_bytes).sum(), client.submit(&link, rpc))
            });
            // The first failure ends the stream. openraft sends the later appends again.
            let replies: BoxStream<'s, AppendOutcome<R>> =
                Box::pin(Pipeline::<R, _, _>::new(replies, client.network.pipeline_bytes));
            let stream = futures_util::stream::unfold(Some(replies), move |replies| async move {
                let mut replies = replies?;
                let mut outcome = replies.next().await?;
                if let Ok(Err(AppendError::Conflict { hint, .. })) = &mut outcome {
                    *hint = Box::pin(client.conflict_hint()).await;
                }
                let rest = matches!(outcome, Ok(Ok(_))).then_some(replies);
                Some((outcome, rest))
            });
            Ok(Box::pin(stream) as BoxStream<'s, _>)
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<R>>, RpcError<R>> {
        // The reply waits for the voter's disk.
        self.request_vote(rpc, false, option.hard_ttl().max(MAX_PAUSE)).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig<R>>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig<R>>, RpcError<R>> {
        self.network.election_pause.check::<R>().map_err(|reason| unexpected(&Reply::Failed(reason)))?;
        let (term, began) = (type_config::vote(&rpc.vote).term, R::now());
        let response =
            self.request_vote(rpc, true, option.hard_ttl().max(self.network.heartbeat_timeout)).await?;
        if response.vote_granted
            && self.network.tie_break.yields(term, began)
            && !mutant!(CrossingPreVotesBothWin)
        {
            return Err(unexpected(&Reply::Failed("a member with a lower ID campaigns too".to_owned())));
        }
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: RaftVote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig<R>>, StreamingError<TypeConfig<R>>> {
        let _log_is_kept = self
            .network
            .transfers
            .begin(self.target, snapshot.meta.last_log_id.as_ref().map_or(0, |at| at.index));
        let transfer = self.network.peers.roster.traffic.of(self.target).sent_snapshots.begin::<R>();
        match select(cancel, self.send_snapshot(vote, snapshot)).await {
            Either::First(closed) => Err(StreamingError::Closed(closed)),
            Either::Second(Ok(vote)) => {
                transfer.succeeded::<R>();
                Ok(SnapshotResponse::new(vote))
            }
            Either::Second(Err(RPCError::Timeout(error))) => Err(StreamingError::Timeout(error)),
            Either::Second(Err(RPCError::Unreachable(error))) => Err(StreamingError::Unreachable(error)),
            Either::Second(Err(RPCError::Network(error))) => Err(StreamingError::Network(error)),
            Either::Second(Err(RPCError::RemoteError(error))) => {
                Err(StreamingError::Network(NetworkError::new(&AnyError::error(error.to_string()))))
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig<R>>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig<R>>, RpcError<R>> {
        let request = Request::TransferLeader {
            vote: type_config::vote(rpc.from_leader()),
            to: *rpc.to_node_id(),
            last: rpc.last_log_id().map(type_config::position),
        };
        match self.call(request, option.hard_ttl().max(MAX_PAUSE)).await? {
            Reply::Transfer(Ok(())) => Ok(Ok(())),
            other => Err(unexpected(&other)),
        }
    }
}

//! Serves requests of other members: Raft's messages, and proposals and reads forwarded to this member as
//! the leader. The node serves the requests that are no part of the consensus.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};

use super::adapter::type_config::{self, TypeConfig};
use super::leader_call::LeaderRequest;
use super::peer::{PeerLimits, RequestHandler, SharedLimits, SnapshotHandler};
use super::snapshot_memory::no_memory;
use super::snapshot_receiver::SnapshotReceiver;
use super::{Consensus, RaftMember};
use crate::runtime::{Instant, Observation, Runtime};
use crate::store::codec::peer::{Reply, Request, Ticket};
use crate::store::codec::{decode_logged, join, log_end, repair, vitals};
use crate::types::{LogEntry, LogPosition, Vote};

/// Serves requests of other members that the consensus does not know. Implemented by the node.
pub trait NodeRequestHandler: Send + Sync + 'static {
    /// Serves one request.
    fn handle(&self, request: Request) -> BoxFuture<'static, Reply>;

    /// Serves [`Request::Read`]. `None` if this member does not.
    fn read(&self, question: Bytes) -> BoxFuture<'static, Option<Bytes>>;

    /// The JSON at an HTTP path of the peer port.
    fn page(&self, path: &str) -> Option<String>;
}

impl<R: Runtime> Consensus<R> {
    /// Installs the node's handler. Requests for it fail until then; the first call counts.
    pub fn install_node_handler(&self, handler: impl NodeRequestHandler) {
        let _ = self.member.node_handler.set(Box::new(handler));
    }

    /// Limits what other members can make this one hold. The first call counts.
    pub(crate) fn limit_peers(&self, limits: PeerLimits) {
        let _ = self.member.peer_limits.set(limits);
    }
}

impl<R: Runtime> RequestHandler for RaftMember<R> {
    fn handle(self: Arc<Self>, request: Request) -> BoxFuture<'static, Reply> {
        match request {
            Request::Append { vote, previous, entries, commit } => {
                Box::pin(async move { self.append(vote, previous, entries, commit).await })
            }
            Request::Vote { vote, last, transfer, pre } => {
                Box::pin(async move { self.vote(vote, last, transfer, pre).await })
            }
            Request::TransferLeader { vote, to, last } => {
                Box::pin(async move { self.accept_transfer(vote, to, last).await })
            }
            Request::ReadIndex => Box::pin(async move { Reply::ReadIndex(self.reads.serve().await) }),
            Request::Forward(ticket, envelopes) => Box::pin(self.propose_forwarded(envelopes, ticket)),
            Request::ChangeMembers(ticket, envelope) => Box::pin(self.change_forwarded(envelope, ticket)),
            Request::Void(ticket) => {
                Box::pin(async move { Reply::ReadIndex(self.void_ticket(ticket).await) })
            }
            Request::Confirm(vote) => Box::pin(std::future::ready(self.answer_leader(vote))),
            Request::Probe | Request::Callback(_) | Request::Read(_) => {
                Box::pin(async { Reply::Failed("the message is not a request".to_owned()) })
            }
            other => match self.node_handler.get() {
                Some(handler) => handler.handle(other),
                None => Box::pin(async { Reply::Failed("the member is starting".to_string()) }),
            },
        }
    }

    fn read(&self, question: Bytes) -> BoxFuture<'static, Option<Bytes>> {
        if let Some((from, theirs)) = vitals::decode_question(&question) {
            return Box::pin(std::future::ready(Some(self.answer_vitals(from, theirs))));
        }
        if question == log_end::QUESTION {
            let applied = self.store.lock().applied;
            return Box::pin(std::future::ready(Some(log_end::encode_answer(applied, self.wal.last()))));
        }
        if let Some(revisions) = repair::decode_question(&question) {
            let (values, view) = (self.store.values.clone(), self.store.lock().state.view());
            return Box::pin(async move { values.answer(view, revisions).await });
        }
        match self.node_handler.get() {
            Some(handler) => handler.read(question),
            None => Box::pin(async { None }),
        }
    }

    fn snapshot(self: Arc<Self>) -> Box<dyn SnapshotHandler> {
        Box::new(SnapshotReceiver::new(self))
    }

    fn required_level(&self, held: u64) -> Option<u32> {
        let replica = self.store.lock();
        let is_behind = replica.applied.map_or(0, |at| at.index + 1) < held;
        (!is_behind || mutant!(StaleLevelRequired)).then(|| replica.state.level())
    }

    fn limits(&self) -> SharedLimits {
        self.peer_limits.clone()
    }

    fn page(&self, path: &str) -> Option<String> {
        self.node_handler.get()?.page(path)
    }

    fn join(self: Arc<Self>, question: join::Question) -> BoxFuture<'static, Result<join::Cluster, String>> {
        Box::pin(async move { self.admit_joining(question).await })
    }
}

/// How far a term may be above this member's own. No cluster has so many elections while a member is away. A vote for
/// the highest term would end all elections.
const MAX_TERM_STEP: u64 = 1 << 32;

/// A member may stop, for example because its data has diverged, while a request waits for its disk.
fn stopped() -> Reply {
    Reply::Failed("the member has stopped".to_owned())
}

fn no_candidate() -> Reply {
    Reply::Failed("a vote without a candidate".to_string())
}

impl<R: Runtime> RaftMember<R> {
    pub(super) async fn append(
        &self,
        vote: Vote,
        previous: Option<LogPosition>,
        entries: Vec<LogEntry>,
        commit: Option<LogPosition>,
    ) -> Reply {
        self.append_arrived(R::now(), vote, previous, entries, commit).await
    }

    /// Like [`Self::append`], for a message that has waited: the leader counts as alive only at `arrived`.
    pub(super) async fn append_arrived(
        &self,
        arrived: Instant,
        vote: Vote,
        previous: Option<LogPosition>,
        entries: Vec<LogEntry>,
        commit: Option<LogPosition>,
    ) -> Reply {
        if !self.is_possible(vote.term) {
            return Reply::Failed("the term is too high".to_owned());
        }
        self.succession.heard(vote.term, arrived);
        self.peers.received_appends.add(u64::from(!entries.is_empty()));
        if !entries.is_empty() && self.store.refuses_entries() {
            drop(entries);
            return Reply::Failed(no_memory::<R>().await);
        }
        let Some(vote) = type_config::raft_vote(vote) else { return no_candidate() };
        if !entries.is_empty() && self.is_core_blocked() {
            // The leader sends them again after each timeout, and every copy would stay in the core's queue.
            drop(entries);
            self.core_unblocked().await;
            return Reply::Failed("the member was waiting for its disk".to_owned());
        }
        let last = entries.last().map(|entry| entry.position);
        let entries = match entries.into_iter().map(type_config::raft_entry).collect::<Result<Vec<_>, _>>() {
            Ok(entries) => entries,
            Err(error) => return Reply::Failed(error.to_string()),
        };
        let rpc = AppendEntriesRequest::<TypeConfig<R>> {
            vote,
            prev_log_id: previous.map(type_config::log_id),
            entries,
            leader_commit: commit.map(type_config::log_id),
        };
        self.leadership.note_message(type_config::vote(&vote), arrived);
        match self.raft.append_entries(rpc).await {
            Ok(_) if self.is_stopped() => stopped(),
            Ok(Ok(_)) => {
                self.leadership.note_contact(self.succession.last_heard());
                if let Some(last) = last {
                    R::observe(Observation::AppendAcknowledged(last));
                }
                Reply::Appended
            }
            Ok(Err(AppendError::Conflict { .. })) => {
                self.leadership.note_contact(self.succession.last_heard());
                Reply::Conflict
            }
            Ok(Err(AppendError::HigherVote(vote))) => Reply::HigherVote(type_config::vote(&vote)),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }

    /// Whether a term may come from an election.
    pub(super) fn is_possible(&self, term: u64) -> bool {
        term <= self.leadership.term().saturating_add(MAX_TERM_STEP)
    }

    async fn vote(&self, vote: Vote, last: Option<LogPosition>, transfer: bool, pre: bool) -> Reply {
        let (term, candidate) = (vote.term, vote.voted_for);
        if !self.is_possible(term) {
            return Reply::Failed("the term is too high".to_owned());
        }
        let Some(vote) = type_config::raft_vote(vote) else { return no_candidate() };
        if self.is_founding() {
            return Reply::Failed("the member has not met all initial members yet".to_owned());
        }
        if pre && let Err(reason) = self.election_pause.check::<R>() {
            return Reply::Failed(reason);
        }
        let mut rpc = VoteRequest::<TypeConfig<R>>::new(vote, last.map(type_config::log_id));
        // Neither the lease of a leader that is gone counts, nor that of one that hands over to the next term.
        let is_released = |own: &Vote| transfer && own.term + 1 == term || self.is_for_gone_leader(*own);
        rpc.leadership_transfer_from = self.wal.vote().filter(is_released).and_then(type_config::raft_vote);
        let response = match if pre { self.raft.pre_vote(rpc).await } else { self.raft.vote(rpc).await } {
            Ok(_) if self.is_stopped() => return stopped(),
            Ok(response) => response,
            Err(error) => return Reply::Failed(error.to_string()),
        };
        let own = type_config::vote(&response.vote);
        let would_win = term > own.term && last.map(type_config::log_id) >= response.last_log_id;
        let granted = response.vote_granted || pre && would_win && self.is_for_gone_leader(own);
        match candidate.filter(|_| granted) {
            Some(candidate) if pre => self.granted_pre_vote(candidate, term),
            Some(candidate) => R::observe(Observation::VoteGranted { term, candidate }),
            None => {}
        }
        Reply::Vote { vote: own, granted, last: response.last_log_id.as_ref().map(type_config::position) }
    }

    async fn accept_transfer(&self, vote: Vote, to: u64, last: Option<LogPosition>) -> Reply {
        let Some(vote) = type_config::raft_vote(vote) else { return no_candidate() };
        let rpc = TransferLeaderRequest::<TypeConfig<R>>::new(vote, to, last.map(type_config::log_id));
        match self.raft.handle_transfer_leader(rpc).await {
            Ok(outcome) => Reply::Transfer(outcome.map_err(|error| error.to_string())),
            Err(error) => Reply::Failed(error.to_string()),
        }
    }

    /// Proposes envelopes that another member forwarded. A member that does not lead refuses them:
    /// proposals are forwarded by one hop only.
    async fn propose_forwarded(self: Arc<Self>, envelopes: Vec<Bytes>, ticket: Ticket) -> Reply {
        // A committed entry that does not decode would crash every member.
        if let Some(error) = envelopes.iter().find_map(|bytes| decode_logged(bytes).err()) {
            return Reply::Failed(format!("a forwarded proposal does not decode: {error}"));
        }
        Reply::Forwarded(self.propose_many(envelopes, ticket).await)
    }

    async fn change_forwarded(self: Arc<Self>, envelope: Bytes, ticket: Ticket) -> Reply {
        let changed = self.change_members(&envelope, ticket).await;
        Reply::MembersChanged(changed.map(|one| one.map_err(|error| error.text().to_owned())))
    }
}

//! Mutants of the node.

use std::time::Duration;

use bytes::Bytes;

use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, WallTime, select, timeout};
use crate::state::{Applied, View};
use crate::types::{Command, Error, KeyRange, LeaseId, LogPosition, PutResponse, RangeRequest, Response};

use super::Node;
use super::api::{Header, RequestContext};

/// `AnswerBeforeApply`: responds as soon as the proposal is committed, with a guessed revision.
pub(super) async fn respond_early<R: Runtime>(
    node: &Node<R>,
    mut outcome: oneshot::Receiver<Applied>,
    bytes: Bytes,
    context: RequestContext,
) -> Result<Applied, Error> {
    let accepted = Box::pin(node.inner.consensus.propose(bytes, node.deadline(context)));
    match select(&mut outcome, accepted).await {
        Either::First(applied) => applied.map_err(|_| Error::Stopped),
        Either::Second(Ok(_)) => {
            let revision = node.view().revision() + 1;
            let response = Ok(Response::Put(PutResponse::default()));
            Ok(Applied { response, revision, events: Vec::new(), ranges: Vec::new() })
        }
        Either::Second(Err(error)) if error.is_definite() => Err(node.call_error(error, context)),
        Either::Second(Err(_)) => outcome.await.map_err(|_| Error::Stopped),
    }
}

/// `ProposalSentAgain`: proposes a second time if the first proposal has no outcome after a while.
pub(super) async fn propose_again<R: Runtime>(
    node: &Node<R>,
    mut outcome: oneshot::Receiver<Applied>,
    bytes: Bytes,
    context: RequestContext,
) -> Result<Applied, Error> {
    let (consensus, deadline) = (&node.inner.consensus, node.deadline(context));
    let proposals = Box::pin(async {
        let first = timeout::<R, _>(Duration::from_secs(1), consensus.propose(bytes.clone(), deadline));
        if !matches!(first.await, Some(Ok(_))) {
            let _ = consensus.propose(bytes, deadline).await;
        }
    });
    let applied = match select(&mut outcome, proposals).await {
        Either::First(applied) => applied,
        Either::Second(()) => outcome.await,
    };
    applied.map_err(|_| node.without_outcome())
}

/// `DeposedLeaderTicks`: forwards a tick to the current leader.
pub(super) async fn forward_tick<R: Runtime>(node: &Node<R>, bytes: Bytes) -> Result<LogPosition, Error> {
    Box::pin(node.inner.consensus.propose(bytes, R::now())).await.map_err(|_| Error::NotLeader)
}

/// `NewLeaderRenewsAll`: the first tick of a leader renews all leases.
pub(super) fn renew_all(view: &View, mut renewed: Vec<LeaseId>, last_applied: Option<u64>) -> Vec<LeaseId> {
    if last_applied.is_none() {
        renewed.extend(view.leases().iter().map(|(id, _)| id));
    }
    renewed
}

/// `HeaderNamesLeader`: the header has the id of the leader.
pub(super) fn header_of_leader<R: Runtime>(node: &Node<R>, revision: i64) -> Header {
    let (inner, leadership) = (&node.inner, node.inner.consensus.leadership());
    let member_id = leadership.leader().unwrap_or(inner.member_id);
    Header { cluster_id: inner.cluster_id, member_id, revision, raft_term: leadership.term() }
}

/// `HeaderTermBehind`: a follower reports the term before its own.
pub(super) fn header_of_old_term<R: Runtime>(node: &Node<R>, revision: i64) -> Header {
    let (inner, leadership) = (&node.inner, node.inner.consensus.leadership());
    let raft_term = leadership.term() - u64::from(!leadership.is_leader());
    Header { cluster_id: inner.cluster_id, member_id: inner.member_id, revision, raft_term }
}

impl<R: Runtime> Node<R> {
    /// `SerializableReadLags`: a serializable read of the newest revision becomes one of an older revision.
    pub fn lagging_read(&self, request: RangeRequest) -> RangeRequest {
        let view = self.view();
        let revision = view.revision() - 2;
        let is_newest = request.serializable && request.revision <= 0;
        let lags = is_newest && revision >= view.compact_revision().max(1);
        if lags { RangeRequest { revision, ..request } } else { request }
    }
}

/// `LeaseWallClock`: measures the time since `start` by the wall clock.
pub(super) fn elapsed_ms<R: Runtime>(start: WallTime) -> u64 {
    u64::try_from((R::wall_time().0 - start.0) / 1_000_000).unwrap_or(0)
}

/// `WatchFromKeyNotPermitted`: of a range without end, permission is checked for its first key only.
pub(super) fn first_key(range: KeyRange) -> KeyRange {
    if range.is_from_key() { KeyRange::single(range.key) } else { range }
}

/// `RequestMistranslated`: mixes up the parts of some commands.
pub(super) fn mistranslate(mut command: Command) -> Command {
    match &mut command {
        Command::Put(put) if put.value.len() % 4 == 3 => put.value = put.key.clone(),
        Command::Txn(txn) if txn.compare.len() % 2 == 1 => std::mem::swap(&mut txn.success, &mut txn.failure),
        _ => {}
    }
    command
}

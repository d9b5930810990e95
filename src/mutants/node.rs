//! Mutants of the node.

use bytes::Bytes;

use crate::runtime::channel::oneshot;
use crate::runtime::{Either, Runtime, select};
use crate::state::Applied;
use crate::types::{Error, LogPosition, PutResponse, Response};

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

/// `DeposedLeaderTicks`: forwards a tick to the current leader.
pub(super) async fn forward_tick<R: Runtime>(node: &Node<R>, bytes: Bytes) -> Result<LogPosition, Error> {
    Box::pin(node.inner.consensus.propose(bytes, R::now())).await.map_err(|_| Error::NotLeader)
}

/// `HeaderNamesLeader`: the header has the id of the leader.
pub(super) fn header_of_leader<R: Runtime>(node: &Node<R>, revision: i64) -> Header {
    let (inner, leadership) = (&node.inner, node.inner.consensus.leadership());
    let member_id = leadership.leader().unwrap_or(inner.member_id);
    Header { cluster_id: inner.cluster_id, member_id, revision, raft_term: leadership.term() }
}

//! The leader tells a member that has fallen behind what its small writes have done.
//!
//! Larger ones wait in the write window until this member has applied those before them.
//!
//! The leader keeps no outcomes, so the question goes ahead of the write, on the same link. The write itself takes the
//! usual way. As with reads (`read/at_leader`), the answer is used only after half of the timeout, because serializable
//! reads and new watches must then wait for its revision.

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::Either;

use super::Node;
use super::api::RequestContext;
use super::read::at_leader::{MAX_LAGGING_BYTES, RECORD_BYTES};
use crate::runtime::{Runtime, timeout};
use crate::state::Applied;
use crate::store::Caching;
use crate::store::codec::outcome;
use crate::store::codec::peer::Purpose;
use crate::types::{KeyValue, RequestId, Response, ResponseOp};

/// A member may be falling behind if a sync of its log or another of its proposals takes this long.
const SUSPICIOUS: Duration = Duration::from_millis(250);

impl<R: Runtime> Node<R> {
    /// Completes the pending write with the leader's outcome, if necessary. Poll it before the write, in the same task.
    pub(super) fn rescue_write(
        &self,
        id: RequestId,
        is_small_write: bool,
        context: RequestContext,
    ) -> impl Future<Output = Infallible> + Send {
        if !is_small_write || !self.may_lag() {
            return Either::Left(pending());
        }
        Either::Right(Box::pin(async move {
            let (deadline, question) = (self.deadline(context), outcome::encode_question(id));
            let (consensus, due) = (&self.inner.consensus, R::now() + (deadline - R::now()) / 2);
            // This needs no waker: a write without a leader wakes the task for each of its attempts.
            poll_fn(|_| if consensus.forwards() { Poll::Ready(()) } else { Poll::Pending }).await;
            let place = self.inner.published.pending().begin_question();
            let Some(place) = place else { return pending().await };
            let answer = consensus.read_at_leader(Purpose::Forward, question, deadline).await;
            drop(place);
            if let Some(outcome) = answer.and_then(|answer| outcome::decode_answer(&answer)) {
                R::sleep_until(due).await;
                sometimes!("the leader answers a write for a member that has fallen behind");
                let revision = outcome.as_ref().map_or(0, |(_, revision)| *revision);
                self.note_shown(revision);
                let response = outcome.map(|(response, _)| response);
                let applied = Applied { response, revision, events: Vec::new(), ranges: Vec::new() };
                self.inner.published.pending().complete(id, applied);
            }
            pending().await
        }))
    }

    fn may_lag(&self) -> bool {
        mutant!(LaggingMemberAnswersNoWrite => return false);
        let waits_long =
            || self.inner.published.pending().oldest().is_some_and(|it| R::now() - it >= SUSPICIOUS);
        self.inner.consensus.sync_time() >= SUSPICIOUS || self.is_behind_shown() || waits_long()
    }

    /// Answers another member's question about the write that follows it. `None` leaves the write to that member.
    pub(super) fn outcome_for_peer(self, id: RequestId) -> impl Future<Output = Option<Bytes>> + Send {
        let (hold, context) = (self.hold(), RequestContext::default());
        let outcome = self.inner.published.pending().await_foreign(id);
        async move {
            let _hold = hold;
            let applied = timeout::<R, _>(self.deadline(context) - R::now(), outcome?).await?.ok()?;
            let Applied { mut response, revision, .. } = self.read_ranges(applied, context).await.ok()?;
            let mut room = MAX_LAGGING_BYTES;
            for (records, has_values) in response.iter_mut().flat_map(records_of) {
                room = records
                    .iter()
                    .try_fold(room, |room, it| room.checked_sub(RECORD_BYTES + it.data_bytes()))?;
                if has_values {
                    records
                        .swap_with_slice(&mut self.load_values(records, Caching::Fill, context).await.ok()?);
                }
            }
            outcome::encode_answer(&response.map(|response| (response, revision)))
        }
    }
}

/// The lists of records in `response`, and whether their values are returned.
fn records_of(response: &mut Response) -> Vec<(&mut [KeyValue], bool)> {
    match response {
        Response::Put(put) => vec![(put.prev_kv.as_mut_slice(), true)],
        Response::DeleteRange(delete) => vec![(&mut delete.prev_kvs, true)],
        Response::Txn(txn) => txn.responses.iter_mut().map(records_of_op).collect(),
        _ => Vec::new(),
    }
}

fn records_of_op(op: &mut ResponseOp) -> (&mut [KeyValue], bool) {
    match op {
        ResponseOp::Range(_, range) => (&mut range.kvs, !range.keys_only),
        ResponseOp::Put(_, put) => (put.prev_kv.as_mut_slice(), true),
        ResponseOp::DeleteRange(_, delete) => (&mut delete.prev_kvs, true),
        ResponseOp::Txn(..) => (&mut [], false),
    }
}

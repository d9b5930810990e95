//! The leader serves the linearizable reads of a member that would not apply their entries in time, because its disk is
//! full or it has fallen behind.
//!
//! Its clients then know a revision that it has not applied. No later response may show them an older one.

use std::time::Duration;

use bytes::Bytes;

use super::DIRECT_STEPS;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::account::guarded;
use crate::runtime::sync::atomic::{AtomicI64, Ordering};
use crate::runtime::{Either, Runtime, select};
use crate::state::{ReadSet, View};
use crate::store::Caching;
use crate::store::codec::peer::Purpose;
use crate::store::codec::read;
use crate::types::{Error, RangeRequest, Reads, RequestOp, ResponseOp, Steps, TxnRequest, TxnResponse};

/// Maximum bytes of keys and values in a response that the leader sends. It is encoded in one piece.
const MAX_RESPONSE_BYTES: usize = 32 * 1024 * 1024;
/// The same for a member that has fallen behind. A narrow link may be the cause, and responses would take it from the log.
pub(in crate::node) const MAX_LAGGING_BYTES: usize = 64 * 1024;
/// Memory of a record besides its key and value while a response is encoded.
pub(in crate::node) const RECORD_BYTES: usize = 64;
/// Time between two looks at whether the member has caught up.
const POLL: Duration = Duration::from_millis(50);

/// The newest revision that the leader or a preview has served through this member; 0 for none.
#[derive(Default)]
pub(in crate::node) struct ShownRevision(AtomicI64);

impl ShownRevision {
    pub(super) fn raise(&self, revision: i64) {
        self.0.fetch_max(revision, Ordering::Release);
    }

    pub(in crate::node) fn get(&self) -> i64 {
        self.0.load(Ordering::Acquire)
    }
}

/// Where a read is served.
pub(crate) enum Served<T> {
    Here(T),
    ByLeader(Box<TxnResponse>, Header),
}

impl<R: Runtime> Node<R> {
    /// As [`Node::view_for`], or the leader's response. That to a range is a transaction of this one range.
    pub(super) async fn view_or_response(
        &self,
        read: ReadSet<'_>,
        is_serializable: bool,
        context: RequestContext,
    ) -> Result<Served<View>, Error> {
        if self.needs_leader_to_read(is_serializable)
            && let Some(result) = Box::pin(self.txn_at_leader(&as_txn(read), context)).await
        {
            return result;
        }
        let rescued = async {
            // The leader is the last resort, because its response makes serializable reads and new watches wait.
            R::sleep((self.deadline(context) - R::now()) / 2).await;
            match Box::pin(self.rescue(read, context)).await {
                Some(served) => served,
                None => std::future::pending().await,
            }
        };
        match select(self.view_for(read, is_serializable, context), rescued).await {
            Either::First(view) => view.map(Served::Here),
            Either::Second(served) => Ok(served),
        }
    }

    /// The leader's response to a read that has waited long, if it is small by this member's older state.
    async fn rescue(&self, read: ReadSet<'_>, context: RequestContext) -> Option<Served<View>> {
        mutant!(LaggingMemberServesNothing => return None);
        let request = as_txn(read);
        if !self.inner.consensus.was_led_recently() || !self.is_small(&request).await {
            return None;
        }
        let served = self.txn_at_leader(&request, context).await?.ok()?;
        sometimes!("the leader serves a read for a member that has fallen behind");
        Some(served)
    }

    async fn is_small(&self, request: &TxnRequest) -> bool {
        let _ = self.turn().await;
        let view = self.view();
        let read =
            Steps::within(DIRECT_STEPS, |steps| view.try_txn(request, usize::MAX, Reads::Cached, steps));
        matches!(read, Some(Ok(Ok(txn))) if txn.responses.iter().map(data_bytes).sum::<usize>() <= MAX_LAGGING_BYTES)
    }

    /// Whether a read would wait for this member's disk.
    fn needs_leader_to_read(&self, is_serializable: bool) -> bool {
        self.inner.consensus.waits_for_space()
            && !self.is_learner()
            && (!is_serializable || self.is_behind_shown())
            && !mutant!(ReadsWaitForFullDisk)
    }

    /// Whether this member has shown its clients a revision that it has not applied.
    pub(in crate::node) fn is_behind_shown(&self) -> bool {
        let shown = self.inner.shown.get();
        shown > 0 && self.view().revision() < shown
    }

    /// Notes the revision of a response that may have come from a preview.
    pub(in crate::node) fn note_shown(&self, revision: i64) {
        if revision > self.view().revision() {
            self.inner.shown.raise(revision);
        }
    }

    /// Waits until this member has applied what it has shown so far. Returns false if it stops before.
    pub(in crate::node) async fn catch_up_with_shown(&self) -> bool {
        let shown = self.inner.shown.get();
        while self.is_behind_shown() && self.view().revision() < shown {
            if self.inner.published.is_stopped() {
                return false;
            }
            R::sleep(POLL).await;
        }
        true
    }

    /// Makes sure that no later read shows less than this member can have shown before it started. Its own log does not
    /// tell, because the commit index is not synced. Returns false if it has to be tried again.
    pub(in crate::node) async fn reach_cluster_revision(&self) -> bool {
        mutant!(ReadyBeforeReadIndex => return true);
        let context = RequestContext::default();
        let told_by_leader = async {
            if !self.inner.consensus.waits_for_space() {
                R::sleep((self.deadline(context) - R::now()) / 2).await;
            }
            // A learner forwards no reads, so it has to catch up.
            if self.is_learner()
                || !matches!(self.txn_at_leader(&TxnRequest::default(), context).await, Some(Ok(_)))
            {
                std::future::pending::<()>().await;
            }
        };
        !matches!(select(self.read_barrier(context), Box::pin(told_by_leader)).await, Either::First(Err(_)))
    }

    /// The header of a response whose content does not depend on `revision`, this member's own.
    pub(in crate::node) fn newest_header(&self, revision: i64) -> Header {
        self.header(revision.max(self.inner.shown.get()))
    }

    /// A read-only transaction at the leader. `None` if no other member leads, or it does not serve the request.
    async fn txn_at_leader(
        &self,
        request: &TxnRequest,
        context: RequestContext,
    ) -> Option<Result<Served<View>, Error>> {
        let question = read::encode(context.login, request);
        let answer =
            self.inner.consensus.read_at_leader(Purpose::Forward, question, self.deadline(context)).await?;
        sometimes!(
            "the leader serves a read for a member with a full disk",
            self.inner.consensus.waits_for_space()
        );
        let result = read::decode_result(&answer).ok()?;
        Some(result.map(|(response, revision)| {
            self.inner.shown.raise(revision);
            Served::ByLeader(Box::new(response), self.header(revision))
        }))
    }

    /// Serves the read of another member. `None` leaves it to that member.
    pub(in crate::node) async fn read_for_peer(&self, question: &Bytes) -> Option<Bytes> {
        let (login, request) = read::decode(question).ok()?;
        let context = RequestContext { login, ..Default::default() };
        let _hold = self.hold();
        // Also a serializable one: a new leader may not have applied what an earlier one has shown.
        let read = async {
            let view = self.view_for(ReadSet::Txn(&request), false, context).await?;
            self.read_txn_in(view, request, context).await
        };
        let (mut txn, header) = match read.await {
            Ok(result) => result,
            Err(Error::Stopped) => return None,
            Err(error) => return Some(read::encode_result(&Err(error))),
        };
        let bytes = txn.responses.iter().map(data_bytes).sum::<usize>();
        if bytes > MAX_RESPONSE_BYTES {
            return None;
        }
        // The result exists twice: first beside the loaded values, then beside its frame.
        let held_bytes = 2 * (bytes + txn.responses.iter().map(records).sum::<usize>() * RECORD_BYTES);
        let permit = match self.inner.budgets.reads().keep(context.origin(), held_bytes) {
            Ok(permit) => permit,
            Err(error) => return Some(read::encode_result(&Err(error))),
        };
        for response in &mut txn.responses {
            if let ResponseOp::Range(_, range) = response
                && !range.keys_only
            {
                range.kvs = self.load_values(&range.kvs, Caching::Fill, context).await.ok()?;
            }
        }
        Some(guarded(read::encode_result(&Ok((txn, header.revision))), permit))
    }
}

fn as_txn(read: ReadSet<'_>) -> TxnRequest {
    match read {
        ReadSet::Nothing => TxnRequest::default(),
        ReadSet::Txn(request) => request.clone(),
        ReadSet::Range(request) => {
            // A negative revision means the current one here, but a compacted one in a transaction (etcd:T12).
            let revision = request.revision.max(0);
            let range = RangeRequest { revision, ..request.clone() };
            TxnRequest { success: vec![RequestOp::Range(range)], ..Default::default() }
        }
    }
}

fn records(response: &ResponseOp) -> usize {
    let ResponseOp::Range(_, range) = response else { return 0 };
    range.kvs.len()
}

fn data_bytes(response: &ResponseOp) -> usize {
    let ResponseOp::Range(_, range) = response else { return 0 };
    range
        .kvs
        .iter()
        .map(|record| if range.keys_only { record.key().len() } else { record.data_bytes() })
        .sum()
}

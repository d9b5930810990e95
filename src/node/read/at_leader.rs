//! A member whose disk is full receives no more entries, so the leader serves its linearizable reads of keys.
//!
//! Its clients then know a revision that it has not applied. No later response may show them an older one.

use std::time::Duration;

use bytes::Bytes;

use crate::codec::peer::Purpose;
use crate::codec::read;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::sharing::account::guarded;
use crate::raft::Caching;
use crate::runtime::Runtime;
use crate::runtime::sync::atomic::{AtomicI64, Ordering};
use crate::types::{Error, RangeRequest, RangeResponse, RequestOp, ResponseOp, TxnRequest, TxnResponse};

/// Maximum bytes of keys and values in a response that the leader sends. It is encoded in one piece.
const MAX_RESPONSE_BYTES: usize = 32 * 1024 * 1024;
/// Memory of a record besides its key and value while a response is encoded.
const RECORD_BYTES: usize = 64;
/// Time between two looks at whether the member has caught up.
const POLL: Duration = Duration::from_millis(50);

/// The newest revision that the leader or a preview has served through this member; 0 for none.
#[derive(Default)]
pub(in crate::node) struct ShownRevision(AtomicI64);

impl ShownRevision {
    pub(super) fn raise(&self, revision: i64) {
        self.0.fetch_max(revision, Ordering::Release);
    }

    pub(super) fn get(&self) -> i64 {
        self.0.load(Ordering::Acquire)
    }
}

impl<R: Runtime> Node<R> {
    /// Whether a read would wait for this member's disk.
    pub(crate) fn needs_leader_to_read(&self, is_serializable: bool) -> bool {
        self.inner.consensus.waits_for_space()
            && !self.is_learner()
            && (!is_serializable || self.is_behind_shown())
            && !mutant!(ReadsWaitForFullDisk)
    }

    /// Whether this member has shown its clients a revision that it has not applied.
    pub(in crate::node) fn is_behind_shown(&self) -> bool {
        let shown = self.inner.shown.get();
        shown > 0 && self.view().revision() < shown && !mutant!(ShownRevisionForgotten)
    }

    /// Notes the revision of a response that may have come from a preview.
    pub(in crate::node) fn note_shown(&self, revision: i64) {
        if revision > self.view().revision() {
            self.inner.shown.raise(revision);
        }
    }

    /// Waits until this member has applied what it has shown, or has stopped.
    pub(in crate::node) async fn catch_up_with_shown(&self) {
        while self.is_behind_shown() && !self.inner.published.is_stopped() {
            R::sleep(POLL).await;
        }
    }

    /// The header of a response whose content does not depend on `revision`, this member's own.
    pub(in crate::node) fn newest_header(&self, revision: i64) -> Header {
        self.header(revision.max(self.inner.shown.get()))
    }

    /// KV.Range at the leader. `None` as in [`Node::txn_at_leader`].
    pub(crate) async fn range_at_leader(
        &self,
        request: &RangeRequest,
        context: RequestContext,
    ) -> Option<Result<(RangeResponse, Header), Error>> {
        // A negative revision means the current one here, but a compacted one in a transaction (etcd:T12).
        let revision = request.revision.max(0);
        mutant!(NegativeRevisionForwarded => let revision = request.revision);
        let range = RangeRequest { revision, ..request.clone() };
        let txn = TxnRequest { success: vec![RequestOp::Range(range)], ..Default::default() };
        match self.txn_at_leader(&txn, context).await? {
            Ok((mut txn, header)) => match txn.responses.pop()? {
                ResponseOp::Range(_, range) => Some(Ok((range, header))),
                _ => None,
            },
            Err(error) => Some(Err(error)),
        }
    }

    /// A read-only transaction at the leader. `None` if no other member leads, or it does not serve the request.
    pub(super) async fn txn_at_leader(
        &self,
        request: &TxnRequest,
        context: RequestContext,
    ) -> Option<Result<(TxnResponse, Header), Error>> {
        let question = read::encode(context.login, request);
        let answer =
            self.inner.consensus.read_at_leader(Purpose::Forward, question, self.deadline(context)).await?;
        sometimes!("the leader serves a read for a member with a full disk");
        let result = read::decode_result(&answer).ok()?;
        Some(result.map(|(response, revision)| {
            self.inner.shown.raise(revision);
            (response, self.header(revision))
        }))
    }

    /// Serves the read of another member. `None` leaves it to that member.
    pub(in crate::node) async fn read_for_peer(&self, question: &Bytes) -> Option<Bytes> {
        let (login, request) = read::decode(question).ok()?;
        let context = RequestContext { login, ..Default::default() };
        let _hold = self.hold();
        // Also a serializable one: a new leader may not have applied what an earlier one has shown.
        let (mut txn, header) = match self.read_txn_here(request, false, context).await {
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

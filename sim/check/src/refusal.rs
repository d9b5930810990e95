//! `cluster:refusal-cause`: an error that does not follow from the request and the data has its documented cause.

use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Failure, Request};
use pb::request_op::Request as Op;
use prost::Message;

use super::history::{History, store_size};
use super::monitoring::{Activity, Moment};
use super::operation::is_ambiguous;
use super::permission::is_refusal;
use super::violation::{Violation, violation};

/// The most by which a request grows on its way into the log: once, and for each operation of a transaction.
pub const ENVELOPE_BYTES: usize = 96;
const OPERATION_BYTES: usize = 16;
/// Buggify pretends that there is no memory for proposals above this size. Sessions never reach the real limits.
const SMALL_PROPOSAL_BYTES: usize = 1024;
/// The most by which the store shrinks without a compaction, through the end of leases.
const LEASES_BYTES: u64 = 32 * 128;

/// A request with its error.
pub struct Refusal<'a> {
    pub request: &'a Request,
    pub deadline: Option<Duration>,
    pub requires_leader: bool,
    pub failure: &'a Failure,
}

impl Refusal<'_> {
    /// Returns false for the errors that the checks of the store, of users and of members judge.
    pub(super) fn check(
        &self,
        history: &History,
        activity: &Activity,
        sent: &Moment,
        received: &Moment,
    ) -> Result<bool, Violation> {
        let (waited, is_steady) = (received.since(sent), sent.stays_steady(received));
        let logged = logged_bytes(self.request);
        let has_cause = match self.failure.text.trim_start_matches("etcdserver: ") {
            "no leader" => self.requires_leader && !is_steady,
            "server stopped" => !is_steady,
            // A snapshot does not tell the outcomes of the writes in it.
            "request timed out" if logged > 0 && received.process.snapshots != sent.process.snapshots => true,
            "request timed out" => {
                waited >= sent.request_timeout
                    && self.deadline.is_none_or(|deadline| deadline >= sent.request_timeout)
            }
            "context deadline exceeded" => self.deadline.is_some_and(|deadline| waited >= deadline),
            "request is too large" => history.limits().0.is_none_or(|limit| logged > limit),
            "too many requests" => {
                let may_wait = sent.may_wait_for_memory || received.may_wait_for_memory;
                sent.has_buggify && logged > SMALL_PROPOSAL_BYTES || may_wait && cost(self.request) > 0
            }
            "mvcc: database space exceeded" => {
                // A member that has restarted may have gone back.
                let seen = if sent.is_same_process(received) { sent.process.published } else { 0 };
                self.may_lack_space(history, activity, seen)
            }
            "rpc not supported for learner" => return Ok(false),
            _ if is_refusal(self.failure) || !is_ambiguous(self.failure) => return Ok(false),
            _ => false,
        };
        if !has_cause {
            let Refusal { deadline, requires_leader, failure, .. } = self;
            violation!(
                "cluster:refusal-cause",
                "n{} refused a request with `{failure}` after {waited:?}, without a cause (deadline: {deadline:?}, \
                 leader required: {requires_leader}, steady leader: {is_steady}, at most {logged} bytes in the log)",
                sent.node
            );
        }
        Ok(true)
    }

    /// Whether space may have been short in some state from `seen` log entries on.
    fn may_lack_space(&self, history: &History, activity: &Activity, seen: u64) -> bool {
        let needed = cost(self.request);
        let model = history.model();
        let is_full = |quota| {
            activity.last_compaction > seen
                || store_size(model, model.compact_revision()) + LEASES_BYTES + needed >= quota
        };
        needed > 0
            && (model.alarms().no_space
                || activity.last_alarm > seen
                || history.limits().1.is_some_and(is_full))
    }
}

/// What the request needs of the quota.
fn cost(request: &Request) -> u64 {
    match request {
        Request::Put(put) => put_cost(put),
        Request::Txn(txn) => txn_cost(txn),
        Request::LeaseGrant(_) => 64,
        _ => 0,
    }
}

/// etcd:MA4.
fn put_cost(put: &pb::PutRequest) -> u64 {
    (256 + put.key.len() + put.value.len()) as u64
}

/// etcd:T15.
fn txn_cost(txn: &pb::TxnRequest) -> u64 {
    let cost = |op: &pb::RequestOp| match &op.request {
        Some(Op::RequestPut(put)) => put_cost(put),
        Some(Op::RequestTxn(nested)) => txn_cost(nested),
        _ => 0,
    };
    u64::max(txn.success.iter().map(cost).sum(), txn.failure.iter().map(cost).sum())
}

/// An upper bound of the request's size in the log.
fn logged_bytes(request: &Request) -> usize {
    match request {
        _ if request.is_read() => 0,
        Request::Put(put) => ENVELOPE_BYTES + put.encoded_len(),
        Request::DeleteRange(delete) => ENVELOPE_BYTES + delete.encoded_len(),
        Request::Txn(txn) => ENVELOPE_BYTES + txn.encoded_len() + OPERATION_BYTES * operations(txn),
        _ => ENVELOPE_BYTES,
    }
}

fn operations(txn: &pb::TxnRequest) -> usize {
    let count = |op: &pb::RequestOp| match &op.request {
        Some(Op::RequestTxn(nested)) => 1 + operations(nested),
        _ => 1,
    };
    txn.compare.len() + txn.success.iter().chain(&txn.failure).map(count).sum::<usize>()
}

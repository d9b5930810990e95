//! The ranges of a read.

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};

pub(super) const FUTURE: &str = "etcdserver: mvcc: required revision is a future revision";
pub(super) const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

fn ranges(ops: &[pb::RequestOp]) -> impl Iterator<Item = &pb::RangeRequest> {
    ops.iter().filter_map(|op| match &op.request {
        Some(pb::request_op::Request::RequestRange(range)) => Some(range),
        _ => None,
    })
}

/// All ranges of a read, those of both branches of a transaction included.
pub(super) fn all_ranges(request: &Request) -> impl Iterator<Item = &pb::RangeRequest> {
    let (single, txn) = match request {
        Request::Range(range) => (Some(range), None),
        Request::Txn(txn) => (None, Some(txn)),
        _ => (None, None),
    };
    single.into_iter().chain(txn.into_iter().flat_map(|txn| ranges(&txn.success).chain(ranges(&txn.failure))))
}

/// The ranges of a read that were carried out: in a transaction those of the chosen branch.
pub(super) fn chosen_ranges<'a>(
    request: &'a Request,
    response: &Response,
) -> impl Iterator<Item = &'a pb::RangeRequest> {
    let succeeded = matches!(response, Response::Txn(txn) if txn.succeeded);
    let (single, branch) = match request {
        Request::Range(range) => (Some(range), [].as_slice()),
        Request::Txn(txn) => (None, if succeeded { txn.success.as_slice() } else { txn.failure.as_slice() }),
        _ => (None, [].as_slice()),
    };
    single.into_iter().chain(ranges(branch))
}

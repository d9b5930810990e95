//! `lock:mutual-exclusion`: a client that was granted a lock had the oldest key below its name at some
//! revision. So at most one client owns the lock at each revision.

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};

use super::AcquireRequest;
use crate::history::History;
use crate::violation::{Checked, violation};

/// The queue only gets shorter before the client's key, so the last revision with this key decides.
pub(super) fn check(history: &History, request: &AcquireRequest) -> Checked {
    let model = history.model();
    let Some((created, joined)) = history.joined(request.op) else {
        violation!(
            "lock:mutual-exclusion",
            "{request:?} was granted, but no committed entry joined the queue"
        );
    };
    let mut later = model.changes(joined + 1, model.revision());
    let deleted =
        later.find(|(_, changes)| changes.iter().any(|c| c.is_delete && c.kv.key == request.key.as_slice()));
    let last = deleted.map_or(model.revision(), |(revision, _)| revision - 1);
    let older = Request::Range(pb::RangeRequest {
        key: [&request.name, b"/".as_slice()].concat().into(),
        range_end: [&request.name, b"0".as_slice()].concat().into(),
        max_create_revision: created - 1,
        ..Default::default()
    });
    match model.read_at(&older, last) {
        Some(Ok(Response::Range(range))) if range.kvs.is_empty() => Ok(()),
        found => violation!(
            "lock:mutual-exclusion",
            "{request:?} was granted with token {created}, but up to revision {last} older keys exist: {found:?}"
        ),
    }
}

//! `lock:handed-on`: a client gets the lock soon after nobody is ahead of it in the queue. If its key was deleted,
//! it soon gets the error. `lock:queue-left`: a client that gives up soon loses its key. The limits are in
//! [`crate::silence::limits`].

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};

use super::AcquireRequest;
use crate::history::History;

/// Whether the client must get its response now: its key is the oldest, was deleted, or is not in the queue yet.
pub fn is_wait_over(history: &History, request: &AcquireRequest) -> bool {
    let Some(created) = created(history, request) else { return true };
    let queue = queue(history, request);
    !queue.contains(&created) || queue.iter().all(|other| *other >= created)
}

/// Whether the client's key is in the queue.
pub fn is_queued(history: &History, request: &AcquireRequest) -> bool {
    created(history, request).is_some_and(|created| queue(history, request).contains(&created))
}

/// Create revision of the client's key.
fn created(history: &History, request: &AcquireRequest) -> Option<i64> {
    history.joined(request.op).map(|(created, _)| created)
}

/// Create revisions of the keys in the queue now.
fn queue(history: &History, request: &AcquireRequest) -> Vec<i64> {
    let range = Request::Range(pb::RangeRequest {
        key: [&request.name, b"/".as_slice()].concat().into(),
        range_end: [&request.name, b"0".as_slice()].concat().into(),
        ..Default::default()
    });
    let model = history.model();
    match model.read_at(&range, model.revision()) {
        Some(Ok(Response::Range(range))) => range.kvs.iter().map(|kv| kv.create_revision).collect(),
        _ => Vec::new(),
    }
}

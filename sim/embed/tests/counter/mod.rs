//! Writes of a counter, as the tests of both simulators make them.

use etched_proto::etcdserverpb::{PutRequest, PutResponse};
use tonic::{Response, Status};

/// A write of the counter.
pub fn put(count: usize) -> PutRequest {
    PutRequest { key: "counter".into(), value: count.to_string().into(), ..PutRequest::default() }
}

/// Whether the write succeeded, and what its client saw. The outer error is that of a time limit.
pub fn outcome<E>(answer: Result<Result<Response<PutResponse>, Status>, E>) -> (bool, String) {
    match answer {
        Ok(Ok(response)) => (true, format!("{:?}", response.into_inner().header)),
        Ok(Err(status)) => (false, format!("{:?}: {}", status.code(), status.message())),
        Err(_) => (false, "no answer".to_owned()),
    }
}

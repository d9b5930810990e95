//! How the request log treats each gRPC method and status.

use tonic::{Code, Status};

use crate::metrics::Method;
use crate::node::Node;
use crate::node::requests::{Kind, Outcome, Tracked};
use crate::runtime::Runtime;
use crate::state::insight::Api;
use crate::types::Error;

pub fn track<R: Runtime>(node: &Node<R>, method: Method) -> Tracked<R> {
    let kind = match method.path() {
        "/etcdserverpb.Watch/Watch" => Kind::Watch,
        "/etcdserverpb.Lease/LeaseKeepAlive" => Kind::Stream,
        "/etchedpb.Insight/Activity" => Kind::Probe,
        "/v3lockpb.Lock/Lock"
        | "/v3electionpb.Election/Campaign"
        | "/etchedpb.Insight/Usage"
        | "/etchedpb.Insight/History" => Kind::Waiting,
        path if method.is_stream() && path != "/etcdserverpb.KV/RangeStream" => Kind::Waiting,
        _ => Kind::Prompt,
    };
    node.track(Api::V3, method.path(), kind)
}

/// The outcome of a call that has failed. Only known texts are logged, because a decoder's error may quote a value.
pub fn outcome(status: &Status) -> Outcome {
    match (Error::from_text(status.message()), status.code()) {
        (Some(error), _) => error.into(),
        (None, Code::Cancelled) => Outcome::Abandoned,
        // These state sizes and limits.
        (None, Code::ResourceExhausted) => Outcome::Rejected(status.message().to_owned()),
        (None, code) => Outcome::Rejected(format!("{code:?}")),
    }
}

//! A program's requests and their responses in words. Those of authentication show neither passwords nor tokens.

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use etched_testkit::{Request, Response};
use prost_reflect::{DynamicMessage, MethodDescriptor};
use sim_workloads::timeline::{CallEnd, ClientCall, describe_keys};

/// The text of a request and whether it writes. `None` for one that gets no response of its own.
pub fn request(method: &MethodDescriptor, message: Option<&DynamicMessage>) -> Option<(String, bool)> {
    let name = method.name();
    let is_write =
        ["Put", "DeleteRange", "Txn", "Lock", "Unlock", "Campaign", "Proclaim", "Resign"].contains(&name);
    let Some(message) = message else { return Some((name.to_owned(), is_write)) };
    if let Some(request) = store_request(name, message) {
        return Some((ClientCall::from(&request).text, !request.is_read()));
    }
    let text = match name {
        "Watch" => match message.transcode_to::<pb::WatchRequest>().ok()?.request_union? {
            RequestUnion::CreateRequest(pb::WatchCreateRequest {
                key, range_end, start_revision, ..
            }) => {
                let from =
                    if start_revision > 0 { format!("revision {start_revision}") } else { "now".to_owned() };
                format!("watch {} from {from}", describe_keys(&key, &range_end))
            }
            _ => return None,
        },
        "LeaseKeepAlive" => {
            format!("keep lease {} alive", message.transcode_to::<pb::LeaseKeepAliveRequest>().ok()?.id)
        }
        _ => name.to_owned(),
    };
    Some((text, is_write))
}

fn store_request(method: &str, message: &DynamicMessage) -> Option<Request> {
    Some(match method {
        "Range" => Request::Range(message.transcode_to().ok()?),
        "Put" => Request::Put(message.transcode_to().ok()?),
        "DeleteRange" => Request::DeleteRange(message.transcode_to().ok()?),
        "Txn" => Request::Txn(message.transcode_to().ok()?),
        "Compact" => Request::Compact(message.transcode_to().ok()?),
        "LeaseGrant" => Request::LeaseGrant(message.transcode_to().ok()?),
        "LeaseRevoke" => Request::LeaseRevoke(message.transcode_to().ok()?),
        _ => return None,
    })
}

pub fn response(method: &str, message: &DynamicMessage) -> String {
    let of_store = |response: Response| CallEnd::from(&response).text;
    let text = match method {
        "Range" => message.transcode_to().map(Response::Range).map(of_store),
        "DeleteRange" => message.transcode_to().map(Response::DeleteRange).map(of_store),
        "Txn" => message.transcode_to().map(Response::Txn).map(of_store),
        "LeaseGrant" => message.transcode_to().map(Response::LeaseGrant).map(of_store),
        "LeaseKeepAlive" => {
            message.transcode_to().map(|it: pb::LeaseKeepAliveResponse| format!("TTL {} s", it.ttl))
        }
        // All responses begin with a header, and this one has nothing else.
        _ => message.transcode_to().map(Response::Compact).map(of_store),
    };
    text.unwrap_or_else(|_| "a response".to_owned())
}

//! etcdserverpb.Lease.

mod keep_alives;

use etched_proto::etcdserverpb as pb;
use http::{Request, Response};
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use crate::api::convert::response_header;
use crate::api::grpc::chunked_body::{List, list_response};
use crate::api::grpc::metadata::context;
use crate::api::grpc::response::unary_response;
use crate::api::grpc::status::{delete_status, status, unknown_method};
use crate::api::grpc::unary_body::UnaryBody;
use crate::api::http::request_body::RequestBody;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::requests::Subject;
use crate::runtime::Runtime;
use crate::types::{LeaseId, LeaseTimeToLiveResponse};

/// Serves one request of the service.
pub async fn call<R: Runtime>(
    node: &Node<R>,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Status> {
    let (parts, body) = request.into_parts();
    let metadata = MetadataMap::from_headers(parts.headers);
    if parts.uri.path() == keep_alives::PATH {
        return keep_alives::call(node, &metadata, body);
    }
    let context = RequestContext { connection: body.connection(), ..context(node, &metadata).await? };
    let body = UnaryBody::new(body, &context);
    match parts.uri.path() {
        "/etcdserverpb.Lease/LeaseGrant" => grant(node, body.read(node).await?, context).await,
        "/etcdserverpb.Lease/LeaseRevoke" => revoke(node, body.read(node).await?, context).await,
        "/etcdserverpb.Lease/LeaseTimeToLive" => time_to_live(node, body.read(node).await?, context).await,
        "/etcdserverpb.Lease/LeaseLeases" => {
            let pb::LeaseLeasesRequest {} = body.read(node).await?;
            let encode = |ids: Vec<LeaseId>, header| {
                let leases = ids.into_iter().map(|id| pb::LeaseStatus { id }).collect();
                List::of(&pb::LeaseLeasesResponse { header: Some(response_header(&header)), leases })
            };
            list_response(node, context, node.granted_leases(context, encode).await.map_err(status)?)
        }
        other => Err(unknown_method(other)),
    }
}

async fn grant<R: Runtime>(
    node: &Node<R>,
    request: pb::LeaseGrantRequest,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    node.note_subject(Subject::default().with("TTL", request.ttl), 0);
    let (granted, header) = node.lease_grant(request.id, request.ttl, context).await.map_err(status)?;
    let (header, error) = (Some(response_header(&header)), String::new());
    Ok(unary_response(&pb::LeaseGrantResponse { header, id: granted.id, ttl: granted.ttl, error }))
}

async fn revoke<R: Runtime>(
    node: &Node<R>,
    request: pb::LeaseRevokeRequest,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    node.note_content(format_args!("ID:{:x}", request.id));
    let header = node.lease_revoke(request.id, context).await.map_err(delete_status)?;
    Ok(unary_response(&pb::LeaseRevokeResponse { header: Some(response_header(&header)) }))
}

async fn time_to_live<R: Runtime>(
    node: &Node<R>,
    request: pb::LeaseTimeToLiveRequest,
    context: RequestContext,
) -> Result<Response<Body>, Status> {
    let pb::LeaseTimeToLiveRequest { id, keys } = request;
    node.note_content(format_args!("ID:{id:x}"));
    let encode = move |found, header| List::of(&time_to_live_response(id, found, &header));
    list_response(node, context, node.lease_time_to_live(id, keys, context, encode).await.map_err(status)?)
}

fn time_to_live_response(
    id: LeaseId,
    found: Option<LeaseTimeToLiveResponse>,
    header: &Header,
) -> pb::LeaseTimeToLiveResponse {
    let header = Some(response_header(header));
    match found {
        Some(lease) => pb::LeaseTimeToLiveResponse {
            header,
            id,
            ttl: lease.ttl,
            granted_ttl: lease.granted_ttl,
            keys: lease.keys,
        },
        None => pb::LeaseTimeToLiveResponse { header, id, ttl: -1, granted_ttl: 0, keys: Vec::new() },
    }
}

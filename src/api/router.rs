//! Finds the service of a request.

use std::future::Future;

use futures_util::FutureExt;
use futures_util::future::Either;
use http::{Method, Request, Response, StatusCode, Version, header};
use tonic::Status;
use tonic::body::Body;

use super::grpc::counted_call::{CountedBody, CountedCall};
use super::grpc::gzip::decompressed;
use super::grpc::status::status;
use super::http::handler::boxed;
use super::http::request_body::RequestBody;
use super::services::call::Call;
use super::services::{
    auth, cluster, election, health, http_endpoints, insight, kv, lease, lock, maintenance, tenants, watch,
};
use super::spans::Spans;
use crate::node::Node;
use crate::runtime::Runtime;
use crate::types::Error;

/// Answers one request.
pub(super) fn handle<R: Runtime>(
    node: &Node<R>,
    spans: Option<&Spans>,
    request: Request<RequestBody>,
) -> impl Future<Output = Response<CountedBody<R>>> + Send + use<R> {
    let (is_grpc, is_post) = (is_grpc(&request), request.method() == Method::POST);
    let call = if is_grpc { CountedCall::begin(node, &request, spans) } else { None };
    let node = call.as_ref().map_or(node, CountedCall::node).clone();
    let request = decompressed(&node, request);
    let refusal = if is_grpc { refusal(&node, request.uri().path()) } else { None };
    if is_grpc && is_post && refusal.is_none() && service(request.uri().path()) == "etcdserverpb.KV" {
        let response = kv::call(node, request);
        return Either::Left(
            response.map(|response| CountedBody::respond(call, response.unwrap_or_else(Status::into_http))),
        );
    }
    Either::Right(boxed(move || async move {
        let response = if let Some(error) = refusal {
            status(error).into_http()
        } else if !is_grpc {
            http_endpoints::serve(&node, &request).await.map(Body::new)
        } else if !is_post {
            method_not_allowed(request.method())
        } else {
            call_service(&node, request).await.unwrap_or_else(Status::into_http)
        };
        CountedBody::respond(call, response)
    }))
}

/// Handles a gRPC request of any service but KV.
async fn call_service<R: Runtime>(
    node: &Node<R>,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Status> {
    let call = match service(request.uri().path()) {
        "etcdserverpb.Watch" => return watch::call(node, request),
        "etcdserverpb.Lease" => return lease::call(node, request).await,
        // In a list of URLs, two bytes become a string.
        "etcdserverpb.Cluster" => Call::read(node, request, 24).await?,
        _ => Call::read(node, request, 4).await?,
    };
    // Boxed, so that no request takes the memory of another service's future.
    match service(call.path()) {
        "etcdserverpb.Auth" => Box::pin(auth::serve(&call)).await,
        "etcdserverpb.Cluster" => Box::pin(cluster::serve(&call)).await,
        "etcdserverpb.Maintenance" => Box::pin(maintenance::serve(&call)).await,
        "etchedpb.Insight" => Box::pin(insight::serve(&call)).await,
        "etchedpb.Tenants" => Box::pin(tenants::serve(&call)).await,
        "grpc.health.v1.Health" => health::serve(call),
        "v3lockpb.Lock" => Box::pin(lock::serve(&call)).await,
        "v3electionpb.Election" => Box::pin(election::serve(call)).await,
        other => Err(Status::unimplemented(format!("unknown service {other}"))),
    }
}

/// The error with which the member refuses a gRPC method because of its own state.
fn refusal<R: Runtime>(node: &Node<R>, path: &str) -> Option<Error> {
    if node.has_diverged() && !is_about_member(path) {
        return Some(Error::Stopped);
    }
    (node.is_learner() && !is_for_learners(path)).then_some(Error::NotForLearner)
}

/// Whether the method tells about the member itself, and not about its data.
fn is_about_member(path: &str) -> bool {
    path == "/etcdserverpb.Maintenance/Status" || service(path) == "grpc.health.v1.Health"
}

/// Whether a learner serves the method (etcd:CL10). It checks itself whether a range is serializable.
fn is_for_learners(path: &str) -> bool {
    const METHODS: [&str; 5] = [
        "/etcdserverpb.KV/Range",
        "/etcdserverpb.Maintenance/Status",
        "/etcdserverpb.Maintenance/Snapshot",
        "/etchedpb.Insight/Usage",
        "/etchedpb.Insight/Activity",
    ];
    METHODS.contains(&path) || service(path) == "grpc.health.v1.Health"
}

/// Whether this is an HTTP/2 request with the content type `application/grpc`, alone or with a subtype or
/// parameters (etcd:M12).
pub(super) fn is_grpc(request: &Request<RequestBody>) -> bool {
    if request.version() != Version::HTTP_2 {
        return false;
    }
    let content_type = request.headers().get(header::CONTENT_TYPE).map(|value| value.as_bytes());
    let suffix = content_type.and_then(|value| value.strip_prefix(b"application/grpc"));
    suffix.is_some_and(|suffix| matches!(suffix.first(), None | Some(b'+' | b';')))
}

/// The response to a gRPC request whose method is not POST (etcd:M12).
fn method_not_allowed(method: &Method) -> Response<Body> {
    let text = format!("Received a HEADERS frame with :method \"{method}\" which should be POST");
    let mut response = Status::internal(text).into_http();
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response
}

/// The service in a gRPC path, `/service/method`.
fn service(path: &str) -> &str {
    path.trim_start_matches('/').rsplit_once('/').map_or("", |(service, _)| service)
}

//! etcd's JSON gateway: `POST /v3/kv/range` and the like. Each request is converted to one of the gRPC service,
//! which answers it under the same limits as any other, and the response is converted back. Messages and their
//! JSON follow from the descriptors in `proto/`, so there is no code for single methods.

mod error_response;
mod json_requests;
mod json_response;
mod json_writer;
mod object_end;
mod routes;
mod websocket;
mod websocket_frames;

use std::future::Future;

use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Version, header};
use prost_reflect::MethodDescriptor;
use tonic::Status;
use tonic::body::Body;

use self::error_response::error_response;
use self::json_requests::{ConvertedBody, JsonRequests, max_json_bytes};
use self::json_response::json_response;
#[cfg(test)]
pub(super) use self::routes::ROUTES;
pub(super) use self::routes::route;
use crate::api::grpc::metadata::parse_timeout;
use crate::api::grpc::tracking::{outcome, track};
use crate::api::http::request_body::RequestBody;
use crate::metrics;
use crate::node::Node;
use crate::runtime::Runtime;

/// Headers with this prefix become metadata without it.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// Answers a request for `route`. `call` answers gRPC requests.
pub async fn serve<R, F>(
    node: &Node<R>,
    route: &str,
    request: Request<RequestBody>,
    call: impl FnOnce(Request<RequestBody>) -> F + Send + 'static,
) -> Response<Body>
where
    R: Runtime,
    F: Future<Output = Response<Body>> + Send,
{
    let Some(method) = routes::method(route) else {
        return error_response(&Status::not_found("Not Found"), false);
    };
    if websocket::is_asked_for(&request) {
        let (owned, takes_stream) = (node.clone(), method.is_client_streaming());
        let serve = async move |request| serve_method(&owned, &method, request, call).await;
        return websocket::accept(max_json_bytes(node), request, takes_stream, serve);
    }
    if request.method() != Method::POST {
        return error_response(&Status::unimplemented("Method Not Allowed"), false);
    }
    serve_method(node, &method, request, call).await
}

async fn serve_method<R: Runtime, F: Future<Output = Response<Body>>>(
    node: &Node<R>,
    method: &MethodDescriptor,
    request: Request<RequestBody>,
    call: impl FnOnce(Request<RequestBody>) -> F,
) -> Response<Body> {
    let is_stream = method.is_client_streaming() || method.is_server_streaming();
    let client = request.body().memory().clone();
    match grpc_request(node, method, request).await {
        Ok(request) => json_response(call(request).await, method.output(), is_stream, client).await,
        Err(refused) => {
            if let Some(method) = metrics::Method::find(&path(method)) {
                track(node, method).outcome = outcome(&refused);
            }
            error_response(&refused, is_stream)
        }
    }
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// The gRPC request for `method` with the first message of `request`, and the following ones if it is a stream.
async fn grpc_request<R: Runtime>(
    node: &Node<R>,
    method: &MethodDescriptor,
    request: Request<RequestBody>,
) -> Result<Request<RequestBody>, Status> {
    let (parts, body) = request.into_parts();
    if let Some(timeout) = parts.headers.get("grpc-timeout")
        && timeout.to_str().ok().and_then(parse_timeout).is_none()
    {
        let given = String::from_utf8_lossy(timeout.as_bytes());
        return Err(Status::invalid_argument(format!("invalid grpc-timeout: {given}")));
    }
    let memory = body.memory().clone();
    let mut messages = JsonRequests::new(node, body, method.input());
    let first = messages.first().await?;
    let rest = if method.is_client_streaming() {
        Some(messages)
    } else {
        messages.skip_rest(&first).await?;
        None
    };
    let body = RequestBody::converted(ConvertedBody { first: Some(first), rest }, memory);
    let mut request = Request::new(body);
    *request.uri_mut() = path(method).parse().map_err(|_| Status::internal("a method without a path"))?;
    *request.method_mut() = Method::POST;
    *request.version_mut() = Version::HTTP_2;
    *request.headers_mut() = metadata(&parts.headers);
    Ok(request)
}

/// The metadata that etcd's gateway makes of HTTP headers, as far as etcd reads it.
fn metadata(headers: &HeaderMap) -> HeaderMap {
    let mut metadata = HeaderMap::new();
    for (name, value) in headers {
        let name = match name.as_str() {
            "authorization" | "grpc-timeout" => Some(name.clone()),
            other => other.strip_prefix(METADATA_PREFIX).and_then(|name| name.parse::<HeaderName>().ok()),
        };
        if let Some(name) = name {
            metadata.append(name, value.clone());
        }
    }
    metadata.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    // Marks requests of the gateway (etcd:A16).
    metadata.insert("grpcgateway-accept", HeaderValue::from_static("application/json"));
    metadata
}

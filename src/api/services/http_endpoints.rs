//! Plain HTTP on the client port, for HTTP/1.1 clients and HTTP/2 requests that are not gRPC.

use bytes::Bytes;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Full;

use super::monitoring::{self, method_not_allowed, not_found, respond};
use crate::api::http::request_body::RequestBody;
use crate::node::Node;
use crate::runtime::Runtime;

/// Serves one request.
pub async fn serve<R: Runtime>(node: &Node<R>, request: &Request<RequestBody>) -> Response<Full<Bytes>> {
    if let Some(response) = monitoring::serve(node, request).await {
        return response;
    }
    match (request.uri().path(), request.method()) {
        ("/version", &Method::GET) => respond(StatusCode::OK, "application/json", node.versions().json()),
        ("/version", _) => method_not_allowed(),
        _ => not_found(),
    }
}

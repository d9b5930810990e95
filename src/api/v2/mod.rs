//! etcd's v2 API under `/v2/`: forms in, JSON out. Statuses, headers and texts are those of etcd 3.4 and 3.5.

mod auth;
mod form;
mod json;
mod keys;
mod members;
mod nodes;
mod paced;
mod request;
mod response;
mod stats;
mod tokens;
mod tracking;

use http::{Method, Request, Response, header};
use http_body::Body as _;
use tonic::body::Body;

use self::request::{Call, credentials};
use super::http::request_body::RequestBody;
use super::services::monitoring::not_found;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::Runtime;

/// Answers a request whose path begins with `/v2/`, on a member that serves the API.
pub(super) async fn serve<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Response<Body> {
    let tracked = tracking::begin(node, &request);
    let response = route(tracked.node(), request).await;
    tracking::respond(tracked, response)
}

async fn route<R: Runtime>(node: &Node<R>, request: Request<RequestBody>) -> Response<Body> {
    let (head, body) = request.into_parts();
    let context = RequestContext { connection: body.connection(), ..RequestContext::default() };
    let session = node.v2(credentials(&head.headers), context).expect("the member serves the v2 API");
    let (is_head, path) = (head.method == Method::HEAD, form::unescape(head.uri.path().as_bytes(), b'+'));
    let Ok(path) = path else { return response::plain(400, "400 Bad Request") };
    let call = Call { session, head, body };
    let under =
        |prefix: &str| path.strip_prefix(prefix.as_bytes()).filter(|rest| matches!(rest, [] | [b'/', ..]));
    let name = |rest: &[u8]| String::from_utf8_lossy(rest).trim_matches('/').to_owned();
    let response = match &path[..] {
        _ if let Some(key) = under("/v2/keys") => keys::serve(call, key).await,
        _ if let Some(rest) = under("/v2/members") => members::serve(call, &name(rest)).await,
        _ if let Some(rest) = under("/v2/auth/users") => auth::users(call, &name(rest)).await,
        _ if let Some(rest) = under("/v2/auth/roles") => auth::roles(call, &name(rest)).await,
        b"/v2/auth/enable" => auth::enable(call).await,
        b"/v2/machines" => members::machines(&call),
        b"/v2/stats/self" => stats::serve(&call, stats::own),
        b"/v2/stats/leader" => stats::serve(&call, stats::leader),
        b"/v2/stats/store" => stats::serve(&call, stats::store),
        _ => Err(response::unsniffed(not_found().map(Body::new)).into()),
    };
    let mut response = response.unwrap_or_else(|refusal| *refusal);
    if is_head {
        let length = std::mem::take(response.body_mut()).size_hint().exact();
        response.headers_mut().extend(length.map(|length| (header::CONTENT_LENGTH, length.into())));
    }
    response
}

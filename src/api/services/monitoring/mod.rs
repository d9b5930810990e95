//! `/metrics` and the health checks. They need no login and are also served on ports of their own
//! (`--listen-metrics-urls`), from the start of the member on.

mod checks;
mod encoding;
mod health;

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;

use crate::node::Node;
use crate::node::sharing::Origin;

use crate::api::http::paid::{Paid, paid_whole};
use crate::api::http::request_body::RequestBody;
use crate::api::http::revocation::Revocation;
use crate::runtime::{Runtime, SideJob};
use crate::types::Error;

pub const PLAIN_TEXT: &str = "text/plain; charset=utf-8";
/// Prometheus' text format.
const METRICS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Serves a request for metrics or a health check. `None` if the path is another one.
pub async fn serve<R: Runtime>(
    node: &Node<R>,
    request: &Request<RequestBody>,
) -> Option<Response<Full<Bytes>>> {
    let (path, query) = (request.uri().path(), request.uri().query().unwrap_or(""));
    if path == "/metrics" {
        let origin = Origin { user: 0, connection: request.body().connection() };
        let page = metrics(node, origin, encoding::prefers_gzip(request.headers())).await;
        let refused = |error| respond(StatusCode::SERVICE_UNAVAILABLE, PLAIN_TEXT, format!("{error}\n"));
        return Some(page.unwrap_or_else(refused));
    }
    let checks = checks::find(path);
    if path != "/health" && checks.is_none() {
        return None;
    }
    if request.method() != Method::GET {
        return Some(method_not_allowed());
    }
    Some(match checks {
        Some(checks) => checks::serve(node, path, checks, query).await,
        None => health::serve(node, query).await,
    })
}

/// The page is written off the async threads, because it reads files and has more than a thousand lines.
async fn metrics<R: Runtime>(
    node: &Node<R>,
    origin: Origin,
    in_gzip: bool,
) -> Result<Response<Full<Bytes>>, Error> {
    let member = node.clone();
    let encode =
        move |text: String| if in_gzip { encoding::gzip(text.as_bytes()) } else { text.into_bytes() };
    let write = move || SideJob::Metrics.call(|| encode(member.metrics_page().text()));
    let text = match node.metrics().scrapes.run::<R, _>(origin, write).await? {
        Ok(text) => text,
        Err(error) => {
            return Ok(respond(StatusCode::INTERNAL_SERVER_ERROR, PLAIN_TEXT, format!("{error}\n")));
        }
    };
    let (permit, revoked) = node.take_read_budget(origin, text.capacity())?;
    let mut response =
        paid_whole(Paid::by_permit(text, Arc::new(permit)), |text| respond(StatusCode::OK, METRICS, text));
    response.extensions_mut().insert(Revocation::new(revoked));
    if in_gzip {
        response.headers_mut().insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    Ok(response)
}

/// The parameters of a query, by name. None of the names and values here needs an escape.
pub fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")))
}

pub fn not_found() -> Response<Full<Bytes>> {
    respond(StatusCode::NOT_FOUND, PLAIN_TEXT, "404 page not found\n".to_owned())
}

pub fn method_not_allowed() -> Response<Full<Bytes>> {
    let mut response = respond(StatusCode::METHOD_NOT_ALLOWED, PLAIN_TEXT, "Method Not Allowed\n".to_owned());
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET"));
    response
}

pub fn respond(code: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = code;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

//! Responses of the v2 API, and its two forms of errors.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use http_body::Frame;
use http_body_util::StreamBody;
use tonic::body::Body;

use super::json::Json;
use super::tracking::{Reason, Routine};

use crate::api::http::SEND_BUFFER_BYTES;
use crate::api::http::paid::{Paid, paid};
use crate::api::http::revocation::Revocation;
use crate::node::v2::V2Session;
use crate::runtime::{Runtime, yield_to_io};
use crate::state::v2::Refusal;
use crate::types::Error;

/// A large response is written in chunks of about this size.
pub(super) const CHUNK_BYTES: usize = 32 * 1024;
const UNSUPPORTED: &str = "the cluster takes no v2 writes during a downgrade to a release without the v2 API";

/// A response that ends a request early.
pub(super) type Refused = Box<Response<Body>>;
pub(super) type Served = Result<Response<Body>, Refused>;

pub(super) fn respond(status: u16, content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = StatusCode::from_u16(status).expect("a known status");
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub(super) fn json(status: u16, text: String) -> Response<Body> {
    respond(status, "application/json", Body::new(text))
}

pub(super) fn text(status: u16, text: String) -> Response<Body> {
    respond(status, "text/plain; charset=utf-8", Body::new(text))
}

/// An error in plain text.
pub(super) fn plain(status: u16, error: &str) -> Response<Body> {
    unsniffed(text(status, error.to_owned()))
}

pub(super) fn unsniffed(mut response: Response<Body>) -> Response<Body> {
    response.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

pub(super) fn with_number(mut response: Response<Body>, name: &'static str, number: u64) -> Response<Body> {
    response.headers_mut().insert(HeaderName::from_static(name), number.into());
    response
}

/// Clients check the cluster's ID in errors too.
pub(super) fn of_cluster<R: Runtime>(session: &V2Session<R>, served: Served) -> Served {
    let mut response = served.unwrap_or_else(|refused| *refused);
    let id = HeaderValue::try_from(format!("{:x}", session.node().cluster_id())).expect("hexadecimal digits");
    response.headers_mut().insert(HeaderName::from_static("x-etcd-cluster-id"), id);
    Ok(response)
}

/// JSON of any size within the read budget. `next` makes each chunk when the connection has taken the one before.
pub(super) fn chunked<R: Runtime>(
    session: &V2Session<R>,
    status: u16,
    next: impl Iterator<Item = String> + Send + 'static,
) -> Result<Response<Body>, Error> {
    let (permit, revoked) =
        session.node().take_read_budget(session.context.origin(), SEND_BUFFER_BYTES + 4 * CHUNK_BYTES)?;
    let permit = Arc::new(permit);
    let chunks = next.map(move |chunk| {
        permit.touch();
        Ok::<_, Error>(Frame::data(Paid::by_permit(chunk, permit.clone())))
    });
    let paced = stream::iter(chunks).then(async |frame| {
        yield_to_io::<R>().await;
        frame
    });
    let mut response =
        paid(StreamBody::new(paced), |body| respond(status, "application/json", Body::new(body)));
    response.extensions_mut().insert(Revocation::new(revoked));

    Ok(response)
}

/// An error of `/v2/keys`.
pub(super) fn key_error(code: u16, cause: impl AsRef<[u8]>, index: u64) -> Refused {
    let (status, message) = match code {
        100 => (404, "Key not found"),
        101 => (412, "Compare failed"),
        102 => (403, "Not a file"),
        104 => (400, "Not a directory"),
        105 => (412, "Key already exists"),
        107 => (400, "Root is read only"),
        108 => (403, "Directory not empty"),
        110 => (401, "The request requires user authentication"),
        201 => (400, "PrevValue is Required in POST form"),
        202 => (400, "The given TTL in POST form is not a number"),
        203 => (400, "The given index in POST form is not a number"),
        209 => (400, "Invalid field"),
        210 => (400, "Invalid POST form"),
        211 => (400, "Value provided on refresh"),
        212 => (400, "A TTL must be provided on refresh"),
        300 => (500, "Raft Internal Error"),
        401 => (400, "The event in requested index is outdated and cleared"),
        other => unreachable!("no error has the code {other}"),
    };
    let body = Json::of(|json| {
        json.field("errorCode").literal(code);
        json.field("message").string(message);
        if !cause.as_ref().is_empty() {
            json.field("cause").string(cause);
        }
        json.field("index").literal(index);
    });
    let response = with_number(json(status, body.line()), "x-etcd-index", index).into();
    if matches!(status, 404 | 412) { marked(response, Routine) } else { marked(response, Reason(message)) }
}

/// Tells the request log the cause.
pub(super) fn marked(mut response: Refused, cause: impl Clone + Send + Sync + 'static) -> Refused {
    response.extensions_mut().insert(cause);
    response
}

pub(super) fn refused_key(refusal: Refusal) -> Refused {
    match refusal {
        Refusal::Key(error) => key_error(error.code as u16, error.cause, error.index),
        Refusal::Denied => key_error(110, "Insufficient credentials", 0),
        // Clients repeat a request that has failed with 300.
        Refusal::Member(error @ Error::RequestTooLarge) => marked(key_error(210, error.text(), 0), error),
        Refusal::Member(error) => marked(key_error(300, error.text(), 0), error),
        Refusal::Unsupported => key_error(300, UNSUPPORTED, 0),
        Refusal::Auth(..) => unreachable!("a request for a key changes no user"),
    }
}

/// An error of any other path.
pub(super) fn message(status: u16, text: &str) -> Refused {
    json(status, Json::of(|json| json.field("message").string(text)).take()).into()
}

pub(super) fn refused(refusal: impl Into<Refusal>) -> Refused {
    match refusal.into() {
        Refusal::Auth(status, text) => message(status, &text),
        Refusal::Denied => message(401, "Insufficient credentials"),
        Refusal::Member(error @ (Error::RequestTooLarge | Error::PasswordTooLong)) => {
            marked(message(400, error.text()), error)
        }
        Refusal::Member(error) => marked(message(500, error.text()), error),
        Refusal::Unsupported => message(500, UNSUPPORTED),
        Refusal::Key(_) => unreachable!("only requests for keys have their errors"),
    }
}

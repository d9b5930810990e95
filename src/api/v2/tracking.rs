//! Requests of the v2 API in the request log and in the load.

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body::Frame;
use http_body_util::BodyExt;
use tonic::body::Body;

use crate::node::Node;
use crate::node::requests::{Kind, Outcome, Tracked};
use crate::runtime::Runtime;
use crate::state::insight::{Api, Quoted, quoted_list};
use crate::state::v2::{AuthChange, Permissions};
use crate::types::Error;

/// The query is never logged, because it may have a value.
pub(super) fn begin<R: Runtime, B>(node: &Node<R>, request: &Request<B>) -> Tracked<R> {
    let method = match *request.method() {
        Method::GET | Method::HEAD => "/v2/Get",
        Method::PUT => "/v2/Put",
        Method::POST => "/v2/Post",
        Method::DELETE => "/v2/Delete",
        _ => "/v2/Other",
    };
    let (tracked, path) = (node.track(Api::V2, method, Kind::Prompt), request.uri().path());
    tracked.node().note_received(path.len());
    if !path.starts_with("/v2/keys") {
        tracked.node().note_content(format_args!("path:{}", Quoted(path)));
    }
    tracked
}

/// Marks an error that is a result rather than a rejection, such as a missing key or a failed compare.
#[derive(Clone)]
pub(super) struct Routine;

/// Says more than the status of an error.
#[derive(Clone)]
pub(super) struct Reason(pub &'static str);

/// The request ends with the body of `response`.
pub(super) fn respond<R: Runtime>(mut request: Tracked<R>, response: Response<Body>) -> Response<Body> {
    request.outcome = match response.extensions().get::<Error>() {
        Some(error) => (*error).into(),
        None if response.status().is_success() || response.extensions().get::<Routine>().is_some() => {
            Outcome::Succeeded
        }
        None if let Some(Reason(text)) = response.extensions().get() => Outcome::Rejected((*text).to_owned()),
        None => Outcome::Rejected(response.status().to_string()),
    };
    let count = move |frame: &Frame<Bytes>| request.sent(frame.data_ref().map_or(0, Bytes::len));
    response.map(|body| Body::new(body.inspect_frame(count)))
}

pub(super) fn note_auth_change<R: Runtime>(node: &Node<R>, change: &AuthChange, sets_password: bool) {
    let list = |name: &str, texts: Option<&Vec<String>>| {
        if let Some(texts) = texts.filter(|texts| !texts.is_empty()) {
            node.note_content(format_args!("{name}:{}", quoted_list(texts)));
        }
    };
    let permissions = |verb: &str, permissions: &Permissions| {
        list(&format!("{verb}_read"), permissions.read.as_ref());
        list(&format!("{verb}_write"), permissions.write.as_ref());
    };
    node.note_permitted_action(match change {
        AuthChange::PutUser { user, grant, revoke } => {
            list("roles", user.roles.as_ref());
            list("grant", Some(grant));
            list("revoke", Some(revoke));
            node.note_content(format_args!("sets_password:{sets_password}"));
            "added or changed a v2 user"
        }
        AuthChange::AddRole(role) => {
            permissions("grant", &role.permissions);
            "created a v2 role"
        }
        AuthChange::UpdateRole { grant, revoke, .. } => {
            grant.iter().for_each(|it| permissions("grant", it));
            revoke.iter().for_each(|it| permissions("revoke", it));
            "changed a v2 role"
        }
        AuthChange::DeleteUser(_) => "deleted a v2 user",
        AuthChange::DeleteRole(_) => "deleted a v2 role",
        AuthChange::Enable(true) => "enabled v2 authentication",
        AuthChange::Enable(false) => "disabled v2 authentication",
    });
}

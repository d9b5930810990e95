//! `/v2/members` and `/v2/machines`. A change needs the root of both APIs, so v3 authentication closes this path.

use http::{Response, StatusCode};
use tonic::body::Body;

use super::json::Json;
use super::request::{Call, field, strings};
use super::response::{Refused, Served, json, message, of_cluster, plain, refused, text};
use crate::runtime::Runtime;
use crate::state::insight::quoted_urls;
use crate::types::{Error, Member};

fn write_member(json: &mut Json, member: &Member) {
    json.field("id").id(member.id);
    json.field("name").string(&member.name);
    json.field("peerURLs").list(Some(&member.peer_urls), Json::string);
    json.field("clientURLs").list(Some(&member.client_urls), Json::string);
}

pub(super) fn machines<R: Runtime>(call: &Call<R>) -> Served {
    call.allow("GET,HEAD")?;
    let mut urls: Vec<String> =
        call.session.members().into_iter().flat_map(|member| member.client_urls).collect();
    urls.sort();
    Ok(text(200, urls.join(", ")))
}

/// `name` is the rest of the path.
pub(super) async fn serve<R: Runtime>(mut call: Call<R>, name: &str) -> Served {
    let served = match call.allow("GET,POST,DELETE,PUT")? {
        "GET" => list(&call, name),
        method => {
            call.session.access(true).await.map_err(refused)?;
            if method == "POST" { add(&mut call).await } else { change(&mut call, method, name).await }
        }
    };
    of_cluster(&call.session, served)
}

fn list<R: Runtime>(call: &Call<R>, name: &str) -> Served {
    let members = call.session.members();
    let body = match name {
        "" => Json::of(|json| {
            json.field("members").list(Some(&members), |json, it| json.object(|json| write_member(json, it)))
        }),
        "leader" => {
            let leader = members.iter().find(|member| Some(member.id) == call.session.leader());
            let leader = leader.ok_or_else(|| message(503, "During election"))?;
            Json::of(|json| write_member(json, leader))
        }
        _ => return Err(message(404, "Not found")),
    };
    Ok(json(200, body.line()))
}

async fn peer_urls<R: Runtime>(call: &mut Call<R>) -> Result<Vec<String>, Refused> {
    let kind = call.content_type();
    if kind != "application/json" {
        return Err(message(415, &format!("Bad Content-Type {kind}, accept application/json")));
    }
    let (body, _charge) = call.read_json().await.map_err(refused)?;
    let body = body.map_err(|error| message(400, &error.to_string()))?;
    let urls = strings(field(&body, "peerURLs")).flatten().filter(|urls| !urls.is_empty());
    let urls = urls.ok_or_else(|| message(400, "no valid URLs given"))?;
    call.session.node().note_content(format_args!("peerURLs:{}", quoted_urls(&urls)));
    Ok(urls)
}

fn failed(error: Error) -> Refused {
    match error {
        Error::MemberExists => message(409, "membership: ID exists"),
        Error::PeerUrlExists => message(409, "membership: peerURL exists"),
        Error::BadPeerUrls => message(400, error.text()),
        other => refused(other),
    }
}

async fn add<R: Runtime>(call: &mut Call<R>) -> Served {
    call.session.node().note_action("added member");
    let urls = peer_urls(call).await?;
    let (member, ..) =
        call.session.node().member_add(urls, false, call.session.context).await.map_err(failed)?;
    Ok(json(201, Json::of(|json| write_member(json, &member)).line()))
}

async fn change<R: Runtime>(call: &mut Call<R>, method: &str, name: &str) -> Served {
    if name.is_empty() {
        return Err(plain(405, "Method Not Allowed\n").into());
    }
    let unknown = |name: &str| message(404, &format!("No such member: {name}"));
    let id = u64::from_str_radix(name, 16).map_err(|_| unknown(name))?;
    let (node, context) = (call.session.node().clone(), call.session.context);
    node.note_action(if method == "PUT" { "updated member" } else { "removed member" });
    let changed = match method {
        "PUT" => node.member_update(id, peer_urls(call).await?, context).await,
        _ => node.member_remove(id, context).await,
    };
    changed.map_err(|error| match error {
        Error::MemberNotFound if method != "PUT" && call.session.is_removed(id) => {
            message(410, &format!("Member permanently removed: {id:x}"))
        }
        Error::MemberNotFound => unknown(&format!("{id:x}")),
        other => failed(other),
    })?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    Ok(response)
}

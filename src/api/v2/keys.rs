//! `/v2/keys`: gets, writes and watches.

use futures_util::stream;
use http::Response;
use tonic::body::Body;

use super::form::Form;
use super::nodes::{self, Chunks};
use super::paced;
use super::request::Call;
use super::response::{Refused, Served, chunked, key_error, of_cluster, refused_key, with_number};
use crate::api::http::long_query::LongQuery;
use crate::node::requests::{Kind, Subject};
use crate::node::v2::Watch;
use crate::runtime::{Either, Runtime, select};
use crate::state::v2::{Action, Expiry, Method, Path, Read, Reply, Timer, Write};

/// The parameters of a request, whatever its method.
struct Parameters {
    read: Read,
    write: Write,
    watch: Option<Watch>,
    is_quorum: bool,
    has_nodes: bool,
}

/// `key` is the rest of the path.
pub(super) async fn serve<R: Runtime>(mut call: Call<R>, key: &[u8]) -> Served {
    call.session.node().note_key(key);
    let method = call.allow("HEAD,GET,PUT,POST,DELETE")?;
    let served = dispatch(&mut call, method, key).await;
    of_cluster(&call.session, served)
}

async fn dispatch<R: Runtime>(call: &mut Call<R>, method: &str, key: &[u8]) -> Served {
    let (mut form, mut _charge) = (Form::default(), None);
    if matches!(method, "PUT" | "POST") && call.content_type() == "application/x-www-form-urlencoded" {
        let (body, charge) = call.read_form().await.map_err(|error| refused_key(error.into()))?;
        form.add(&body).map_err(|cause| key_error(210, cause, 0))?;
        _charge = Some(charge);
    }
    let query = match call.head.extensions.get::<LongQuery>() {
        Some(LongQuery(query)) => query.as_deref().map_err(|error| refused_key((*error).into()))?,
        None => call.head.uri.query().unwrap_or_default().as_bytes(),
    };
    call.session.node().note_received(query.len());
    form.add(query).map_err(|cause| key_error(210, cause, 0))?;
    let Parameters { read, write, watch, is_quorum, has_nodes } = parse::<R>(form, method, key)?;
    let session = &call.session;
    // A directory is counted under its own prefix.
    let slash: &[u8] = if read.is_recursive && !read.path.is_root() { b"/" } else { b"" };
    let subject = Subject::new(&[read.path.as_bytes(), slash].concat(), &[]);
    session.node().note_subject(subject.with("value_size", write.value.len() as i64), 0);
    let (response, index) = match (method, watch) {
        ("GET", Some(watch)) => follow(call, &read, watch).await?,
        ("GET" | "HEAD", _) => get(call, &read, is_quorum && method == "GET").await?,
        _ => {
            let Reply::Event(event) = session.write(write).await.map_err(refused_key)? else {
                unreachable!("a write has an event")
            };
            let is_new =
                event.action == Action::Create || event.action == Action::Set && event.previous.is_none();
            let json = nodes::event(&event, has_nodes || event.action.removes());
            (paced::one::<R>(if is_new { 201 } else { 200 }, json, call.body.memory()), event.index())
        }
    };
    let (raft_index, term) = session.raft_position();
    let headers = [("x-etcd-index", index), ("x-raft-index", raft_index), ("x-raft-term", term)];
    Ok(headers.into_iter().fold(response, |response, (name, number)| with_number(response, name, number)))
}

/// The order of the checks is etcd's.
fn parse<R: Runtime>(form: Form, method: &str, key: &[u8]) -> Result<Parameters, Refused> {
    let invalid = |code, name: &str| key_error(code, format!("invalid value for \"{name}\""), 0);
    let index = |name| form.number(name).map(Option::unwrap_or_default).ok_or_else(|| invalid(203, name));
    let switch = |name| form.switch(name).map(Option::unwrap_or_default).ok_or_else(|| invalid(209, name));
    let optional =
        |name| form.switch(name).ok_or_else(|| key_error(209, format!("invalid value for {name}"), 0));
    let (prev_index, since) = (index("prevIndex")?, index("waitIndex")?);
    // Entries are always sorted.
    let (is_recursive, _, waits) = (switch("recursive")?, switch("sorted")?, switch("wait")?);
    let (is_directory, is_quorum, is_stream) = (switch("dir")?, switch("quorum")?, switch("stream")?);
    if waits && method != "GET" {
        return Err(key_error(209, "\"wait\" can only be used with GET requests", 0));
    } else if form.get("prevValue") == Some(b"") {
        return Err(key_error(201, "\"prevValue\" cannot be empty", 0));
    }
    let has_nodes = !switch("noValueOnSuccess")?;
    let ttl_s = if form.get("ttl") == Some(b"") {
        None
    } else {
        form.number("ttl").ok_or_else(|| invalid(202, "ttl"))?
    };
    let (prev_exist, is_refresh) = (optional("prevExist")?, optional("refresh")? == Some(true));
    let value = form.get("value").unwrap_or_default();
    if is_refresh && !value.is_empty() {
        return Err(key_error(211, "A value was provided on a refresh", 0));
    } else if is_refresh && ttl_s.is_none() {
        return Err(key_error(212, "No TTL value set", 0));
    }
    let expiry = ttl_s.map(|ttl_s| Expiry {
        wall_ns: i64::try_from(R::wall_time().0 + i128::from(ttl_s) * 1_000_000_000).unwrap_or(i64::MAX),
        timer: Timer::Pending { ttl_ms: ttl_s.saturating_mul(1000) },
    });
    let read = Read { path: Path::clean(key), has_final_slash: key.ends_with(b"/"), is_recursive };
    let write = Write {
        method: match method {
            "POST" => Method::Post,
            "DELETE" => Method::Delete,
            _ => Method::Put,
        },
        path: read.path.clone(),
        has_final_slash: read.has_final_slash,
        value: value.into(),
        expiry,
        is_directory,
        is_recursive,
        is_refresh,
        prev_exist,
        prev_value: form.get("prevValue").unwrap_or_default().to_vec(),
        prev_index,
    };
    // As in etcd, a quorum read does not wait.
    let watch = (waits && !is_quorum).then_some(Watch { since, is_stream });
    Ok(Parameters { read, write, watch, is_quorum, has_nodes })
}

/// The response, and the store's index.
async fn get<R: Runtime>(
    Call { session, body, .. }: &Call<R>,
    read: &Read,
    is_quorum: bool,
) -> Result<(Response<Body>, u64), Refused> {
    let (listing, snapshot) = session.get(read, is_quorum).await.map_err(refused_key)?;
    let mut chunks = Chunks::new(listing, snapshot.clock, R::wall_time());
    let (whole, node) = (chunks.whole(), session.node().clone());
    let note = move |chunks: &mut Chunks| {
        let nodes = std::mem::take(&mut chunks.written_nodes);
        node.note_scan(nodes.into(), nodes.into());
    };
    note(&mut chunks);
    let response = match whole {
        Some(json) => paced::one::<R>(200, json, body.memory()),
        None => {
            let noted = std::iter::from_fn(move || chunks.next().inspect(|_| note(&mut chunks)));
            chunked(session, 200, noted).map_err(|error| refused_key(error.into()))?
        }
    };
    Ok((response, snapshot.store.index()))
}

/// The same for a watch. Its headers are sent at once. If it ends without an event, clients ask again.
async fn follow<R: Runtime>(
    call: &Call<R>,
    read: &Read,
    watch: Watch,
) -> Result<(Response<Body>, u64), Refused> {
    call.session.node().note_kind(Kind::Waiting);
    let (watcher, index) = call.session.watch(read, watch, call.body.memory()).await.map_err(refused_key)?;
    let events = stream::unfold((watcher, call.session.node().clone()), async |(mut watcher, node)| {
        let Either::First(Some(event)) = select(watcher.next(), node.stopping()).await else { return None };
        Some((nodes::event(&event, true), (watcher, node)))
    });
    Ok((paced::all::<R>(200, events, call.body.memory()), index))
}

//! Reads the JSON in which etcd saves its v2 store, and that of its users and roles.

use std::sync::Arc;

use serde_json::Value;

use crate::backup::snapshot::parse_member;
use crate::runtime::WallTime;
use crate::state::Members;
use crate::state::v2::{
    Action, Event, Expiry, Head, Node, Path, Permissions, Record, Role, Shown, Store, Timer, User,
};
use crate::types::Member;

/// etcd takes an expiration before the year 2000 for none.
const MIN_EXPIRATION_NS: i128 = 946_684_800_000_000_000;

/// One whose timer runs on Unix time.
pub(super) fn expiry(wall_ns: i128) -> Option<Expiry> {
    let wall_ns = (wall_ns >= MIN_EXPIRATION_NS).then(|| i64::try_from(wall_ns).unwrap_or(i64::MAX))?;
    Some(Expiry { wall_ns, timer: Timer::Running { deadline: wall_ns.cast_unsigned() } })
}

fn expiry_in(time: &Value) -> Option<Expiry> {
    expiry(WallTime::parse(time.as_str()?)?.0)
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap_or(0)
}

fn path_in(value: &Value) -> Path {
    Path::clean(value.as_str().unwrap_or_default().as_bytes())
}

/// The tree without `/0`, and the members in that. An empty `json` stands for a new store.
pub(super) fn read(json: &[u8]) -> Result<(Store, Members), String> {
    let json: Value = match json {
        [] => Value::Null,
        json => serde_json::from_slice(json)
            .map_err(|error| format!("etcd's snapshot is not readable: {error}"))?,
    };
    let (history, top) = (&json["WatcherHub"]["EventHistory"], &json["Root"]["Children"]);
    let history_start = number(&history["StartIndex"]).max(1);
    let mut store =
        Store::begin(Head { index: number(&json["CurrentIndex"]), history_start, is_auth_enabled: None })?;
    let keys = serde_json::json!({ "Path": "/1", "Children": {} });
    let mut unread: Vec<&Value> = top.get("2").into_iter().chain([top.get("1").unwrap_or(&keys)]).collect();
    while let Some(node) = unread.pop() {
        let entries = node["Children"].as_object();
        let value = entries.is_none().then(|| node["Value"].as_str().unwrap_or_default().as_bytes().into());
        let (created, modified) = (number(&node["CreatedIndex"]), number(&node["ModifiedIndex"]));
        let expiry = expiry_in(&node["ExpireTime"]);
        store.add(Record::Node(path_in(&node["Path"]), Node { value, created, modified, expiry }))?;
        unread.extend(entries.into_iter().flat_map(|entries| entries.values()));
    }
    let mut events: Vec<Event> =
        history["Queue"]["Events"].as_array().into_iter().flatten().filter_map(event).collect();
    events.sort_by_key(Event::index);
    events.into_iter().try_for_each(|event| store.add(Record::Event(Arc::new(event))))?;
    Ok((store, members(&top["0"]["Children"])?))
}

/// `None` for an empty slot, a refresh, and a change of the members.
fn event(json: &Value) -> Option<Event> {
    let shown = |node: &Value| Shown {
        value: node["value"].as_str().map(|value| value.as_bytes().into()),
        is_directory: node["dir"] == true,
        created: number(&node["createdIndex"]),
        modified: number(&node["modifiedIndex"]),
        expiration_ns: expiry_in(&node["expiration"]).map(|expiry| expiry.wall_ns),
        ttl_s: 0,
    };
    let action = Action::ALL.into_iter().find(|action| json["action"] == action.name())?;
    let path = Some(path_in(&json["node"]["key"])).filter(|path| !path.as_bytes().starts_with(b"/0/"))?;
    (json["refresh"] != true).then(|| Event {
        action,
        path,
        node: shown(&json["node"]),
        previous: json.get("prevNode").map(shown),
    })
}

fn members(cluster: &Value) -> Result<Members, String> {
    let by_id = |name: &str| {
        let entries = cluster[name]["Children"].as_object().into_iter().flatten();
        entries.filter_map(|(id, node)| Some((u64::from_str_radix(id, 16).ok()?, node)))
    };
    let listed = by_id("members").filter_map(|(id, node)| {
        let mut json: Value =
            serde_json::from_str(node["Children"]["raftAttributes"]["Value"].as_str()?).ok()?;
        json.as_object_mut()?.insert("id".to_owned(), id.into());
        parse_member(json.to_string().as_bytes()).map(|member| Member { id, ..member })
    });
    let (mut listed, mut removed): (Vec<Member>, Vec<u64>) =
        (listed.collect(), by_id("removed_members").map(|it| it.0).collect());
    listed.sort_by_key(|member| member.id);
    removed.sort_unstable();
    Members::restore(listed, removed).map_err(|id| format!("etcd's snapshot lists member {id:x} twice"))
}

/// `None` for any other node.
pub(super) fn user_or_role(path: &Path, node: &Node) -> Result<Option<Record>, String> {
    let (Ok(text), Some(value)) = (std::str::from_utf8(path.as_bytes()), &node.value) else {
        return Ok(None);
    };
    let json = || {
        serde_json::from_slice::<Value>(value).map_err(|error| format!("{path:?} is not readable: {error}"))
    };
    let list =
        |list: &Value| Some(list.as_array()?.iter().filter_map(Value::as_str).map(str::to_owned).collect());
    if let Some(name) = text.strip_prefix("/2/users/").map(str::to_owned) {
        let json = json()?;
        let password_hash = json["password"].as_str().unwrap_or_default().into();
        return Ok(Some(Record::User(User { name, password_hash, roles: list(&json["roles"]) })));
    }
    let Some(name) = text.strip_prefix("/2/roles/").map(str::to_owned) else { return Ok(None) };
    let keys = &json()?["permissions"]["kv"];
    let permissions = Permissions { read: list(&keys["read"]), write: list(&keys["write"]) };
    Ok(Some(Record::Role(Role { name, permissions })))
}

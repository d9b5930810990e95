//! Rebuilds the store of etcd's v2 API from its last snapshot and the log behind it.
//!
//! etcd keeps its members under `/0`, keys under `/1`, and users and roles under `/2`, all with one index. So the replay
//! runs on that whole tree, with Unix time in nanoseconds as its clock, and takes it apart at the end. The result
//! depends only on the log, because members that migrate independently must agree.

use std::sync::Arc;

use super::v2_json;
use crate::etcd::files::{EtcdEntry, EtcdRequest, V2Request, membership_change};
use crate::state::Members;
use crate::state::v2::{Event, Expiry, Head, Method, Node, Path, Record, Shown, Store, Timer, Write};
use crate::types::MemberChange;

/// etcd 3.4 and 3.5 reject a further learner when they apply the change.
const MAX_LEARNERS: usize = 1;

/// The store after all `entries`. `json` is the snapshot's, and has those up to `index`; it is empty without a file.
pub(super) fn rebuild(json: &[u8], index: u64, entries: &[EtcdEntry]) -> Result<Store, String> {
    let requests: Vec<(u64, V2Request)> = (entries.iter().filter(|entry| entry.is_request()))
        .filter_map(|entry| Some((entry.index, EtcdRequest::parse(&entry.data)?.v2()?)))
        .collect();
    if json.is_empty() && index > 0 {
        return match requests.iter().any(|(_, request)| !request.path.starts_with(b"/0/")) {
            true => Err(format!("the file of etcd's snapshot at entry {index} is missing")),
            false => Ok(Store::default()),
        };
    }
    let (mut whole, mut members) = v2_json::read(json)?;
    for entry in entries.iter().filter(|entry| entry.index > index) {
        match requests.binary_search_by_key(&entry.index, |(index, _)| *index) {
            Ok(at) => apply(&mut whole, &members, &requests[at].1),
            Err(_) if entry.is_request() => {}
            Err(_) => whole.skip(change_members(&mut members, entry)),
        }
    }
    take_apart(&whole, last_sync(&whole, &requests))
}

/// Returns the indexes that the change takes.
fn change_members(members: &mut Members, entry: &EtcdEntry) -> u64 {
    let learners = members.iter().filter(|member| member.is_learner).count();
    match membership_change(entry) {
        Ok(MemberChange::Add(member)) if member.is_learner && learners >= MAX_LEARNERS => 0,
        // A removal also adds a key.
        Ok(change) if members.change(&change).is_ok() => {
            1 + u64::from(matches!(change, MemberChange::Remove(_)))
        }
        _ => 0,
    }
}

fn apply(whole: &mut Store, members: &Members, request: &V2Request) {
    let (path, changes) = (Path::clean(&request.path), &mut Vec::new());
    let method = match request.method.as_str() {
        "PUT" => Method::Put,
        "POST" => Method::Post,
        "DELETE" => Method::Delete,
        "SYNC" => {
            let now = u64::try_from(request.time).unwrap_or(0);
            while whole.needs_tick(now) {
                whole.tick(now, changes);
            }
            return;
        }
        _ => return,
    };
    if let Some(rest) = path.as_bytes().strip_prefix(b"/0/") {
        let publisher =
            std::str::from_utf8(rest).ok().and_then(|rest| rest.strip_prefix("members/")?.split_once('/'));
        let is_known = |(id, _)| u64::from_str_radix(id, 16).is_ok_and(|id| members.get(id).is_some());
        return whole.skip(publisher.is_none_or(is_known).into());
    } else if path.as_bytes() == b"/1" && method != Method::Post {
        return;
    }
    let write = Write {
        method,
        path,
        has_final_slash: false,
        value: request.value[..].into(),
        expiry: v2_json::expiry(request.expiration.into()),
        is_directory: request.is_directory,
        is_recursive: request.is_recursive,
        is_refresh: request.is_refresh,
        prev_exist: request.prev_exist,
        prev_value: request.prev_value.clone(),
        prev_index: request.prev_index,
    };
    // It has failed in etcd too.
    let _ = whole.write(&write, 0, changes);
}

/// The time at which the log ends, if it tells. A leader logs its time twice a second, but only while a key has a TTL.
fn last_sync(whole: &Store, requests: &[(u64, V2Request)]) -> Option<i64> {
    let at = requests.iter().rposition(|(_, request)| request.method == "SYNC")?;
    let later: Vec<(&str, Path)> =
        requests[at..].iter().map(|(_, it)| (&*it.method, Path::clean(&it.path))).collect();
    let is_written = |path: &Path| {
        later.iter().any(|(method, own)| {
            *method == "PUT" && own == path || *method == "POST" && path.below(own).is_some()
        })
    };
    let had_ttl = |record: Record| matches!(record, Record::Node(path, node) if node.expiry.is_some() && !is_written(&path));
    whole.records().any(had_ttl).then_some(requests[at].1.time)
}

/// TTLs go on from `now_ns`, as if no time passed until the new cluster starts.
fn take_apart(whole: &Store, now_ns: Option<i64>) -> Result<Store, String> {
    let paused = |wall_ns| {
        let imported = Expiry { wall_ns, timer: Timer::Imported };
        Expiry { timer: now_ns.map_or(Timer::Imported, |now_ns| imported.pending_from(now_ns)), ..imported }
    };
    let shown = |shown: &Shown| {
        let left_ms = shown.expiration_ns.and_then(|wall_ns| paused(wall_ns).remaining_ms(0));
        Shown { ttl_s: left_ms.unwrap_or(0).div_ceil(1000), ..shown.clone() }
    };
    let enabled = whole.get(&Path::clean(b"/2/enabled")).ok().and_then(|node| node.value.as_deref());
    let mut store = Store::begin(Head { is_auth_enabled: enabled.map(|it| it == b"true"), ..whole.head() })?;
    let key = |path: &Path| path.below(&Path::clean(b"/1")).map(Path::clean);
    for record in whole.records() {
        let record = match record {
            Record::Node(path, node) => match key(&path) {
                Some(key) => {
                    Some(Record::Node(key, Node { expiry: node.expiry.map(|it| paused(it.wall_ns)), ..node }))
                }
                None => v2_json::user_or_role(&path, &node)?,
            },
            Record::Event(event) => key(&event.path).map(|path| {
                let (node, previous) = (shown(&event.node), event.previous.as_ref().map(shown));
                Record::Event(Arc::new(Event { action: event.action, path, node, previous }))
            }),
            Record::User(_) | Record::Role(_) => None,
        };
        record.map_or(Ok(()), |record| store.add(record))?;
    }
    Ok(store)
}

//! Finds the keys of etcd's v2 API. Its store has the members under `/0`, keys under `/1` and users under `/2`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::backup::{EtcdEntry, EtcdRequest};

/// The keys in the JSON `store` of a snapshot, and after the `entries` behind it. Users are named `user NAME`.
pub(super) fn keys<'a>(store: &[u8], entries: impl Iterator<Item = &'a EtcdEntry>) -> Vec<String> {
    let mut paths = BTreeSet::new();
    add_leaves(&serde_json::from_slice::<Value>(store).unwrap_or_default()["Root"], &mut paths);
    let requests = entries.filter(|entry| entry.is_request());
    for request in requests.filter_map(|entry| EtcdRequest::parse(&entry.data)?.v2()) {
        let path = String::from_utf8_lossy(&request.path).into_owned();
        match request.method.as_str() {
            "PUT" | "POST" => drop(paths.insert(path)),
            "DELETE" => drop(paths.remove(&path)),
            _ => {}
        }
    }
    let shown = |path: &String| match path.strip_prefix("/2/users/") {
        Some(user) => Some(format!("user {user}")),
        None => path.strip_prefix("/1").map(str::to_owned),
    };
    paths.iter().filter_map(shown).collect()
}

fn add_leaves(node: &Value, paths: &mut BTreeSet<String>) {
    match node["Children"].as_object() {
        Some(children) => children.values().for_each(|child| add_leaves(child, paths)),
        None => paths.extend(node["Path"].as_str().map(str::to_owned)),
    }
}

//! The keys of the v2 API as etcd's documentation describes them. It shares no code with the product.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// A request that changes a key. It has only parameters that its method uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Write {
    pub method: &'static str,
    pub key: String,
    /// Unique in a run. `None` for a directory, a refresh and a delete.
    pub value: Option<String>,
    /// The same for all writes to a key that have no value, because their events do not tell them apart.
    pub ttl_s: Option<u64>,
    pub is_directory: bool,
    pub is_recursive: bool,
    pub is_refresh: bool,
    pub prev_exist: Option<bool>,
    pub prev_value: Option<String>,
    pub prev_index: Option<u64>,
}

#[derive(Clone, Debug)]
struct Entry {
    value: Option<String>,
    created: u64,
    modified: u64,
    /// When it may expire, by the fastest clock.
    due_ns: Option<u64>,
}

/// The keys and directories at one index.
#[derive(Clone, Debug, Default)]
pub struct Tree(BTreeMap<String, Entry>);

pub fn is_below(key: &str, directory: &str) -> bool {
    key.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

fn ancestors(key: &str) -> impl Iterator<Item = &str> {
    key.match_indices('/').map(|(at, _)| &key[..at]).filter(|ancestor| !ancestor.is_empty())
}

/// Without times.
fn node(key: &str, entry: &Entry) -> Value {
    let mut node = json!({ "key": key, "createdIndex": entry.created, "modifiedIndex": entry.modified });
    match &entry.value {
        Some(value) => node["value"] = value.as_str().into(),
        None => node["dir"] = true.into(),
    }
    if entry.due_ns.is_some() {
        node["expiration"] = true.into();
    }
    node
}

impl Tree {
    /// Errors: etcd's code.
    fn find(&self, key: &str) -> Result<&Entry, u64> {
        let is_key = |ancestor| self.0.get(ancestor).is_some_and(|entry: &Entry| entry.value.is_some());
        self.0.get(key).ok_or(if ancestors(key).any(is_key) { 104 } else { 100 })
    }

    /// The response to a recursive get.
    pub fn get(&self, key: &str) -> Result<Value, u64> {
        Ok(json!({ "action": "get", "node": self.listing(key, self.find(key)?) }))
    }

    fn listing(&self, key: &str, entry: &Entry) -> Value {
        let entries = self
            .0
            .iter()
            .filter(|(inner, _)| inner.rsplit_once('/').is_some_and(|(parent, _)| parent == key));
        let (mut node, nodes) =
            (node(key, entry), entries.map(|(key, it)| self.listing(key, it)).collect::<Vec<_>>());
        if !nodes.is_empty() {
            node["nodes"] = nodes.into();
        }
        node
    }

    /// Executes a write that was sent at `sent_ns`, and returns its event. An error leaves the tree unchanged.
    pub fn write(&mut self, write: &Write, index: u64, sent_ns: u64) -> Result<Value, u64> {
        let key =
            if write.method == "POST" { format!("{}/{index:020}", write.key) } else { write.key.clone() };
        let compares = write.prev_value.is_some() || write.prev_index.is_some();
        let action = match (write.method, write.prev_exist, compares) {
            ("DELETE", _, true) => "compareAndDelete",
            ("DELETE", ..) => "delete",
            ("POST", ..) | (_, Some(false), _) => "create",
            (_, _, true) => "compareAndSwap",
            (_, Some(true), _) => "update",
            _ => "set",
        };
        let is_new = ["set", "create"].contains(&action);
        let old = match self.find(&key) {
            Err(100) if is_new => None,
            found => Some(found?.clone()),
        };
        old.iter().try_for_each(|old| self.admit(write, action, old))?;
        if write.method == "DELETE" {
            return Ok(self.remove(action, &key, index));
        }
        let kept = old.as_ref().filter(|_| !is_new);
        let entry = Entry {
            value: if write.is_refresh {
                kept.and_then(|old| old.value.clone())
            } else {
                write.value.clone()
            },
            created: kept.map_or(index, |old| old.created),
            modified: index,
            due_ns: write.ttl_s.map(|ttl_s| sent_ns + ttl_s * 1_000_000_000),
        };
        let mut event = json!({ "action": action, "node": node(&key, &entry) });
        old.iter().for_each(|old| event["prevNode"] = node(&key, old));
        for ancestor in ancestors(&key) {
            let directory = Entry { value: None, created: index, modified: index, due_ns: None };
            self.0.entry(ancestor.to_owned()).or_insert(directory);
        }
        self.0.insert(key, entry);
        Ok(event)
    }

    fn admit(&self, write: &Write, action: &str, old: &Entry) -> Result<(), u64> {
        let differs = write.prev_value.is_some() && write.prev_value != old.value
            || write.prev_index.is_some_and(|index| index != old.modified);
        match (action, &old.value) {
            ("create", _) => Err(105),
            (_, Some(_)) if differs => Err(101),
            (_, Some(_)) => Ok(()),
            ("delete", None) if write.is_recursive => Ok(()),
            ("delete", None) if write.is_directory && self.0.keys().any(|key| is_below(key, &write.key)) => {
                Err(108)
            }
            ("delete", None) if write.is_directory => Ok(()),
            (_, None) => Err(102),
        }
    }

    fn remove(&mut self, action: &str, key: &str, index: u64) -> Value {
        let old = self.0.remove(key).expect("it was found");
        self.0.retain(|inner, _| !is_below(inner, key));
        let mut gone = json!({ "key": key, "createdIndex": old.created, "modifiedIndex": index });
        if old.value.is_none() {
            gone["dir"] = true.into();
        }
        json!({ "action": action, "node": gone, "prevNode": node(key, &old) })
    }

    /// Returns the event, and the time from which on it may happen. `None` if `key` has no TTL.
    pub fn expire(&mut self, key: &str, index: u64) -> Option<(Value, u64)> {
        let due_ns = self.0.get(key)?.due_ns?;
        Some((self.remove("expire", key, index), due_ns))
    }

    pub fn has_ttls(&self) -> bool {
        self.0.values().any(|entry| entry.due_ns.is_some())
    }
}

//! The configuration file: YAML or JSON with etcd's keys.
//!
//! etcd parses YAML 1.1, converts the result to JSON with sorted keys, and decodes that into a Go struct. Each of these
//! steps has rules of its own. `tests/config_files/` records what etcd makes of them.

mod encoding;
mod ignored;
mod keys;
mod scalar;
mod syntax;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::BTreeMap;
use std::time::Duration;

pub use encoding::decode;
pub(super) use ignored::advice;
use keys::Meaning;
use scalar::Scalar;
use tree::{Documents, Map, Node, Value};

use super::flags::{self, Flag};
use super::values::FlagValues;

/// A key and its value.
struct Entry<'a> {
    /// In lower case, with dots between the parts of a nested key.
    key: String,
    /// The key as messages show it.
    written: String,
    node: &'a Node,
}

/// Takes the values of the file at `path`, whose contents are `text`.
pub fn read(values: &mut FlagValues, path: &str, text: &str) {
    let problem = match tree::parse(text) {
        Ok(documents) => match documents.roots.first() {
            Some(root) if root.map().is_none() && !root.is_null() => "it has no keys".to_owned(),
            _ => return read_documents(values, path, &documents),
        },
        Err(error) => error,
    };
    values
        .problems
        .add(format!("--config-file: {path:?} must be YAML with lines such as name: a: {problem}"));
}

fn read_documents(values: &mut FlagValues, path: &str, documents: &Documents) {
    let Some((first, others)) = documents.roots.split_first() else { return };
    if let Some(map) = first.map() {
        read_keys(values, path, map);
    }
    if !documents.repeated.is_empty() {
        let keys: Vec<String> = documents.repeated.iter().map(|key| key.escape_debug().to_string()).collect();
        values.warnings.push(format!("duplicate keys in {path:?}; the last value wins: {}", keys.join(", ")));
    }
    if documents.error.is_some() || !others.iter().all(Node::is_null) {
        values.warnings.push(format!("everything after the first YAML document in {path:?} is ignored"));
    }
    for other in others {
        ignored::note(values, &format!("a setting after the first YAML document in {path:?}"), "", other);
    }
    for (key, node) in &documents.replaced {
        let place =
            format!("{} in {path:?} is set again further down, and its first value", key.escape_debug());
        ignored::note(values, &place, key, node);
    }
}

fn read_keys(values: &mut FlagValues, path: &str, map: &Map) {
    let (mut known, mut unknown) = (BTreeMap::new(), Vec::new());
    for entry in entries(map, "") {
        match keys::meaning(&entry.key).filter(|meaning| !is_inert(*meaning, &entry)) {
            // Null clears a list, and leaves anything else as another spelling of the key has set it.
            Some(Meaning::Flag(flag)) if entry.node.is_null() && is_sequence(flag) => {
                drop(known.remove(&entry.key))
            }
            // The backup refuses that, instead of going on in cleartext.
            Some(Meaning::Flag(flag)) if entry.node.is_null() && flag.name == "backup-key-file" => {
                values.set(flag, String::new(), "")
            }
            Some(_) if entry.node.is_null() => {}
            Some(meaning) => drop(known.insert(entry.key.clone(), (meaning, entry))),
            None if keys::inside(&entry.key).is_empty() => unknown.push(entry),
            None if entry.node.is_null() => {}
            None => values.problems.add(format!("{} in {path:?} must contain nested keys", entry.written)),
        }
    }
    // Current names replace former ones. Go's field names come last, because they depend on what is set.
    let mut known: Vec<(Meaning, Entry)> = known.into_values().collect();
    known.sort_by_key(|(meaning, entry)| {
        (
            !entry.key.starts_with("experimental-"),
            matches!(meaning, Meaning::TlsField(_) | Meaning::UrlField(_)),
        )
    });
    for (meaning, entry) in known {
        let place = format!("{} in {path:?}", entry.written);
        if let Err(fault) = set(values, meaning, entry.node, &place) {
            values.problems.add(format!("{place} {fault}"));
        }
    }
    let mut names = Vec::new();
    for entry in unknown {
        let place = format!("{} in {path:?}", entry.written);
        match ignored::objection(values, &entry) {
            Some(objection) => values.problems.add(format!("{place} {objection}")),
            None if entry.node.is_null() || entry.node.has_anchor => {}
            None => {
                ignored::note(values, &place, &entry.key, entry.node);
                names.push(entry.written);
            }
        }
    }
    if !names.is_empty() {
        values.warnings.push(format!("unknown keys in {path:?} are ignored: {}", names.join(", ")));
    }
}

/// The entries of `map` and of the sections in it. Of two with the same key, the later one counts.
fn entries<'a>(map: &'a Map, prefix: &str) -> Vec<Entry<'a>> {
    // Only Etched reads `section.key: value`, so it must not replace what etcd reads.
    let (dotted, plain): (Vec<_>, Vec<_>) = map.iter().partition(|(name, _)| name.contains('.'));
    let mut all = Vec::new();
    for (name, node) in dotted.into_iter().chain(plain) {
        let written = format!("{prefix}{}", name.escape_debug());
        let key = keys::fold(&written);
        match node.map().filter(|_| !keys::inside(&key).is_empty()) {
            Some(section) => all.extend(entries(section, &format!("{written}."))),
            None => all.push(Entry { key, written, node }),
        }
    }
    all
}

/// Whether `entry` only looks like a setting.
fn is_inert(meaning: Meaning, entry: &Entry) -> bool {
    match meaning {
        // `CORS` is a Go map, which keeps its default entry `*` whatever a file adds.
        Meaning::Flag(flag) if flag.name == "cors" => entry.written != "cors" && entry.node.map().is_some(),
        // Flags of etcd 2 have names such as `config`, under which a file may keep its templates.
        Meaning::Flag(flag) => flag.accepts_anything() && entry.node.scalar().is_none(),
        Meaning::UrlField(_) => entry.node.scalar().is_some(),
        Meaning::TlsField(_) | Meaning::Gate(_) => false,
    }
}

/// Whether etcd reads a YAML list for `flag`, and not a comma-separated string.
fn is_sequence(flag: &Flag) -> bool {
    has_verbatim_items(flag) || ["cipher-suites", "discovery-endpoints", "log-outputs"].contains(&flag.name)
}

/// Whether `flag` lists names in certificates. Splitting `Acme, Inc.` or dropping an empty name would admit others.
fn has_verbatim_items(flag: &Flag) -> bool {
    flag.name.contains("-cert-allowed-")
}

/// Errors: the end of a sentence about `place`.
fn set(values: &mut FlagValues, meaning: Meaning, node: &Node, place: &str) -> Result<(), String> {
    match meaning {
        Meaning::Flag(flag) | Meaning::TlsField(flag) => {
            let items: Option<Vec<String>> =
                node.items().iter().map(|item| Some(text(flag, item.scalar()?))).collect();
            let items = items.ok_or("must be a single value or a list")?;
            let (is_list, is_field) =
                (matches!(node.value(), Value::List(_)), matches!(meaning, Meaning::TlsField(_)));
            let joined = items.join(",");
            let may_be_empty = is_list && has_verbatim_items(flag) || flag.name == "initial-cluster-token";
            if items.is_empty() || joined.is_empty() && !may_be_empty {
                return Ok(());
            }
            if is_field && values.given(flag.name).is_some_and(|other| other != joined) {
                return Err(format!("contradicts {}; remove one of them", keys::of_flag(flag.name)));
            }
            if has_verbatim_items(flag) && (is_list || is_field) {
                values.set_list(flag, items);
            } else {
                values.set(flag, joined, place);
            }
        }
        Meaning::UrlField(flag) if values.given(flag.name).is_some() => {}
        Meaning::UrlField(flag) => {
            let urls = urls(flag, node)
                .ok_or_else(|| format!("is not understood; write {}: URL instead", flag.name))?;
            values.set(flag, urls, place);
        }
        Meaning::Gate(gate) => {
            let value = node.scalar().ok_or("must be true or false")?;
            let state = value.boolean().map_or_else(|| value.string(), |state| state.to_string());
            if let Some(flag) = flags::find("feature-gates") {
                values.set(flag, format!("{gate}={state}"), place);
            }
        }
    }
    Ok(())
}

/// `value` as on the command line.
fn text(flag: &Flag, value: &Scalar) -> String {
    match (value.boolean(), value.integer()) {
        (Some(state), _) if flag.is_switch() => state.to_string(),
        (_, Some(number)) if flag.is_duration() && lacks_unit(flag, number) => number.to_string(),
        (_, Some(nanoseconds)) if flag.is_duration() => format!("{nanoseconds}ns"),
        (_, Some(number)) if flag.is_number() => number.to_string(),
        // Only Etched reads a number in quotes, and as a decimal one.
        _ if flag.is_number() => {
            value.string().parse().map_or_else(|_| value.string(), |it: i128| it.to_string())
        }
        _ => value.string(),
    }
}

/// Whether `number` is too small to mean nanoseconds, as in etcd's durations. Then it gets no unit, and is refused.
fn lacks_unit(flag: &Flag, number: i128) -> bool {
    let least = match flag.name {
        "backup-retention" => Duration::from_secs(60),
        name if name.starts_with("backup-") => Duration::from_millis(1),
        _ => return false,
    };
    number < least.as_nanos().cast_signed()
}

/// A list of `{Scheme: http, Host: "a:1"}` as on the command line. Go decodes the first one on top of the default.
fn urls(flag: &Flag, node: &Node) -> Option<String> {
    let mut default = flag.default.split_once("://");
    let url = |item: &Node| {
        let (scheme, host) = default.take().unwrap_or_default();
        let map = item.map()?;
        let part = |name: &str, default: &str| {
            let found = map.iter().rfind(|(key, node)| keys::fold(key) == name && !node.is_null());
            found.map_or(Some(default.to_owned()), |(_, node)| node.scalar().map(Scalar::string))
        };
        Some(format!("{}://{}{}", part("scheme", scheme)?, part("host", host)?, part("path", "")?))
    };
    Some(node.items().iter().map(url).collect::<Option<Vec<_>>>()?.join(","))
}

//! Keys that set no flag. etcd ignores them all. Here they stop the start if ignoring them could weaken a protection.

use std::collections::BTreeSet;

use super::super::protections::{self, letters};
use super::super::values::{FlagValues, Ignored};
use super::super::{flags, urls};
use super::tree::{Node, Value};
use super::{Entry, keys};

const TRANSPORT_SECTIONS: [&str; 2] = ["client-transport-security", "peer-transport-security"];
const OTHER_SECURITY_SECTIONS: [&str; 4] =
    ["clienttlsinfo", "peertlsinfo", "discovery-config.client.auth", "discovery-config.client.secure"];

/// etcd reads this key, but never compares the address of a client with its certificate.
const WITHOUT_EFFECT: &str = "client-transport-security.skip-client-san-verification";

/// Keys that some version of etcd has in a security section. They are accepted while they ask for nothing.
#[rustfmt::skip]
const UNSUPPORTED: &[&str] = &[
    "ca-file", "peer-client-cert-auth", "server-name", "token",
    "allowedcns", "allowedhostnames", "certfile", "ciphersuites", "clientcertauth", "clientcertfile", "clientkeyfile",
    "emptycn", "handshakefailure", "insecureskipverify", "keyfile", "localaddr", "logger", "maxversion", "minversion",
    "servername", "skipclientsanverify", "trustedcafile",
];

/// Why `entry` cannot be ignored, as the end of a sentence about it. `values` has all settings of the file.
pub fn objection(values: &FlagValues, entry: &Entry) -> Option<String> {
    let mut sections = TRANSPORT_SECTIONS.into_iter().chain(OTHER_SECURITY_SECTIONS);
    let inside =
        sections.find_map(|section| Some((section, entry.key.strip_prefix(section)?.strip_prefix('.')?)));
    let Some((section, name)) = inside else { return misspelt_section(values, entry) };
    if entry.key == WITHOUT_EFFECT || UNSUPPORTED.contains(&name) && entry.node.is_zero() {
        return None;
    }
    let remedy = match protections::by_part(name, section.starts_with("peer")).filter(|_| !name.contains(':'))
    {
        Some(flag) => advice(flag),
        None => format!("remove it or use one of {}", keys::inside(section).join(", ")),
    };
    Some(format!("is not a supported key of this security section; {remedy}"))
}

fn misspelt_section(values: &FlagValues, entry: &Entry) -> Option<String> {
    let key = letters(&entry.key);
    let section = TRANSPORT_SECTIONS
        .into_iter()
        .find(|section| flags::edit_distance(&key, &letters(section), 2).is_some())?;
    let is_template =
        entry.node.has_anchor && values.names().any(|flag| keys::of_flag(flag).starts_with(section));
    (!is_template && !entry.node.is_zero())
        .then(|| format!("is not a section; rename it to {section} or remove it"))
}

/// Notes the protections that the ignored `node` at `key` asks for. `values` has all settings of the file.
pub fn note(values: &mut FlagValues, place: &str, key: &str, node: &Node) {
    let (mut open, mut seen) = (vec![(keys::fold(key), node)], BTreeSet::new());
    while let Some((key, node)) = open.pop() {
        match node.value() {
            // A value with an anchor is a template for other places.
            _ if node.has_anchor => {}
            // Aliases repeat a value up to a million times.
            value if !seen.insert((key.clone(), std::ptr::from_ref(value))) => {}
            Value::Map(map) => {
                open.extend(map.iter().map(|(name, node)| (format!("{key}.{}", keys::fold(name)), node)));
            }
            Value::List(items) => open.extend(items.iter().map(|node| (key.clone(), node))),
            Value::Scalar(scalar) => {
                let ignored = |flag| Ignored {
                    place: place.to_owned(),
                    flag,
                    value: scalar.boolean().map_or_else(|| scalar.string(), |state| state.to_string()),
                    is_exact: false,
                    remedy: advice(flag),
                };
                let meant = meant_by(values, &key);
                values.ignored.extend(meant.into_iter().map(ignored));
            }
        }
    }
}

/// The protections that `key` seems to mean. One that names no side may have slipped out of either section.
fn meant_by(values: &FlagValues, key: &str) -> Vec<&'static str> {
    let mut names = key.rsplit('.');
    let (name, parent) = (names.next().unwrap_or_default(), names.next().unwrap_or_default());
    let meant = |name: &str| protections::meant_by(name, values);
    let nested = meant(&format!("{parent}{name}")).filter(|flag| protections::for_peers(flag).is_none());
    // Unlike the environment, the file is not shared with other programs.
    let backup = key.starts_with("backup").then_some("backup-url");
    let Some(flag) = nested.or(backup).or_else(|| meant(name)).filter(|flag| *flag != "config-file") else {
        return Vec::new();
    };
    let Some(peer_flag) = protections::for_peers(flag) else { return vec![flag] };
    let has_tls = |flag: &str| urls::has_tls(&urls::split(values.text(flag)));
    let is_client = ["clienttransport", "clienttls"].iter().any(|side| letters(key).contains(side));
    match (has_tls("listen-client-urls"), has_tls("listen-peer-urls")) {
        _ if key.contains("peer") => vec![peer_flag],
        (true, true) if !is_client => vec![flag, peer_flag],
        (false, true) if !is_client => vec![peer_flag],
        _ => vec![flag],
    }
}

/// Where the setting of `flag` belongs in a file.
pub fn advice(flag: &str) -> String {
    match keys::of_flag(flag).rsplit_once('.') {
        Some((section, key)) => format!("put {key} under {section} instead, or remove it"),
        None => format!("put {flag} at the top level instead, or remove it"),
    }
}

//! Keys that set no flag. etcd ignores them all. Here they stop the start if ignoring them could weaken access control.

use super::super::values::FlagValues;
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

/// Settings that keep somebody out: the last letters of their keys, and their flags for clients and for members.
const RESTRICTIONS: &[(&str, [&str; 2])] = &[
    ("allowedcn", ["client-cert-allowed-cn", "peer-cert-allowed-cn"]),
    ("allowedhostname", ["client-cert-allowed-hostname", "peer-cert-allowed-hostname"]),
    ("certauth", ["client-cert-auth", "peer-client-cert-auth"]),
    ("crlfile", ["client-crl-file", "peer-crl-file"]),
    ("trustedcafile", ["trusted-ca-file", "peer-trusted-ca-file"]),
];

/// Why `entry` cannot be ignored, as the end of a sentence about it. `values` has all settings of the file.
pub fn objection(values: &FlagValues, entry: &Entry) -> Option<String> {
    let mut sections = TRANSPORT_SECTIONS.into_iter().chain(OTHER_SECURITY_SECTIONS);
    let inside =
        sections.find_map(|section| Some((section, entry.key.strip_prefix(section)?.strip_prefix('.')?)));
    let Some((section, name)) = inside else {
        return misspelt_section(values, entry).or_else(|| lost_restriction(values, &entry.key, entry.node));
    };
    if entry.key == WITHOUT_EFFECT || UNSUPPORTED.contains(&name) && entry.node.is_zero() {
        return None;
    }
    let remedy = match restriction(name, section.starts_with("peer")) {
        Some(flag) => advice(flag),
        None => format!("remove it or use one of {}", keys::inside(section).join(", ")),
    };
    Some(format!("is not a supported key of this security section; {remedy}"))
}

fn misspelt_section(values: &FlagValues, entry: &Entry) -> Option<String> {
    let key = letters(&entry.key);
    let section =
        TRANSPORT_SECTIONS.into_iter().find(|section| flags::edit_distance(&key, &letters(section)) <= 2)?;
    let is_template =
        entry.node.has_anchor && values.names().any(|flag| keys::of_flag(flag).starts_with(section));
    (!is_template && !entry.node.is_zero())
        .then(|| format!("is not a section; rename it to {section} or remove it"))
}

/// An objection if the ignored `node` at `key` has a restriction that a TLS listener would go without.
pub fn lost_restriction(values: &FlagValues, key: &str, node: &Node) -> Option<String> {
    let has_tls = |flag: &str| urls::has_tls(&urls::split(values.text(flag)));
    let clients =
        ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls"].into_iter().any(has_tls);
    let members = has_tls("listen-peer-urls");
    let mut open = vec![(key, node, !clients)];
    while let Some((key, node, is_peer)) = open.pop() {
        // A value with an anchor is a template for other places.
        if node.has_anchor {
            continue;
        }
        let is_peer = is_peer || keys::fold(key).contains("peer");
        if let Some(flag) = restriction(key, is_peer)
            && (members || !is_peer)
            && !node.is_zero()
            && values.given(flag).is_none_or(|value| value == "false")
        {
            return Some(format!("would be ignored, which leaves --{flag} unset; {}", advice(flag)));
        }
        match node.value() {
            Value::Map(map) => open.extend(map.iter().map(|(key, node)| (key.as_str(), node, is_peer))),
            Value::List(items) => open.extend(items.iter().map(|node| ("", node, is_peer))),
            Value::Scalar(_) => {}
        }
    }
    None
}

/// The flag among [`RESTRICTIONS`] that `key` seems to mean.
fn restriction(key: &str, is_peer: bool) -> Option<&'static str> {
    let key = letters(key);
    let (_, flags) = RESTRICTIONS.iter().find(|(end, _)| key.trim_end_matches('s').ends_with(end))?;
    Some(flags[usize::from(is_peer)])
}

fn advice(flag: &str) -> String {
    match keys::of_flag(flag).split_once('.') {
        Some((section, key)) => format!("put {key} under {section} instead, or remove it"),
        None => format!("put {flag} at the top level instead, or remove it"),
    }
}

fn letters(key: &str) -> String {
    keys::fold(key).chars().filter(char::is_ascii_alphabetic).collect()
}

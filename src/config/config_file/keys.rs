//! The keys of a configuration file. A key is the name of a flag, except for those listed here. Nested keys have dots
//! between their parts.

use super::super::flags::{self, Flag};

/// Keys inside of other keys, and their flags. These flags have no key of their own, as in etcd.
const NESTED: &[(&str, &str)] = &[
    ("client-transport-security.allowed-cn", "client-cert-allowed-cn"),
    ("client-transport-security.allowed-hostname", "client-cert-allowed-hostname"),
    ("client-transport-security.auto-tls", "auto-tls"),
    ("client-transport-security.cert-file", "cert-file"),
    ("client-transport-security.client-cert-auth", "client-cert-auth"),
    ("client-transport-security.client-cert-file", "client-cert-file"),
    ("client-transport-security.client-key-file", "client-key-file"),
    ("client-transport-security.key-file", "key-file"),
    ("client-transport-security.trusted-ca-file", "trusted-ca-file"),
    ("discovery-config.client.auth.password", "discovery-password"),
    ("discovery-config.client.auth.username", "discovery-user"),
    ("discovery-config.client.dial-timeout", "discovery-dial-timeout"),
    ("discovery-config.client.endpoints", "discovery-endpoints"),
    ("discovery-config.client.keepalive-time", "discovery-keepalive-time"),
    ("discovery-config.client.keepalive-timeout", "discovery-keepalive-timeout"),
    ("discovery-config.client.request-timeout", "discovery-request-timeout"),
    ("discovery-config.client.secure.cacert", "discovery-cacert"),
    ("discovery-config.client.secure.cert", "discovery-cert"),
    ("discovery-config.client.secure.insecure-skip-tls-verify", "discovery-insecure-skip-tls-verify"),
    ("discovery-config.client.secure.insecure-transport", "discovery-insecure-transport"),
    ("discovery-config.client.secure.key", "discovery-key"),
    ("discovery-config.token", "discovery-token"),
    ("peer-transport-security.allowed-cn", "peer-cert-allowed-cn"),
    ("peer-transport-security.allowed-hostname", "peer-cert-allowed-hostname"),
    ("peer-transport-security.auto-tls", "peer-auto-tls"),
    ("peer-transport-security.cert-file", "peer-cert-file"),
    ("peer-transport-security.client-cert-auth", "peer-client-cert-auth"),
    ("peer-transport-security.client-cert-file", "peer-client-cert-file"),
    ("peer-transport-security.client-key-file", "peer-client-key-file"),
    ("peer-transport-security.key-file", "peer-key-file"),
    ("peer-transport-security.skip-client-san-verification", "peer-skip-client-san-verification"),
    ("peer-transport-security.trusted-ca-file", "peer-trusted-ca-file"),
    ("socket-options.reuse-address", "socket-reuse-address"),
    ("socket-options.reuse-port", "socket-reuse-port"),
];

/// Further flags without a key. etcd's sample file still has some of them, and etcd ignores them there.
const NO_KEYS: &[&str] = &[
    "check-config",
    "config",
    "config-file",
    "discovery-fallback",
    "discovery-proxy",
    "help",
    "raft-read-timeout",
    "raft-write-timeout",
    "version",
];

/// Fields of etcd's `embed.Config` without a JSON name, which a file reaches by their Go names.
const TLS_FIELDS: &[(&str, &str)] = &[
    ("clienttlsinfo.allowedcn", "client-cert-allowed-cn"),
    ("clienttlsinfo.allowedhostname", "client-cert-allowed-hostname"),
    ("clienttlsinfo.crlfile", "client-crl-file"),
    ("peertlsinfo.allowedcn", "peer-cert-allowed-cn"),
    ("peertlsinfo.allowedhostname", "peer-cert-allowed-hostname"),
    ("peertlsinfo.crlfile", "peer-crl-file"),
];

/// More such fields: lists of Go's `url.URL`.
const URL_FIELDS: &[(&str, &str)] = &[
    ("advertiseclienturls", "advertise-client-urls"),
    ("advertisepeerurls", "initial-advertise-peer-urls"),
    ("listenclienthttpurls", "listen-client-http-urls"),
    ("listenclienturls", "listen-client-urls"),
    ("listenmetricsurls", "listen-metrics-urls"),
    ("listenpeerurls", "listen-peer-urls"),
];

/// What a key stands for.
#[derive(Clone, Copy)]
pub enum Meaning {
    Flag(&'static Flag),
    /// One of [`TLS_FIELDS`].
    TlsField(&'static Flag),
    /// One of [`URL_FIELDS`].
    UrlField(&'static Flag),
    /// A switch of etcd 3.6 that is now this feature gate.
    Gate(&'static str),
}

/// `key` in the spelling of the tables. Go's JSON decoder ignores case by Unicode's rules.
pub fn fold(key: &str) -> String {
    key.replace('\u{17f}', "s").replace('\u{212a}', "k").to_ascii_lowercase()
}

pub fn meaning(key: &str) -> Option<Meaning> {
    let listed = |table: &[(&str, &str)]| flags::find(table.iter().find(|(own, _)| *own == key)?.1);
    let has_key = |flag: &&Flag| !NO_KEYS.contains(&flag.name) && of_flag(flag.name) == flag.name;
    let flag = listed(NESTED).or_else(|| flags::find(key).filter(has_key));
    flag.map(Meaning::Flag)
        .or_else(|| listed(TLS_FIELDS).map(Meaning::TlsField))
        .or_else(|| listed(URL_FIELDS).map(Meaning::UrlField))
        .or_else(|| flags::gate_instead_of(key).map(Meaning::Gate))
}

/// The usual key of the flag `name`.
pub fn of_flag(name: &str) -> &str {
    NESTED.iter().find(|(_, flag)| *flag == name).map_or(name, |(key, _)| key)
}

/// The keys below `section`, none if it is not a section.
pub fn inside(section: &str) -> Vec<&'static str> {
    NESTED
        .iter()
        .chain(TLS_FIELDS)
        .filter_map(|(key, _)| key.strip_prefix(section)?.strip_prefix('.'))
        .collect()
}

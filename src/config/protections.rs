//! Settings that restrict, encrypt or back up. etcd ignores a misspelled variable or key, and all flags and variables
//! beside a configuration file. Here the member refuses to start if it would then run without such a protection.

use super::flags::{self, Flag};
use super::values::{FlagValues, Ignored};
use super::{duration, urls};

/// The flags that protect something, besides those of the backup and [`LISTENERS`].
#[rustfmt::skip]
const PROTECTIONS: &[&str] = &[
    "auto-tls", "cert-file", "key-file", "client-cert-auth", "trusted-ca-file", "client-crl-file",
    "client-cert-allowed-cn", "client-cert-allowed-hostname",
    "peer-auto-tls", "peer-cert-file", "peer-key-file", "peer-client-cert-auth", "peer-trusted-ca-file", "peer-crl-file",
    "peer-cert-allowed-cn", "peer-cert-allowed-hostname",
    "cipher-suites", "tls-min-version", "tls-max-version",
    "discovery-cacert", "discovery-cert", "discovery-key", "discovery-insecure-transport",
    "enable-auth", "auth-token", "auth-token-ttl", "bcrypt-cost", "host-whitelist", "enable-grpc-gateway",
    "abort-takeover", "config-file", "data-dir",
];

/// These protect something if they have a URL with TLS.
const LISTENERS: [&str; 4] =
    ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls", "listen-peer-urls"];

/// Parts by which a name is recognized however the rest is spelled, and its flags for clients and for peers.
const PARTS: &[(&str, [&str; 2])] = &[
    ("allowedcn", ["client-cert-allowed-cn", "peer-cert-allowed-cn"]),
    ("certallowedhost", ["client-cert-allowed-hostname", "peer-cert-allowed-hostname"]),
    ("allowedhostname", ["client-cert-allowed-hostname", "peer-cert-allowed-hostname"]),
    ("certauth", ["client-cert-auth", "peer-client-cert-auth"]),
    ("clientauth", ["client-cert-auth", "peer-client-cert-auth"]),
    ("crl", ["client-crl-file", "peer-crl-file"]),
    ("clientca", ["trusted-ca-file", "peer-trusted-ca-file"]),
    ("trustedca", ["trusted-ca-file", "peer-trusted-ca-file"]),
    // The name up to etcd 3.3.
    ("cafile", ["trusted-ca-file", "peer-trusted-ca-file"]),
    ("autotls", ["auto-tls", "peer-auto-tls"]),
    ("cipher", ["cipher-suites"; 2]),
    ("mintls", ["tls-min-version"; 2]),
    ("tlsmin", ["tls-min-version"; 2]),
    ("whitelist", ["host-whitelist"; 2]),
    ("hostallowlist", ["host-whitelist"; 2]),
];

/// The same for names with one of [`BACKUP_WORDS`]. Without `--backup-url` they belong to other programs.
const BACKUP_PARTS: [(&str, &str); 3] =
    [("key", "backup-key-file"), ("crypt", "backup-key-file"), ("retention", "backup-retention")];
const BACKUP_WORDS: [&str; 5] = ["backup", "bakup", "bacup", "bakcup", "encrypt"];

pub(super) fn is_protection(flag: &str) -> bool {
    flag.starts_with("backup-") || PROTECTIONS.contains(&flag) || LISTENERS.contains(&flag)
}

/// The letters and digits of a name, in lower case.
pub(super) fn letters(name: &str) -> String {
    name.to_lowercase().chars().filter(char::is_ascii_alphanumeric).collect()
}

/// The protection that the unknown `name` seems to mean.
pub(super) fn meant_by(name: &str, values: &FlagValues) -> Option<&'static str> {
    let name = letters(name);
    let name =
        name.trim_start_matches("etcd").trim_start_matches("experimental").trim_start_matches("server");
    // A sixth of the letters may be wrong. On a tie, the protection counts.
    let limit = (name.len() / 6).min(3);
    let near = |flag: &Flag| Some((flags::edit_distance(name, &letters(flag.name), limit)?, flag.name));
    match flags::all().filter_map(near).min_by_key(|(distance, flag)| (*distance, !is_protection(flag))) {
        Some((_, flag)) => Some(flag).filter(|flag| is_protection(flag)),
        None if BACKUP_WORDS.iter().any(|word| name.contains(word)) => {
            let found = BACKUP_PARTS.into_iter().find(|(part, _)| name.contains(part));
            found.map(|(_, flag)| flag).filter(|_| !values.text("backup-url").is_empty())
        }
        None => by_part(name, name.contains("peer")),
    }
}

/// The flag among [`PARTS`] that `name` seems to mean.
pub(super) fn by_part(name: &str, is_peer: bool) -> Option<&'static str> {
    let name = letters(name);
    PARTS.iter().find(|(part, _)| name.contains(part)).map(|(_, flags)| flags[usize::from(is_peer)])
}

/// The flag that does for peers what `flag` does for clients.
pub(super) fn for_peers(flag: &str) -> Option<&'static str> {
    let names = [Some(flag), flag.strip_prefix("client-")].into_iter().flatten();
    names.filter_map(|name| flags::find(&format!("peer-{name}"))).map(|flag| flag.name).next()
}

/// Adds a problem for each ignored setting whose protection the member would lack.
pub(super) fn check(values: &mut FlagValues) {
    for ignored in std::mem::take(&mut values.ignored) {
        let Ignored { place, flag, remedy, .. } = &ignored;
        if flags::find(flag).is_some_and(|flag| is_lost(values, flag, &ignored)) {
            let line = format!("{place} would be ignored, so --{flag} would not apply; {remedy}");
            values.problems.add(line);
        }
    }
}

fn is_lost(values: &FlagValues, flag: &Flag, ignored: &Ignored) -> bool {
    let in_effect = values.text(flag.name);
    if LISTENERS.contains(&flag.name) {
        let has_tls = |value: &str| urls::has_tls(&urls::split(value));
        return has_tls(&ignored.value) && !has_tls(in_effect);
    }
    if flags::may_be_foreign(flag.name) && values.text("backup-url").is_empty() {
        return false;
    }
    let asked = flag.accept(ignored.value.clone()).unwrap_or_else(|_| ignored.value.clone());
    let is_off = ["0", "false", "no", "off", "*"].contains(&asked.to_ascii_lowercase().as_str());
    if asked.is_empty() || asked == flag.default || is_off && flag.default != "true" {
        return false;
    }
    let is_same = match flag.is_duration() {
        true => duration::parse(&asked) == duration::parse(in_effect),
        false => asked == in_effect,
    };
    // Unit files name a data directory for the case that the configuration file has none.
    let must_be_same = ignored.is_exact && flag.name != "data-dir";
    !is_same && (must_be_same || in_effect == flag.default)
}

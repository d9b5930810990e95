//! `--auth-token`: the kind of the tokens that logins get.

use std::collections::BTreeMap;

use super::super::duration;
use super::super::values::{FlagValues, Problems};
use crate::node::NodeConfig;
use crate::node::jwt::{JwtSettings, SignMethod};
use crate::types::limits::{MAX_BCRYPT_COST, MIN_BCRYPT_COST};

/// As in etcd.
const DEFAULT_TTL_SECONDS: u64 = 300;

/// Sets the tokens and the cost of passwords.
pub fn configure(node: &mut NodeConfig, values: &FlagValues, problems: &mut Problems) {
    let cost = values.text("bcrypt-cost");
    match cost.parse() {
        Ok(cost @ MIN_BCRYPT_COST..=MAX_BCRYPT_COST) => node.bcrypt_cost = cost,
        Ok(0) => {}
        _ => problems
            .add(format!("--bcrypt-cost is {cost}; choose from {MIN_BCRYPT_COST} to {MAX_BCRYPT_COST}")),
    }
    if let seconds @ 1.. = values.number::<u64>("auth-token-ttl") {
        node.auth_token_ttl_ms = seconds * 1000;
    }
    let text = values.text("auth-token");
    let (mut parts, mut options) = (text.split(','), BTreeMap::new());
    let kind = parts.next().unwrap_or_default();
    for part in parts {
        if part.split_once('=').is_none_or(|(name, value)| options.insert(name, value).is_some()) {
            return problems.add(format!(
                "--auth-token takes sign-method=METHOD, pub-key=FILE, priv-key=FILE and ttl=DURATION, each once, not \
                 {part:?}"
            ));
        }
    }
    for name in options.keys().filter(|name| kind != "jwt" || !is_option(name)) {
        problems.add(format!(
            "--auth-token={kind} has no option {name:?}; jwt takes sign-method, pub-key, priv-key and ttl, and simple \
             tokens follow --auth-token-ttl"
        ));
    }
    options.retain(|_, value| !value.is_empty());
    match kind {
        "simple" => {}
        "jwt" => node.jwt = jwt(&options, node.auth_token_ttl_ms / 1000, problems),
        // Only certificates name users then.
        "" => node.auth_token_ttl_ms = 0,
        _ => problems.add(format!("--auth-token must be simple or jwt,OPTION=VALUE,..., not {text:?}")),
    }
}

/// Without the option `ttl`, a token lasts no longer than a simple one.
fn jwt(
    options: &BTreeMap<&str, &str>,
    simple_ttl_seconds: u64,
    problems: &mut Problems,
) -> Option<JwtSettings> {
    let path = |name: &str| options.get(name).map(|path| (*path).to_owned());
    let (public_key, private_key) = (path("pub-key"), path("priv-key"));
    let method = options.get("sign-method").copied().unwrap_or("");
    let sign_method = SignMethod::find(method).map_err(|names| {
        problems.add(format!("--auth-token: sign-method must be one of {names}, not {method:?}"))
    });
    let ttl = match options.get("ttl") {
        Some(ttl) => duration::parse(ttl).map(|ttl| ttl.as_secs()).filter(|seconds| *seconds > 0),
        None => Some(DEFAULT_TTL_SECONDS.min(simple_ttl_seconds)),
    };
    if ttl.is_none() {
        problems.add("--auth-token: ttl must be a duration such as 5m, and at least 1s".to_owned());
    }
    if public_key.is_none() && private_key.is_none() {
        problems.add("--auth-token=jwt needs a key; set priv-key=FILE".to_owned());
    }
    Some(JwtSettings { sign_method: sign_method.ok()?, public_key, private_key, ttl_seconds: ttl? })
}

fn is_option(name: &str) -> bool {
    ["sign-method", "pub-key", "priv-key", "ttl"].contains(&name)
}

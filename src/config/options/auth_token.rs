//! `--auth-token`: the kind of the tokens that logins get.

use std::collections::BTreeMap;

use super::super::duration;
use super::super::values::{FlagValues, Problems};
use crate::jwt::{JwtSettings, SignMethod};

/// As in etcd.
const DEFAULT_TTL: &str = "5m";

/// The options of `jwt,...`. `None` for simple tokens.
pub fn jwt(values: &FlagValues, problems: &mut Problems) -> Option<JwtSettings> {
    let text = values.text("auth-token");
    let mut parts = text.split(',');
    if parts.next() != Some("jwt") {
        if text != "simple" {
            problems.add(format!("--auth-token must be simple or jwt,OPTION=VALUE,..., not {text:?}"));
        }
        return None;
    }
    let mut options = BTreeMap::new();
    for part in parts {
        let option = part.split_once('=').filter(|(name, value)| is_option(name) && !value.is_empty());
        if option.is_none_or(|(name, value)| options.insert(name, value).is_some()) {
            problems.add(format!(
                "--auth-token=jwt takes sign-method=METHOD, pub-key=FILE, priv-key=FILE and ttl=DURATION, each once, \
                 not {part:?}"
            ));
            return None;
        }
    }
    let path = |name: &str| options.get(name).map(|path| (*path).to_owned());
    let (public_key, private_key) = (path("pub-key"), path("priv-key"));
    let method = options.get("sign-method").copied().unwrap_or("");
    let ttl = options.get("ttl").copied().unwrap_or(DEFAULT_TTL);
    let sign_method = SignMethod::find(method).map_err(|names| {
        problems.add(format!("--auth-token: sign-method must be one of {names}, not {method:?}"))
    });
    let ttl = duration::parse(ttl).map(|ttl| ttl.as_secs()).filter(|seconds| *seconds > 0);
    if ttl.is_none() {
        problems.add("--auth-token: ttl must be a duration of at least 1s, such as 5m".to_owned());
    }
    if public_key.is_none() && private_key.is_none() {
        problems.add("--auth-token=jwt needs a key; give priv-key=FILE".to_owned());
    }
    Some(JwtSettings { sign_method: sign_method.ok()?, public_key, private_key, ttl_seconds: ttl? })
}

fn is_option(name: &str) -> bool {
    ["sign-method", "pub-key", "priv-key", "ttl"].contains(&name)
}

//! The form of a token: header, claims and signature, each in base64.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value, json};

use super::key::Key;
use super::method::SignMethod;

/// What a token says about its user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claims {
    /// The user's name.
    pub user: String,
    /// The auth revision of the login.
    pub auth_revision: u64,
}

/// A token that expires at `expires`, in seconds since the Unix epoch. `None` without a private key.
pub(super) fn sign(method: SignMethod, key: &Key, claims: &Claims, expires: i64) -> Option<String> {
    let header = json!({ "alg": method.name, "typ": "JWT" });
    let claims = json!({ "exp": expires, "revision": claims.auth_revision, "username": claims.user });
    let [header, claims] = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let signed = format!("{header}.{claims}");
    let signature = URL_SAFE_NO_PAD.encode(key.sign(signed.as_bytes())?);
    Some(format!("{signed}.{signature}"))
}

/// The claims of a token that is valid at `now`. As in etcd, a token without an end is valid for ever.
pub(super) fn verify(method: SignMethod, key: &Key, token: &str, now: i64) -> Option<Claims> {
    let (signed, signature) = token.rsplit_once('.')?;
    let (header, claims) = signed.split_once('.')?;
    let has_method = object(header)?.get("alg")?.as_str() == Some(method.name);
    if !has_method || !key.is_signed(signed.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?) {
        return None;
    }
    let claims = object(claims)?;
    let time = |name: &str, default: f64| claims.get(name).map_or(Some(default), Value::as_f64);
    mutant!(SignedTokenLastsLonger => let now = now - 1);
    let now = now as f64;
    if now >= time("exp", f64::INFINITY)?.trunc() || now < time("nbf", f64::NEG_INFINITY)?.trunc() {
        return None;
    }
    let user = claims.get("username")?.as_str()?.to_owned();
    Some(Claims { user, auth_revision: claims.get("revision")?.as_f64()? as u64 })
}

fn object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

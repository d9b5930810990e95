//! Values that a flag's type allows, but with which no member can work. Most of them lack a unit.

use std::time::Duration;

use super::super::duration;
use super::super::values::{FlagValues, Problems};
use crate::types::limits::EMPTY_STORE_BYTES;

const MIN_QUOTA_BYTES: i64 = EMPTY_STORE_BYTES.cast_signed();
/// These end a connection or a request that takes longer.
const TIMEOUTS: [&str; 4] = [
    "grpc-keepalive-interval",
    "grpc-keepalive-timeout",
    "discovery-dial-timeout",
    "discovery-request-timeout",
];

pub fn check(values: &FlagValues, problems: &mut Problems) {
    for flag in TIMEOUTS {
        let time = duration::parse(values.text(flag)).unwrap_or_default();
        if !time.is_zero() && time < Duration::from_millis(1) {
            problems.add(format!("--{flag} is {time:?}, which no network can meet; add a unit, as in 20s"));
        }
    }
    for flag in ["max-request-bytes", "max-txn-ops"].into_iter().filter(|flag| values.text(flag) == "0") {
        problems.add(format!("--{flag}=0 would reject the requests of all clients; raise it or remove it"));
    }
    if let bytes @ 1..MIN_QUOTA_BYTES = values.number("quota-backend-bytes") {
        problems.add(format!(
            "--quota-backend-bytes={bytes} leaves no space for a single key; give it in bytes, such as 8589934592 for \
             8 GiB"
        ));
    }
    if values.given("data-dir") == Some("") {
        problems.add("--data-dir is empty; set it with --data-dir=DIRECTORY".to_owned());
    }
    if values.is_on("enable-auth") && !values.is_on("client-cert-auth") {
        problems.add("--enable-auth would lock everyone out, because root logs in with a certificate; add --client-cert-auth".to_owned());
    }
    if values.is_on("enable-v2") && !["", "not-yet"].contains(&values.text("v2-deprecation")) {
        problems
            .add("--v2-deprecation turns off the API that --enable-v2 serves; remove one of them".to_owned());
    }
}

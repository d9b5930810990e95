//! `etched util quota` and `etched util limit`: the rules that contain a tenant.

use bytesize::ByteSize;
use serde_json::json;

use super::allowances;
use super::client::add_variables;
use super::flags::Given;
use super::host::UtilHost;
use super::link::Link;
use super::report::{is_json, key_bytes, printable};
use crate::api::client::{CallError, OperatorClient};
use crate::runtime::Runtime;
use crate::state::insight::pb::set_limits_request::Access;
use crate::state::insight::pb::{Allowance, SetLimitsRequest, SetQuotaRequest};
use crate::types::{Error, UNLIMITED};

const NOT_CAPABLE: &str = "quotas and limits need this release on all members, and no downgrade in progress";

/// The value of a flag for a limit. A rate may end with `/s`.
fn limit(given: &Given, name: &str, is_rate: bool) -> Result<Option<u64>, String> {
    let Some(text) = given.text(name) else { return Ok(None) };
    let amount = text.trim().strip_suffix("/s").filter(|_| is_rate).unwrap_or(text.trim());
    let (parsed, example) = match name {
        _ if amount == "none" => return Ok(Some(UNLIMITED)),
        "bytes" => (amount.parse::<ByteSize>().ok().map(|size| size.0), "a size such as 500MB or 2GiB"),
        _ => (amount.parse().ok(), "a whole number"),
    };
    let parsed = parsed.filter(|limit| *limit != UNLIMITED);
    parsed.map(Some).ok_or_else(|| format!("--{name} must be {example}, or none, not {text:?}"))
}

pub(super) async fn set_quota(host: &impl UtilHost, mut given: Given) -> Result<String, String> {
    let [prefix] = &given.paths[..] else {
        return Err("specify one prefix: etched util quota set PREFIX --bytes=SIZE".to_owned());
    };
    let (prefix, bytes, keys) =
        (key_bytes("the prefix", prefix)?, limit(&given, "bytes", false)?, limit(&given, "keys", false)?);
    if bytes.or(keys).is_none() {
        return Err("specify --bytes or --keys; the value none removes a quota".to_owned());
    }
    add_variables(host, &mut given);
    let (is_json, request) = (is_json(&given)?, SetQuotaRequest { prefix, bytes, keys });
    let link = Link::open(host, &given).await?;
    link.call(|it| it.set_quota(request.clone())).await.map_err(|error| match error {
        CallError::Known(Error::NotCapable) => NOT_CAPABLE.to_owned(),
        other => link.explain(&other),
    })?;
    let none = format!("{} has no quota.", printable(&request.prefix));
    report(&link, is_json, &none, |row| row.prefix == request.prefix).await
}

pub(super) async fn set_limits(host: &impl UtilHost, mut given: Given) -> Result<String, String> {
    let [user] = &given.paths[..] else {
        return Err("specify one user: etched util limit set USER --requests=N".to_owned());
    };
    let access = match given.text("access") {
        None => Access::Unchanged,
        Some("full") => Access::Full,
        Some("read-only") => Access::ReadOnly,
        Some("suspended") => Access::Suspended,
        Some(other) => return Err(format!("--access must be full, read-only or suspended, not {other:?}")),
    };
    let unchanged = SetLimitsRequest { user: user.clone(), ..SetLimitsRequest::default() };
    let request = SetLimitsRequest {
        user: user.clone(),
        requests: limit(&given, "requests", true)?,
        bytes: limit(&given, "bytes", true)?,
        leases: limit(&given, "leases", false)?,
        watchers: limit(&given, "watchers", false)?,
        access: access.into(),
    };
    if request == unchanged {
        return Err("specify --requests, --bytes, --leases, --watchers or --access".to_owned());
    }
    add_variables(host, &mut given);
    let (is_json, name) = (is_json(&given)?, printable(&request.user));
    let link = Link::open(host, &given).await?;
    link.call(|it| it.set_limits(request.clone())).await.map_err(|error| match error {
        CallError::Known(Error::NotCapable) => NOT_CAPABLE.to_owned(),
        CallError::Known(Error::UserNotFound) => {
            format!("there is no user {name}; etcdctl lists and adds users")
        }
        CallError::Known(Error::InvalidAuthMgmt) => {
            "the user root cannot be limited; add another one".to_owned()
        }
        other => link.explain(&other),
    })?;
    report(&link, is_json, &format!("{name} has no limit."), |row| row.user == request.user).await
}

/// Lists the limits of users, or else the quotas.
pub(super) async fn list(host: &impl UtilHost, mut given: Given, of_users: bool) -> Result<String, String> {
    if !given.paths.is_empty() {
        return Err("this command takes no operand".to_owned());
    }
    add_variables(host, &mut given);
    let (is_json, none) = (is_json(&given)?, if of_users { "No limit is set." } else { "No quota is set." });
    report(&Link::open(host, &given).await?, is_json, none, |row| row.user.is_empty() != of_users).await
}

async fn report<R: Runtime>(
    link: &Link<R>,
    is_json: bool,
    if_none: &str,
    is_wanted: impl Fn(&Allowance) -> bool,
) -> Result<String, String> {
    let mut rows = link.call(OperatorClient::allowances).await.map_err(|error| link.explain(&error))?;
    rows.retain(is_wanted);
    let text = match (is_json, rows.is_empty()) {
        (true, _) => json!({ "allowances": allowances::json(&rows) }).to_string(),
        (false, true) => if_none.to_owned(),
        (false, false) => allowances::table(&rows).join("\n"),
    };
    Ok(text + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::util::parser::given;

    #[test]
    fn limits_are_read_as_people_write_them() {
        let read = |name: &str, text: &str, is_rate| {
            limit(&given("limit set", &[&format!("--{name}={text}")]), name, is_rate)
        };
        for (text, bytes) in [
            ("1000", 1000),
            ("500MB", 500_000_000),
            ("2GiB", 2 << 30),
            ("1.5 kb/s", 1500),
            ("none", UNLIMITED),
        ] {
            assert_eq!(read("bytes", text, true), Ok(Some(bytes)), "{text}");
        }
        for (name, text) in
            [("bytes", "-1"), ("bytes", ""), ("bytes", "1MB/s"), ("bytes", "99999999999EB"), ("leases", "1k")]
        {
            assert!(read(name, text, false).expect_err(text).contains(name));
        }
    }
}

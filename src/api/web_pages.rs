//! Keeps foreign web pages out (`--cors`, `--host-whitelist`). A browser sends their requests to any address that it can
//! reach, localhost included, and leaves it to the server to refuse them.
//!
//! A page names its origin in all requests that can write, and in WebSocket handshakes. It can also point its own host
//! name at this server (DNS rebinding). It then reads without naming an origin, but the `Host` header has that name.

use std::net::IpAddr;

use http::{HeaderMap, HeaderValue, Request, StatusCode, header};

use super::ServerOptions;
use crate::types::Url;

/// The status and the text for a request that is not served.
pub type Refusal = (StatusCode, String);

/// Judges a request other than gRPC. Returns the origin whose pages may read the response, if any.
pub fn admit<B>(
    options: &ServerOptions,
    is_encrypted: bool,
    request: &Request<B>,
) -> Result<Option<HeaderValue>, Refusal> {
    let (headers, authority) = (request.headers(), authority(request));
    let (origin, host) = (headers.get(header::ORIGIN), Url::of_address(authority).host());
    let is_listed =
        |origin: &[u8]| options.cors_origins.iter().any(|it| it.as_bytes().eq_ignore_ascii_case(origin));
    let allowed = match is_listed(b"*") {
        true => Some(HeaderValue::from_static("*")),
        false => origin.filter(|origin| is_listed(origin.as_bytes())).cloned(),
    };
    // With TLS, the browser has compared the name with the certificate.
    let is_own_host = is_encrypted || is_own(options, host);
    let is_foreign = match origin {
        // Some WebSocket libraries name the server itself.
        Some(origin) => !(is_own_host && is_same_origin(origin, authority, is_encrypted)),
        None => is_embedded_by_other_site(headers),
    };
    let allows_host = match &options.allowed_hosts[..] {
        // Other programs may use any name, such as that of a load balancer.
        [] => is_own_host || allowed.is_some() || !is_from_browser(headers),
        hosts => is_encrypted || hosts.iter().any(|it| it == "*" || it.eq_ignore_ascii_case(host)),
    };
    if !allows_host {
        let text =
            format!("The host {host:?} is not in --host-whitelist. Add it there, or use an https URL.\n");
        return Err((StatusCode::MISDIRECTED_REQUEST, text));
    }
    if is_foreign && allowed.is_none() {
        return Err((StatusCode::FORBIDDEN, "The origin of this web page is not in --cors.\n".to_owned()));
    }
    Ok(allowed)
}

/// The host and port that the client took this server for.
fn authority<B>(request: &Request<B>) -> &str {
    let header = || request.headers().get(header::HOST)?.to_str().ok();
    request.uri().authority().map(|authority| authority.as_str()).or_else(header).unwrap_or("")
}

/// Whether no foreign page can have this host.
fn is_own(options: &ServerOptions, host: &str) -> bool {
    let mut names = options.own_hosts.iter().chain(&options.allowed_hosts);
    host.parse::<IpAddr>().is_ok() || host == "localhost" || names.any(|name| name.eq_ignore_ascii_case(host))
}

fn is_same_origin(origin: &HeaderValue, authority: &str, is_encrypted: bool) -> bool {
    let scheme = if is_encrypted { "https" } else { "http" };
    // Without a port, the origin might be that of a web server in front of this one.
    let has_port = Url::of_address(authority).port().is_some();
    has_port && origin.as_bytes().eq_ignore_ascii_case(format!("{scheme}://{authority}").as_bytes())
}

/// Whether a page loads the URL as an image, script or frame, which tells it whether a key exists.
fn is_embedded_by_other_site(headers: &HeaderMap) -> bool {
    headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site" || site == "same-site")
        && headers.get("sec-fetch-dest").is_none_or(|destination| destination != "document")
}

/// A script may replace `User-Agent` and drop `Referer`, but can neither remove `Accept-Language` nor add a `Sec-` header.
fn is_from_browser(headers: &HeaderMap) -> bool {
    let agent = headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
    // The `fetch` of Node.js sends these two, but not `Sec-Fetch-Site`.
    let asks_for_language =
        headers.contains_key(header::ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode");
    ["origin", "referer", "sec-fetch-site"].into_iter().any(|name| headers.contains_key(name))
        || asks_for_language
        || agent.starts_with("Mozilla/") && !agent.contains("PowerShell")
}

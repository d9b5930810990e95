//! URLs of members and clients: `http://HOST:PORT` and `https://HOST:PORT`.

use std::net::IpAddr;

/// What [`are_urls`] accepts.
pub const URLS: &str = "comma-separated URLs of the form http://HOST:PORT or https://HOST:PORT";
/// What [`are_listen_urls`] accepts.
pub const LISTEN_URLS: &str = "comma-separated URLs of the form http://HOST:PORT or https://HOST:PORT, with an IP address or localhost as HOST";

/// Whether `value` is a list of URLs.
pub fn are_urls(value: &str) -> bool {
    value.split(',').all(|url| host(url.trim()).is_some())
}

/// Whether `value` is a list of URLs to listen on.
pub fn are_listen_urls(value: &str) -> bool {
    let is_local = |url: &str| {
        let host = host(url.trim())?.trim_start_matches('[').trim_end_matches(']');
        Some(host == "localhost" || host.parse::<IpAddr>().is_ok())
    };
    value.split(',').all(|url| is_local(url) == Some(true))
}

/// The host of `url`.
fn host(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"))?;
    let (host, port) = rest.rsplit_once(':')?;
    let is_valid = port.parse::<u16>().is_ok() && !host.is_empty() && !host.contains('/');
    is_valid.then_some(host)
}

/// The comma-separated URLs in `value`, each once.
pub fn split(value: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for url in value.split(',').map(str::trim).filter(|url| !url.is_empty()) {
        if !urls.iter().any(|other| other == url) {
            urls.push(url.to_owned());
        }
    }
    urls
}

/// URLs as addresses to listen on: `HOST:PORT`, `https://HOST:PORT`, or `https+http://HOST:PORT` if a port has both.
pub fn listen_addresses(urls: &[String]) -> Vec<String> {
    let has = |scheme: &str, address: &str| {
        urls.iter().any(|url| url.strip_prefix(scheme).is_some_and(|other| other == address))
    };
    let address = |url: &String| match url.strip_prefix("http://") {
        Some(address) if has("https://", address) => Some(format!("https+http://{address}")),
        Some(address) => Some(address.to_owned()),
        None if has("http://", url.trim_start_matches("https://")) => None,
        None => Some(url.clone()),
    };
    urls.iter().filter_map(address).collect()
}

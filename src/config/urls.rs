//! Flags with lists of URLs.

use crate::types::{Security, Url, stored_url};

/// What [`are_urls`] accepts.
pub const URLS: &str =
    "comma-separated URLs of the form http://HOST:PORT, https://HOST:PORT, unix://PATH or unixs://PATH";
/// What [`are_listen_urls`] accepts.
pub const LISTEN_URLS: &str = "comma-separated URLs of the form http://HOST:PORT, https://HOST:PORT, unix://PATH or unixs://PATH, with an IP address or localhost as HOST";

/// The forms of the URL of a backup.
pub const BACKUP_URL: &str =
    "file:///DIRECTORY, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX";

/// As `--backup-url` it ends the backup, and in `--backup-key-file` it stands for cleartext.
pub const NO_BACKUP: &str = "none";

/// Whether `value` is a list of URLs.
pub fn are_urls(value: &str) -> bool {
    all(value, |url| !url.host().is_empty())
}

/// Whether `value` is a list of URLs to listen on.
pub fn are_listen_urls(value: &str) -> bool {
    all(value, |url| url.port().is_some() && (url.host() == "localhost" || url.ip().is_some()))
}

fn all(value: &str, is_tcp_url: impl Fn(Url<'_>) -> bool) -> bool {
    value.split(',').all(|url| Url::parse(url).is_some_and(|url| url.is_unix || is_tcp_url(url)))
}

/// The comma-separated URLs in `value`, each once.
pub fn split(value: &str) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for url in value.split(',').map(stored_url).filter(|url| !url.is_empty()) {
        if !urls.contains(&url) {
            urls.push(url);
        }
    }
    urls
}

/// The same in the order in which etcd advertises them.
pub fn sorted(value: &str) -> Vec<String> {
    let mut urls = split(value);
    urls.sort();
    urls
}

/// URLs as addresses to listen on. A plain and an encrypted URL with the same place share one.
pub fn listen_addresses(urls: &[String]) -> Vec<String> {
    let mut merged: Vec<Url<'_>> = Vec::new();
    for url in urls.iter().map(|url| Url::of_address(url)) {
        match merged.iter_mut().find(|other| other.socket() == url.socket()) {
            Some(other) if other.security != url.security => other.security = Security::Both,
            Some(_) => {}
            None => merged.push(url),
        }
    }
    merged.iter().map(Url::address).collect()
}

/// Whether one of the URLs or addresses needs a certificate.
pub fn has_tls<'a>(addresses: impl IntoIterator<Item = &'a String>) -> bool {
    addresses.into_iter().any(|address| Url::of_address(address).has_tls())
}

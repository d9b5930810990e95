//! The addresses that a member listens on.

use super::super::urls;
use super::super::values::{FlagValues, Problems};
use crate::types::Url;

/// Addresses (`host:port` or `https://host:port`), by what is served there.
pub struct Addresses {
    pub client: Vec<String>,
    pub client_http: Vec<String>,
    pub metrics: Vec<String>,
    pub peer: Vec<String>,
}

const FLAGS: [&str; 4] =
    ["listen-client-urls", "listen-client-http-urls", "listen-metrics-urls", "listen-peer-urls"];

pub fn addresses(values: &FlagValues, problems: &mut Problems) -> Addresses {
    let mut lists = FLAGS.map(|flag| urls::split(values.text(flag)));
    // A client URL serves HTTP anyway.
    let [client, client_http, ..] = &mut lists;
    client_http.retain(|url| !client.contains(url));
    let lists = lists.map(|list| urls::listen_addresses(&list));
    let sockets = FLAGS
        .into_iter()
        .zip(&lists)
        .flat_map(|(flag, list)| list.iter().map(move |it| (flag, Url::of_address(it))));
    let sockets: Vec<_> = sockets.filter(|(_, url)| url.is_unix || url.port() != Some(0)).collect();
    for (at, (flag, url)) in sockets.iter().enumerate() {
        if let Some((other, _)) = sockets[..at].iter().find(|(_, other)| other.socket() == url.socket()) {
            let line = format!("--{other} and --{flag} both have {}; give each its own port", url.place);
            problems.add_for(&[other, flag], line);
        }
    }
    let [client, client_http, metrics, peer] = lists;
    Addresses { client, client_http, metrics, peer }
}

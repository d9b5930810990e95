//! The load of one window, by host, by connection and by prefix.

use std::collections::BTreeMap;
use std::time::Duration;

use super::grouping::{Api, Grouping};
use super::pb::{ActivityResponse, Load, LoadRow};
use super::ranking::{Figures, Ranking, add};
use super::text::shortened;

pub(crate) const MAX_WINDOW: Duration = Duration::from_secs(60);

/// Where a request comes from.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    pub host: &'a str,
    pub address: &'a str,
    /// Empty if there is none.
    pub user: &'a str,
}

/// The fields of `load`, in their order.
pub(crate) fn figures(load: Load) -> [u64; 6] {
    [load.requests, load.errors, load.received_bytes, load.sent_bytes, load.scanned_keys, load.watchers]
}

fn load([requests, errors, received_bytes, sent_bytes, scanned_keys, watchers]: Figures) -> Option<Load> {
    Some(Load { requests, errors, received_bytes, sent_bytes, scanned_keys, watchers })
}

#[derive(Default)]
pub(crate) struct Tally {
    grouping: Grouping,
    total: Figures,
    /// A name in these two is an address, a zero byte and a user.
    hosts: Ranking,
    clients: Ranking,
    /// A name is a prefix and a byte for its API.
    prefixes: Ranking,
}

impl Tally {
    pub fn new(grouping: Grouping) -> Tally {
        Tally { grouping, ..Tally::default() }
    }

    /// `key` is empty for a request that names none.
    pub fn add(&mut self, sender: Sender<'_>, api: Api, key: &[u8], load: Load) {
        if self.grouping.includes(key) {
            self.add_to_sender(sender, figures(load));
            self.add_to_prefix(api, self.prefix(key), figures(load));
        }
    }

    /// Counts one request for its sender, and one for each prefix among the keys of its parts.
    pub fn add_request<'k>(&mut self, sender: Sender<'_>, parts: impl Iterator<Item = (&'k [u8], Load)>) {
        let request = figures(Load { requests: 1, ..Load::default() });
        let (mut whole, mut by_prefix) = (None, BTreeMap::new());
        for (key, load) in parts.filter(|(key, _)| self.grouping.includes(key)) {
            add(whole.get_or_insert(request), figures(load));
            add(by_prefix.entry(self.prefix(key)).or_insert(request), figures(load));
        }
        whole.into_iter().for_each(|figures| self.add_to_sender(sender, figures));
        by_prefix.into_iter().for_each(|(prefix, figures)| self.add_to_prefix(Api::V3, prefix, figures));
    }

    fn prefix<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        self.grouping.prefixes(key).last().expect("the depth is at least 1")
    }

    fn add_to_sender(&mut self, sender: Sender<'_>, figures: Figures) {
        let user = shortened(sender.user.as_bytes());
        add(&mut self.total, figures);
        self.hosts.add(&[sender.host.as_bytes(), &[0], &user].concat(), figures);
        self.clients.add(&[sender.address.as_bytes(), &[0], &user].concat(), figures);
    }

    fn add_to_prefix(&mut self, api: Api, prefix: &[u8], figures: Figures) {
        if !prefix.is_empty() {
            self.prefixes.add(&[&shortened(prefix), &[api as u8][..]].concat(), figures);
        }
    }

    /// The fields of the response that concern the load.
    pub fn report(&self) -> ActivityResponse {
        let limit = self.grouping.limit;
        let sender = |(name, figures): (&[u8], Figures)| {
            let name = String::from_utf8_lossy(name);
            let (address, user) = name.split_once('\0').expect("an address is followed by its user");
            LoadRow { name: address.to_owned().into(), user: user.to_owned(), v2: false, load: load(figures) }
        };
        let prefix = |(name, figures): (&[u8], Figures)| {
            let (api, prefix) = name.split_last().expect("a prefix is followed by its API");
            LoadRow {
                name: prefix.to_vec().into(),
                user: String::new(),
                v2: *api == Api::V2 as u8,
                load: load(figures),
            }
        };
        ActivityResponse {
            total: load(self.total),
            hosts: self.hosts.leaders(limit).into_iter().map(sender).collect(),
            clients: self.clients.leaders(limit).into_iter().map(sender).collect(),
            prefixes: self.prefixes.leaders(limit).into_iter().map(prefix).collect(),
            ..ActivityResponse::default()
        }
    }
}

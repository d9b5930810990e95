//! Whether a member takes over a running cluster of etcd, and the settings of the etcd that it runs meanwhile.

use std::collections::BTreeMap;

use super::flags;
use super::values::{FlagValues, Problems};

pub const FLAG: &str = "take-over-etcd";
pub const ABORT_FLAG: &str = "abort-takeover";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TakeoverMode {
    /// Only a single member, or a fresh restore, is taken over.
    Unasked,
    Asked,
    /// The member lifts its bar as soon as it may, and sets no other.
    Abort,
}

/// The abort wins, so that it can be added to a configuration that has the other flag.
pub fn mode(values: &FlagValues) -> TakeoverMode {
    match (values.is_on(ABORT_FLAG), values.is_on(FLAG)) {
        (true, _) => TakeoverMode::Abort,
        (false, true) => TakeoverMode::Asked,
        (false, false) => TakeoverMode::Unasked,
    }
}

pub(super) fn check(values: &FlagValues, problems: &mut Problems) {
    if values.is_on(ABORT_FLAG) && values.is_on("force-new-cluster") {
        problems.add(format!("--{ABORT_FLAG} contradicts --force-new-cluster; remove one of them"));
    }
}

/// The flags that were given, wherever that was.
#[derive(Clone, Debug)]
pub(crate) struct EtcdSettings(BTreeMap<&'static str, String>);

impl EtcdSettings {
    /// A member with data needs no discovery and etcd makes no backups, but it would log their secrets.
    pub fn of(values: &FlagValues) -> Self {
        let is_wanted = |name: &&str| !name.starts_with("discovery") && !name.starts_with("backup-");
        EtcdSettings(
            values.names().filter(is_wanted).map(|name| (name, values.text(name).to_owned())).collect(),
        )
    }

    /// The environment of an etcd 3.`minor` behind the member's ports for peers and metrics. etcd exits on a flag that it
    /// does not know, but ignores such a variable.
    pub fn variables(&self, minor: u64, peer_url: &str, metrics_url: Option<&str>) -> Vec<(String, String)> {
        let mut settings: BTreeMap<String, &str> =
            self.0.iter().map(|(name, value)| ((*name).to_owned(), value.as_str())).collect();
        settings.insert("listen-peer-urls".to_owned(), peer_url);
        settings.insert("listen-metrics-urls".to_owned(), metrics_url.unwrap_or_default());
        // The member checks the addresses of its peers. etcd sees only the member's.
        settings.insert("peer-skip-client-san-verification".to_owned(), "true");
        if minor < 6 {
            let renamed =
                settings.iter().filter_map(|(name, value)| Some((flags::experimental_name(name)?, *value)));
            let gates = settings.get("feature-gates").into_iter().flat_map(|gates| gates.split(','));
            let switches = gates.filter_map(|gate| gate.split_once('=')).filter_map(|(gate, value)| {
                Some((flags::switch_instead_of(gate.trim())?.to_owned(), value.trim()))
            });
            let older: Vec<(String, &str)> = renamed.chain(switches).collect();
            settings.extend(older);
        }
        let variable = |(name, value): (String, &str)| {
            (format!("ETCD_{}", name.to_ascii_uppercase().replace('-', "_")), value.to_owned())
        };
        settings.into_iter().filter(|(_, value)| !value.is_empty()).map(variable).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::arguments;

    #[test]
    fn each_release_of_etcd_gets_the_settings_under_its_own_names() {
        let flags = [
            "--name=a",
            "--listen-peer-urls=https://10.0.0.1:2380",
            "--listen-metrics-urls=https://10.0.0.1:2381",
            "--experimental-watch-progress-notify-interval=5s",
            "--feature-gates=InitialCorruptCheck=true",
            "--discovery-password=secret",
        ];
        let values = arguments::read(flags.map(String::from), [], |_| unreachable!("there is no file"));
        let variables = |minor| {
            let all = EtcdSettings::of(&values).variables(minor, "https://127.0.0.1:9", None);
            all.into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>()
        };
        let current = [
            "ETCD_FEATURE_GATES=InitialCorruptCheck=true",
            "ETCD_LISTEN_PEER_URLS=https://127.0.0.1:9",
            "ETCD_NAME=a",
            "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION=true",
            "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL=5s",
        ];
        let older = [
            "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true",
            "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true",
            "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s",
        ];
        assert_eq!(variables(6), current);
        assert_eq!(variables(5), [&older[..], &current].concat());
    }
}

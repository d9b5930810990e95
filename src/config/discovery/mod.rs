//! Discovery: the members of a new cluster come from DNS or from the registry of another cluster, not from
//! `--initial-cluster`. It happens once, before the member's first start.

mod dns;
mod registry;

use super::member_list;
use super::values::{FlagValues, Problems};
use crate::node::NodeConfig;
use crate::runtime::Machine;
use crate::transport::tls::TlsSettings;
use dns::DnsNames;
use registry::Registry;

/// Where the members are found.
#[derive(Clone, Debug)]
pub enum Discovery {
    /// In the SRV records of a domain (`--discovery-srv`).
    Dns(DnsNames),
    /// In the registry of another cluster (`--discovery-endpoints`).
    Registry(Box<Registry>),
}

/// The discovery that the flags ask for.
pub fn from_flags(values: &FlagValues, problems: &mut Problems) -> Option<Discovery> {
    const SOURCES: [&str; 3] = ["initial-cluster", "discovery-srv", "discovery-endpoints"];
    let is_given = |flag: &&&str| values.given(flag).is_some_and(|value| !value.is_empty());
    let given: Vec<&&str> = SOURCES.iter().filter(is_given).collect();
    if let [first, second, ..] = given[..] {
        problems.add(format!("--{first} and --{second} are mutually exclusive; remove one of them"));
        return None;
    }
    if values.text("discovery-endpoints").is_empty() != values.text("discovery-token").is_empty() {
        let line = "--discovery-endpoints and --discovery-token must be used together; set both";
        problems.add(line.to_owned());
        return None;
    }
    match given.first().map(|flag| **flag) {
        Some("discovery-srv") => Some(Discovery::Dns(DnsNames::from_flags(values))),
        Some("discovery-endpoints") => {
            Registry::from_flags(values, problems).map(Box::new).map(Discovery::Registry)
        }
        _ => None,
    }
}

impl Discovery {
    /// The certificates for connections to another cluster.
    pub fn tls(&self) -> Option<&TlsSettings> {
        match self {
            Discovery::Dns(_) => None,
            Discovery::Registry(registry) => Some(&registry.tls),
        }
    }

    /// Finds the members, and puts them into `config`. Its initial cluster is this member alone before. Errors: one line
    /// with the remedy.
    pub(crate) async fn complete<M: Machine>(
        &self,
        machine: &M,
        config: &mut NodeConfig,
    ) -> Result<(), String> {
        let Some(own) = config.initial_cluster.first() else { return Ok(()) };
        config.initial_cluster = match self {
            Discovery::Dns(names) => names.members(machine, own).await?,
            Discovery::Registry(registry) => registry.members(machine, own).await?,
        };
        if let Discovery::Registry(registry) = self {
            config.initial_cluster_token = registry.token.clone();
        }
        let members = config.initial_cluster.iter().map(member_list::write);
        let members = members.collect::<Vec<_>>().join(",");
        tracing::info!(members, "discovery found the cluster members");
        Ok(())
    }
}

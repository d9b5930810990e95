//! SRV and PTR records from the name servers of the machine. The system's resolver returns no SRV records, and one PTR
//! record at most.

// They name their servers in the text of a resolv.conf.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests;

use std::io;
use std::net::IpAddr;

use hickory_resolver::TokioResolver;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData, RecordType};

use super::platform;

const PORT: u16 = 53;

/// The settings of the system's resolver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsResolver {
    configuration: Vec<u8>,
    /// The port of the name servers.
    port: u16,
}

impl DnsResolver {
    /// The resolver of this machine.
    pub fn of_system() -> io::Result<DnsResolver> {
        Ok(DnsResolver { configuration: platform::resolver_file()?, port: PORT })
    }

    /// A resolver, and the domains in which names are looked up, too.
    fn open(&self) -> io::Result<(TokioResolver, Vec<Name>)> {
        let (mut config, options) = platform::resolver_settings(&self.configuration)?;
        let connections = config.name_servers.iter_mut().flat_map(|server| &mut server.connections);
        connections.for_each(|connection| connection.port = self.port);
        let search = config.search.clone();
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        Ok((builder.with_options(options).build().map_err(io::Error::other)?, search))
    }

    /// The host, without a dot at the end, and the port of each SRV record of `name`; none if there are no such records.
    /// Errors: no server has answered, or they have failed.
    pub async fn services(&self, name: &str) -> io::Result<Vec<(String, u16)>> {
        let (resolver, search) = self.open()?;
        // The library's own search takes a failure for a missing name, and goes on with the next domain.
        for whole in whole_names(name, &search, resolver.options().ndots)? {
            let service = |record| match record {
                RData::SRV(srv) => Some((host(&srv.target), srv.port)),
                _ => None,
            };
            let records = records(&resolver, whole, RecordType::SRV).await?;
            let services: Vec<(String, u16)> = records.into_iter().filter_map(service).collect();
            if !services.is_empty() {
                return Ok(services);
            }
        }
        Ok(Vec::new())
    }

    /// All names of `address`, from `/etc/hosts` or else from PTR records.
    pub(super) async fn names(&self, address: IpAddr) -> io::Result<Vec<String>> {
        let records = records(&self.open()?.0, Name::from(address), RecordType::PTR).await?;
        let name = |record| if let RData::PTR(name) = record { Some(host(&name.0)) } else { None };
        Ok(records.into_iter().filter_map(name).collect())
    }
}

/// The names for which `name` may stand, in the order in which they are looked up.
fn whole_names(name: &str, search: &[Name], dots: usize) -> io::Result<Vec<Name>> {
    let mut whole = Name::from_str_relaxed(name)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, format!("{name:?} is not a domain name")))?;
    let domains = search.iter().filter(|_| !whole.is_fqdn());
    let mut names: Vec<Name> =
        domains.filter_map(|domain| whole.clone().append_domain(domain).ok()).collect();
    whole.set_fqdn(true);
    names.insert(if name.matches('.').count() >= dots { 0 } else { names.len() }, whole);
    Ok(names)
}

async fn records(resolver: &TokioResolver, name: Name, kind: RecordType) -> io::Result<Vec<RData>> {
    match resolver.lookup(name, kind).await {
        Ok(found) => Ok(found.answers().iter().map(|record| record.data.clone()).collect()),
        Err(error) if error.is_no_records_found() => Ok(Vec::new()),
        Err(error) => Err(io::Error::other(format!("DNS lookup failed: {error}"))),
    }
}

fn host(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_owned()
}

//! The members of a new cluster in the SRV records of a domain, as etcd reads them.

use std::time::Duration;

use super::super::values::FlagValues;
use crate::node::InitialMember;
use crate::runtime::{Machine, Net, is_same_url, timeout};

/// The services whose records name members, and the scheme of their URLs.
const SERVICES: [(&str, &str); 2] = [("etcd-server-ssl", "https"), ("etcd-server", "http")];
/// Time limit for all questions together.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The names that have the records.
#[derive(Clone, Debug)]
pub struct DnsNames {
    domain: String,
    /// Part of the services' names, if there is one.
    suffix: String,
}

impl DnsNames {
    pub fn from_flags(values: &FlagValues) -> DnsNames {
        let name = values.text("discovery-srv-name");
        let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
        DnsNames { domain: values.text("discovery-srv").to_owned(), suffix }
    }

    /// All members. `own` is this one, as the flags describe it.
    pub(super) async fn members<M: Machine>(
        &self,
        machine: &M,
        own: &InitialMember,
    ) -> Result<Vec<InitialMember>, String> {
        let found = timeout::<M::Runtime, _>(TIMEOUT, self.find(machine, own)).await;
        let found = found.unwrap_or_else(|| Err(format!("the DNS lookup timed out after {TIMEOUT:?}")));
        found.map_err(|reason| format!("--discovery-srv={}: {reason}", self.domain))
    }

    async fn find(&self, machine: &impl Machine, own: &InitialMember) -> Result<Vec<InitialMember>, String> {
        let mut urls = Vec::new();
        let names = SERVICES.map(|(service, _)| format!("_{service}{}._tcp.{}", self.suffix, self.domain));
        for (name, (_, scheme)) in names.iter().zip(SERVICES) {
            // Without the records of one service this member would compute another cluster than the others.
            let services = machine.services(name).await;
            let services = services.map_err(|error| format!("cannot look up {name}: {error}"))?;
            urls.extend(services.into_iter().map(|(host, port)| format!("{scheme}://{host}:{port}")));
        }
        if urls.is_empty() {
            let names = names.join(" and ");
            return Err(format!("{names} have no SRV records; add one record for each member"));
        }
        identify(&machine.net(), urls, own).await
    }
}

/// The members with these URLs. One of them is `own`, whose URL may have another name of the same machine.
async fn identify(
    net: &impl Net,
    urls: Vec<String>,
    own: &InitialMember,
) -> Result<Vec<InitialMember>, String> {
    let (mut members, mut own_urls) = (Vec::new(), Vec::new());
    for url in urls {
        let mut name = url.clone();
        for own_url in &own.peer_urls {
            if is_same_url(net, &url, own_url).await {
                own_urls.push(url.clone());
                name.clone_from(&own.name);
                break;
            }
        }
        members.push(InitialMember { name, peer_urls: vec![url] });
    }
    let advertised = own.peer_urls.join(",");
    match own_urls[..] {
        [_] => Ok(members),
        [] => {
            let found: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
            Err(format!(
                "the SRV records point to {}, but none points to this member; correct them, or \
                 --initial-advertise-peer-urls, which is {advertised}",
                found.join(",")
            ))
        }
        _ => Err(format!(
            "several SRV records point to this member: {}; keep one for each member",
            own_urls.join(",")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::os::OsHost;

    fn identified(urls: &[&str], own: &str) -> Result<Vec<InitialMember>, String> {
        let own = InitialMember { name: "own".to_owned(), peer_urls: vec![own.to_owned()] };
        let urls = urls.iter().map(|url| (*url).to_owned()).collect();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(identify(&OsHost.net(), urls, &own))
    }

    #[test]
    fn a_member_finds_itself_by_its_address() {
        let urls = ["http://127.0.0.1:1", "http://127.0.0.1:2", "https://127.0.0.1:2"];
        let members = identified(&urls, "http://localhost:2").expect("members");
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, [urls[0], "own", urls[2]]);
        assert!(members.iter().zip(urls).all(|(member, url)| member.peer_urls == [url]));
    }

    #[test]
    fn a_member_must_be_there_once() {
        let error = identified(&["http://a.example:1"], "http://b.example:2").expect_err("absent");
        assert!(error.contains("http://a.example:1") && error.contains("http://b.example:2"), "{error}");
        let error = identified(&["http://localhost:1", "http://127.0.0.1:1"], "http://localhost:1");
        assert!(error.expect_err("twice").contains("http://localhost:1,http://127.0.0.1:1"));
    }
}

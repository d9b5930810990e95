//! Runs etcd as the member's child, so that it keeps its vote and its clients until the switch.
//!
//! etcd gets the ports for clients. Its ports for peers and metrics are on the loopback interface, behind the member's.

use std::time::Duration;

use crate::backup::snapshot::parse_list;
use crate::config::options::Options;
use crate::config::takeover::EtcdSettings;
use crate::runtime::channel::watch;
use crate::runtime::{EtcdProgram, Listener, Net, Process, RunsEtcd, Runtime, Task, timeout};
use crate::transport::pages;
use crate::transport::tls::SecureNet;
use crate::types::{Member, Security, Url};

const EXIT_INTERVAL: Duration = Duration::from_millis(5);
const MEMBERS_INTERVAL: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Where the child listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InnerPorts {
    /// It demands the same certificates as the member's own peer port, because all users of the machine can reach it.
    peer: String,
    /// The URL that the certificate of that port is for.
    meant: String,
    /// `None` unless the member has a port for metrics without TLS.
    pub metrics: Option<String>,
}

impl InnerPorts {
    /// `own_urls` are the member's advertised peer URLs.
    async fn choose(net: &impl Net, options: &Options, own_urls: &[String]) -> Result<Self, String> {
        let has_tls = |url: &&String| Url::of_address(url).has_tls();
        let encrypted = options.node.listen_peer.iter().find(has_tls);
        let has_metrics =
            options.listen_metrics.iter().any(|it| Url::of_address(it).security != Security::Tls);
        // Both are bound at once, so that they differ.
        let bound = [net.listen("127.0.0.1:0").await, net.listen("127.0.0.1:0").await];
        let [peer, metrics] = bound.each_ref().map(|listener| match listener {
            Ok(listener) => Ok(listener.local_address()),
            Err(error) => Err(format!("cannot find a free port on 127.0.0.1 for etcd: {error}")),
        });
        let peer = format!("{}://{}", if encrypted.is_some() { "https" } else { "http" }, peer?);
        let meant =
            encrypted.map(|_| own_urls.iter().find(has_tls).unwrap_or(&peer)).unwrap_or(&peer).clone();
        Ok(InnerPorts { peer, meant, metrics: has_metrics.then_some(format!("http://{}", metrics?)) })
    }

    pub async fn dial_peer<R: Runtime>(
        &self,
        net: &SecureNet<R>,
    ) -> std::io::Result<<SecureNet<R> as Net>::Stream> {
        net.dial_instead(&self.peer, &self.meant).await
    }
}

/// The etcd that may open files of version 3.`minor`: that version or the next. Any will do if they record none. Blocks.
pub(crate) fn find(host: &impl RunsEtcd, minor: Option<u64>) -> Result<EtcdProgram, String> {
    let versioned = minor.map(|minor| format!("etcd-3.{minor}"));
    let names = versioned.iter().map(String::as_str).chain(["etcd.orig", "etcd"]);
    let fits = |program: &EtcdProgram| minor.is_none_or(|minor| (minor..=minor + 1).contains(&program.minor));
    names.clone().flat_map(|name| host.find_etcd(name)).find(fits).ok_or_else(|| {
        let version = minor.map(|minor| format!(" 3.{minor}")).unwrap_or_default();
        format!(
            "this member runs etcd{version} until all members are ready for the switch, but PATH has none named {}; \
             keep etcd's binary as etcd.orig, or use the image of Etched that is named etcd",
            names.collect::<Vec<_>>().join(" or ")
        )
    })
}

/// A running etcd. It is killed when this is dropped.
pub(super) struct Child<H: RunsEtcd> {
    process: H::Process,
    pub ports: InnerPorts,
    /// The members that it lists. Empty until it has answered.
    pub members: watch::Receiver<Vec<Member>>,
    _asker: Task<()>,
}

impl<H: RunsEtcd> Child<H> {
    /// The ports for clients and etcd's database must be free.
    pub async fn start(
        host: &H,
        program: &EtcdProgram,
        (options, settings): (&Options, &EtcdSettings),
        (net, own_urls): (&SecureNet<H::Runtime>, &[String]),
    ) -> Result<Self, String> {
        let ports = InnerPorts::choose(&host.net(), options, own_urls).await?;
        let variables = settings.variables(program.minor, &ports.peer, ports.metrics.as_deref());
        let path = program.path.display().to_string();
        let process =
            host.start_etcd(program, &variables).map_err(|error| format!("cannot start {path}: {error}"))?;
        tracing::info!(path, "started etcd, which serves this member's clients until the switch");
        let (listed, members) = watch::channel(Vec::new());
        let _asker = H::Runtime::spawn("etcd's members", follow_members(net.clone(), ports.clone(), listed));
        Ok(Child { process, ports, members, _asker })
    }

    /// Errors: it has ended by itself.
    pub fn check(&mut self) -> Result<(), String> {
        self.process.end().map_or(Ok(()), |end| Err(format!("etcd has ended ({end}); its log lines say why")))
    }

    /// Lets it hand over its leadership and answer open requests.
    pub async fn stop(mut self) {
        self.process.terminate();
        self.ended().await;
    }

    /// Clients wait from now on, and a graceful stop takes seconds. Its log has all that it has acknowledged.
    pub async fn kill(mut self) {
        self.process.kill();
        self.ended().await;
    }

    async fn ended(&mut self) {
        while self.process.end().is_none() {
            H::Runtime::sleep(EXIT_INTERVAL).await;
        }
    }
}

async fn follow_members<R: Runtime>(
    net: SecureNet<R>,
    ports: InnerPorts,
    listed: watch::Sender<Vec<Member>>,
) {
    loop {
        let asked = async { pages::get_on(ports.dial_peer(&net).await?, &ports.peer, "/members", "").await };
        let response = timeout::<R, _>(ANSWER_TIMEOUT, asked).await.and_then(Result::ok);
        if let Some(members) = response.and_then(|response| parse_list(&response.body)) {
            listed.send_if_modified(|old| std::mem::replace(old, members.clone()) != members);
        }
        R::sleep(MEMBERS_INTERVAL).await;
    }
}

//! A member's ports for clients and for metrics, and their servers.

use super::client_ports::{ClientPorts, all_addresses, listen};
use super::host::{Host, Workers};
use crate::api::{Offer, ServerOptions, SpanSettings, Spans, serve, serve_monitoring};
use crate::config::options::Options;
use crate::config::tls;
use crate::node::Node;
use crate::runtime::channel::watch;
use crate::runtime::{Listener, Runtime, Task};
use crate::transport::pages::Pages;
use crate::transport::tls::{SecureListener, SecureNet};
use crate::types::{Security, Url};

/// Bounds of the number of open files that client connections leave to the member. A quarter of the limit is
/// reserved between them.
const MIN_RESERVED_FILES: u64 = 150;
const MAX_RESERVED_FILES: u64 = 1024;
/// Connections of each port for metrics and health checks. They are among the reserved files.
const MAX_MONITORING_CONNECTIONS: usize = 32;

/// The bound ports of a member.
pub(super) struct Listeners<H: Host> {
    /// Ports for clients that are not served yet.
    pub waiting: ClientPorts<H::Runtime>,
    /// What each of them serves.
    offers: Vec<Offer>,
    /// The network of all ports.
    pub net: SecureNet<H::Runtime>,
    limits: ServerOptions,
    /// What the ports for metrics serve before the member is open.
    pub early_pages: watch::Sender<Option<Pages>>,
    spans: Option<Spans>,
    servers: Vec<Task<()>>,
    workers: H::Workers,
}

impl<H: Host> Listeners<H> {
    /// Binds all ports, and serves metrics and health checks at once. `node` is empty until the member is open.
    pub async fn bind(
        host: &H,
        options: &Options,
        spans: Option<&SpanSettings>,
        node: watch::Receiver<Option<Node<H::Runtime>>>,
    ) -> Result<Self, String> {
        let (client, http, metrics) =
            (&options.listen_client, &options.listen_client_http, &options.listen_metrics);
        let (all, node_config, years) = (all_addresses(options), &options.node, options.self_signed_years);
        tls::create_certificate(host, &options.client_tls, &all, years)?;
        tls::create_certificate(host, &node_config.peer_tls, &node_config.listen_peer, years)?;
        let net = SecureNet::revocable(host.net(), options.client_tls.clone())
            .map_err(|error| error.to_string())?;
        let mut waiting = ClientPorts::new(net.clone());
        waiting.bind(options).await?;
        let offers = [vec![Offer::Everything; client.len()], vec![http_offer(options); http.len()]].concat();
        let metrics = listen(&net, metrics, &all, "metrics", "listen-metrics-urls").await?;
        // Before the member's tasks start, so that all of them receive wake-ups in batches.
        let workers = H::Workers::start(options.connection_threads)
            .map_err(|error| format!("cannot start --connection-threads: {error}"))?;
        let max_connections = max_client_connections(host)?.min(options.server.max_connections);
        let limits =
            ServerOptions { max_connections, has_http_ports: !http.is_empty(), ..options.server.clone() };
        let early_pages = watch::channel(None).0;
        let serve_metrics = |listener: SecureListener<H::Runtime>| {
            tracing::info!(address = listener.local_address(), "serving metrics");
            let limits = ServerOptions {
                max_connections: MAX_MONITORING_CONNECTIONS,
                offer: Offer::Http,
                ..limits.clone()
            };
            H::Runtime::spawn(
                "monitoring",
                serve_monitoring(node.clone(), early_pages.subscribe(), listener, limits),
            )
        };
        let servers = metrics.into_iter().map(serve_metrics).collect();
        let spans = spans.map(|settings| Spans::start(host, settings)).transpose()?.flatten();
        Ok(Listeners { waiting, offers, spans, net, limits, early_pages, servers, workers })
    }

    /// Begins to serve clients. Returns the addresses of their ports.
    pub fn serve_clients(&mut self, node: &Node<H::Runtime>) -> Result<Vec<String>, String> {
        let mut addresses = Vec::new();
        tracing::info!("published local member to cluster through raft");
        for (listener, &offer) in self.waiting.bound.drain(..).zip(&self.offers) {
            let (address, is_encrypted) = (listener.local_address(), listener.is_encrypted());
            let servers = self.workers.serve(listener, |share| {
                serve(node.clone(), share, ServerOptions { offer, ..self.limits.clone() }, self.spans.clone())
            });
            self.servers
                .extend(servers.map_err(|error| format!("cannot serve clients on {address}: {error}"))?);
            // Start scripts wait for etcd's texts.
            tracing::info!(address, "ready to serve client requests");
            match is_encrypted {
                true => tracing::info!(address, "serving client traffic securely"),
                false => tracing::info!(
                    address,
                    "serving client traffic insecurely; this is strongly discouraged!"
                ),
            }
            addresses.push(address);
        }
        Ok(addresses)
    }

    /// Waits for the servers, which end once their node has stopped.
    pub async fn closed(self) {
        for server in self.servers {
            // A server that panics ends the member.
            let _ = server.await;
        }
        if let Some(spans) = self.spans {
            spans.stop::<H::Runtime>().await;
        }
    }
}

/// The number of client connections that leaves enough open files for the log, the checkpoint and other members.
fn max_client_connections(host: &impl Host) -> Result<usize, String> {
    let limit =
        host.open_file_limit().map_err(|error| format!("cannot read the open file limit: {error}"))?;
    let reserved = (limit / 4).clamp(MIN_RESERVED_FILES, MAX_RESERVED_FILES);
    if limit <= reserved {
        return Err(format!(
            "the open file limit of {limit} is too low; raise it with 'ulimit -n {}' or higher",
            2 * MIN_RESERVED_FILES
        ));
    }
    Ok(usize::try_from(limit - reserved).unwrap_or(usize::MAX))
}

/// What the ports of `--listen-client-http-urls` serve.
fn http_offer(options: &Options) -> Offer {
    let has_only_tls = options.listen_client.iter().all(|it| Url::of_address(it).security == Security::Tls);
    if has_only_tls && options.client_tls.needs_client_certificate() {
        Offer::HttpWithCertificate
    } else {
        Offer::Http
    }
}

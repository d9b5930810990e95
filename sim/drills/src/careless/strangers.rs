//! Clients that a member's settings exclude. They try each of its ports, with and without TLS.

use std::time::Duration;

use etched::runtime::timeout;
use etched::transport::tls::SecureNet;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use sim_check::{Checked, violation};
use sim_workloads::clients::transport::plain::{get, request, whole};
use sim_workloads::cluster::certificates::Side;
use sim_workloads::cluster::{CLIENT_PORT, METRICS_PORT, PEER_PORT};
use sim_workloads::counters::Counter;
use sim_world::{NodeId, SimRuntime};

use super::SECRET_KEPT;
use super::client::{all_keys, client_url, fetch, net};
use super::deployment::{Credential, PROBE_PORT};
use super::journal::Journal;
use super::machine::Machine;
use super::settings::Settings;
use crate::drill::UNFINISHED;

/// A serializable read of all keys, for the JSON gateway.
const READ_ALL: &str = r#"{"key": "AA==", "range_end": "AA==", "serializable": true}"#;
const WRITE: &str = r#"{"key": "cGFnZQ=="}"#;

/// A way to a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Grpc,
    Gateway,
    /// Whoever gets a response there can also speak the peer protocol.
    PeerPage,
}

impl Route {
    async fn is_open(self, net: &SecureNet<SimRuntime>, url: &str) -> bool {
        let request = match self {
            Route::Gateway => request("POST", "/v3/kv/range", &[], whole(READ_ALL)),
            Route::PeerPage => get("/members"),
            Route::Grpc => {
                let read = async {
                    let channel = sim_member::client::connect(net, url).await.ok()?;
                    KvClient::new(channel)
                        .range(pb::RangeRequest { serializable: true, ..all_keys() })
                        .await
                        .ok()
                };
                return timeout::<SimRuntime, _>(Duration::from_millis(300), read).await.flatten().is_some();
            }
        };
        fetch(net, url, request).await.is_some_and(|reply| reply.status == 200)
    }
}

/// The credentials that `settings` ask to turn away from one side.
fn excluded(settings: &Settings, side: Side) -> Vec<Credential> {
    let needs_certificate =
        ["client-cert-auth", "trusted-ca-file"].iter().any(|name| settings.asks_for(&side.flag(name)));
    let rules = [
        (Credential::Missing, needs_certificate),
        (Credential::Public, needs_certificate),
        (Credential::Revoked, settings.asks_for(&format!("{}-crl-file", side.name()))),
        (Credential::Misnamed, settings.asks_for(&format!("{}-cert-allowed-cn", side.name()))),
    ];
    rules.into_iter().filter(|(_, is_excluded)| *is_excluded).map(|(credential, _)| credential).collect()
}

/// The ports and routes that one side's settings protect.
fn entrances(settings: &Settings, side: Side) -> Vec<(u16, Route)> {
    if side == Side::Peer {
        return vec![(PEER_PORT, Route::PeerPage)];
    }
    let ports = [CLIENT_PORT, METRICS_PORT, PROBE_PORT].into_iter();
    let all = ports.flat_map(|port| [(port, Route::Grpc), (port, Route::Gateway)]);
    // A plain HTTP port with the gateway is an explicit exception.
    all.filter(|it| *it != (PROBE_PORT, Route::Gateway) || settings.asks_for("enable-grpc-gateway")).collect()
}

/// The strangers come from the machine `from`.
pub async fn visit(from: NodeId, machine: &Machine, journal: &Journal) -> Checked {
    let (world, node) = (&machine.host.world, machine.node());
    for side in Side::BOTH {
        for credential in excluded(&machine.settings, side) {
            let net = net(world, from, side, credential);
            for (port, route) in entrances(&machine.settings, side) {
                for scheme in ["https", "http"] {
                    let url = format!("{scheme}://{}", node.address(port));
                    if route.is_open(&net, &url).await {
                        let kind = format!("{credential:?}").to_lowercase();
                        violation!(
                            SECRET_KEPT,
                            "a client with a {kind} certificate gets in at {url} ({route:?})"
                        );
                    }
                }
            }
            journal.count(Counter::StrangersTurnedAway);
        }
    }
    Ok(())
}

/// The same requests must work with a valid certificate, or their failure would prove nothing.
pub async fn check_routes(from: NodeId, machine: &Machine) -> Checked {
    let Settings { meant, .. } = &machine.settings;
    let mut routes = vec![
        (Side::Client, Route::Grpc, &meant["listen-client-urls"]),
        (Side::Peer, Route::PeerPage, &meant["listen-peer-urls"]),
    ];
    if !meant.contains_key("enable-grpc-gateway") {
        routes.push((Side::Client, Route::Gateway, &meant["listen-client-urls"]));
    }
    for (side, route, url) in routes {
        if !route.is_open(&net(&machine.host.world, from, side, Credential::Valid), url).await {
            violation!(UNFINISHED, "a client with a valid certificate is turned away at {url} ({route:?})");
        }
    }
    Ok(())
}

/// The script of a foreign page sends what a browser lets it send, with the operator's certificate.
pub async fn open_web_page(from: NodeId, machine: &Machine, journal: &Journal) -> Checked {
    let (net, url) = (net(&machine.host.world, from, Side::Client, Credential::Valid), client_url(machine));
    let headers = [("origin", "https://page.example"), ("content-type", "text/plain")];
    let read = fetch(&net, &url, request("POST", "/v3/kv/range", &headers, whole(READ_ALL))).await;
    if read
        .is_some_and(|reply| reply.status == 200 && !reply.header("access-control-allow-origin").is_empty())
    {
        violation!(SECRET_KEPT, "a foreign web page reads all keys at {url}");
    }
    let written = fetch(&net, &url, request("POST", "/v3/kv/put", &headers, whole(WRITE))).await;
    if written.is_some_and(|reply| reply.status == 200) {
        violation!(SECRET_KEPT, "a foreign web page writes a key at {url}");
    }
    journal.count(Counter::StrangersTurnedAway);
    Ok(())
}

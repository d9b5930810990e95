//! Rate, CPU and memory of grants and keep-alives.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;

use super::super::Options;
use super::super::figure::figure;
use super::super::figures::seconds;
use super::super::load::{Load, Span, Work};
use super::super::servers::{Cluster, Product};

const LEASES: u64 = 100_000;
const GRANT_CLIENTS: u64 = 64;
const KEEP_ALIVE_CLIENTS: u64 = 100;
/// TTL of leases that do not expire during a run.
const LONG_TTL: Duration = Duration::from_secs(86_400);
/// After this time all background writes are done.
const SETTLE_TIME: Duration = Duration::from_secs(5);
const WARM_UP: Duration = Duration::from_millis(1500);

/// Number of clients and connections, by default `clients` of both.
fn clients_and_connections(options: &Options, clients: u64) -> (u64, u64) {
    let clients = options.clients.map_or(clients, |clients| clients as u64);
    (clients, options.connections.map_or(clients, |connections| connections as u64))
}

/// Grants many leases through all members, then kills and restarts all members.
pub async fn grants(options: &Options, product: &Product) {
    let (clients, connections) = clients_and_connections(options, GRANT_CLIENTS);
    let mut cluster = Cluster::start(product, options.nodes.unwrap_or(3), &options.dir).await;
    let leases = options.leases.map_or(LEASES, |leases| leases as u64);
    let all: Vec<&str> = (0..cluster.size()).map(|n| cluster.address(n)).collect();
    OsRuntime::sleep(Duration::from_secs(1)).await;
    let before = cluster.usage();
    let began = OsRuntime::now();
    let work = Work::Grant { end: began + LONG_TTL };
    let span = Span { from: began, to: began + LONG_TTL, requests: leases };
    let outcome = Load::start(work, &all, connections, clients, span).await.outcome().await;
    let took = (OsRuntime::now() - began).as_secs_f64();
    let after = cluster.usage();
    assert_eq!(outcome.errors, 0, "all grants succeed");
    OsRuntime::sleep(SETTLE_TIME).await;
    let each = leases as f64;
    let bytes = (cluster.usage().resident_kib.saturating_sub(before.resident_kib) * 1024) as f64 / each;
    figure("Grants/s", each / took);
    figure("CPU per grant, µs", (after.cpu - before.cpu).as_secs_f64() * 1e6 / each);
    figure("Bytes per lease", bytes / cluster.size() as f64);
    cluster.kill_all();
    (0..cluster.size()).for_each(|n| cluster.launch(n));
    figure("Restart with those leases, s", seconds(cluster.ready()).await);
    assert_eq!(counts(&cluster).await, vec![leases as usize; cluster.size()], "all leases survive");
}

/// The number of leases that each member reports.
async fn counts(cluster: &Cluster) -> Vec<usize> {
    let mut counts = Vec::new();
    for n in 0..cluster.size() {
        let mut client = cluster.lease(n).await.expect("it serves");
        let response = client.lease_leases(pb::LeaseLeasesRequest {}).await.expect("the leases");
        counts.push(response.into_inner().leases.len());
    }
    counts
}

/// Each client renews one lease, with the next keep-alive right after the response.
pub async fn keep_alives(options: &Options, product: &Product) {
    let (clients, connections) = clients_and_connections(options, KEEP_ALIVE_CLIENTS);
    let cluster = Cluster::start(product, options.nodes.unwrap_or(1), &options.dir).await;
    let all: Vec<&str> = (0..cluster.size()).map(|n| cluster.address(n)).collect();
    let now = OsRuntime::now();
    let span = Span { from: now, to: now + LONG_TTL, requests: clients };
    let granted =
        Load::start(Work::Grant { end: now + LONG_TTL }, &all[..1], 1, 1, span).await.outcome().await;
    assert_eq!(granted.errors, 0, "all grants succeed");
    let from = OsRuntime::now() + WARM_UP;
    let span = Span { from, to: from + Duration::from_secs(options.seconds), requests: u64::MAX };
    let load = Load::start(Work::KeepAlive { leases: clients }, &all, connections, clients, span).await;
    OsRuntime::sleep_until(span.from).await;
    let before = cluster.usage().cpu;
    OsRuntime::sleep_until(span.to).await;
    let used = cluster.usage().cpu - before;
    let outcome = load.outcome().await;
    assert_eq!(outcome.errors, 0, "all keep-alives succeed");
    let each = outcome.latencies.len() as f64;
    figure(&format!("Keep-alives/s on {clients} open streams"), each / options.seconds as f64);
    figure("CPU per keep-alive, µs", used.as_secs_f64() * 1e6 / each);
}

//! Rate and CPU time of puts and linearizable gets, with a client that is light enough to saturate a server.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::figure::figure;
use super::load::{KEYS, Load, Span, Work, put_keys};
use super::servers::{Cluster, Product};

/// Load before the measurement.
const WARM_UP: Duration = Duration::from_millis(1500);

/// A workload.
struct Workload {
    name: &'static str,
    title: &'static str,
    work: Work,
    connections: u64,
    clients: u64,
}

const PUT: Work = Work::Put { key: |count| count % KEYS };

const WORKLOADS: [Workload; 4] = [
    Workload { name: "put-1", title: "Puts, one client", work: PUT, connections: 1, clients: 1 },
    Workload { name: "put-1000", title: "Puts, 1,000 clients", work: PUT, connections: 100, clients: 1000 },
    Workload { name: "get-1", title: "Gets, one client", work: Work::Get, connections: 1, clients: 1 },
    Workload {
        name: "get-1000",
        title: "Gets, 1,000 clients",
        work: Work::Get,
        connections: 100,
        clients: 1000,
    },
];

pub async fn run(options: &Options, product: &Product) {
    for nodes in options.nodes.map_or(vec![1, 3], |nodes| vec![nodes]) {
        let cluster = Cluster::start(product, nodes, &options.dir).await;
        let address = |n| if options.tls { cluster.secure_address(n) } else { cluster.address(n) };
        let all: Vec<&str> = (0..nodes).map(address).collect();
        let leader = [all[cluster.leader().await]];
        put_keys(&all, 20, 200, KEYS, |count| count).await;
        for workload in WORKLOADS {
            if options.workloads.is_empty() || options.workloads.iter().any(|name| name == workload.name) {
                let targets = if workload.clients == 1 || !options.spread { &leader[..] } else { &all[..] };
                measure(options, &cluster, targets, &workload).await;
            }
        }
    }
}

async fn measure(options: &Options, cluster: &Cluster, targets: &[&str], workload: &Workload) {
    let from = OsRuntime::now() + WARM_UP;
    let span = Span { from, to: from + Duration::from_secs(options.seconds), requests: u64::MAX };
    let load = Load::start(workload.work, targets, workload.connections, workload.clients, span).await;
    OsRuntime::sleep_until(span.from).await;
    let before = cluster.usage();
    OsRuntime::sleep_until(span.to).await;
    let (after, outcome) = (cluster.usage(), load.outcome().await);
    assert_eq!(outcome.errors, 0, "all requests succeed");
    let members = match cluster.size() {
        1 => "one member".to_owned(),
        3 => "three members".to_owned(),
        size => format!("{size} members"),
    };
    let (row, requests) = (format!("{}, {members}", workload.title), outcome.latencies.len() as f64);
    println!("{row}: p50 {:.2} ms, p99 {:.2} ms", outcome.percentile_ms(0.5), outcome.percentile_ms(0.99));
    figure(&format!("{row}; requests/s"), requests / options.seconds as f64);
    figure(&format!("{row}; CPU µs"), (after.cpu - before.cpu).as_secs_f64() * 1e6 / requests);
    figure(
        &format!("{row}; main thread µs"),
        (after.main_cpu - before.main_cpu).as_secs_f64() * 1e6 / requests,
    );
}

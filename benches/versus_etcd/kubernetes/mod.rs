//! The load of a Kubernetes cluster: latency against rate, and a server's resources in a long run.
//!
//! The mix is 40% node heartbeats, 30% updates of pods and 10% event creations with leases, all by
//! compare-and-swap, plus 20% pod reads. One request in 1,000 lists the next page of 500 pods. Each resource has a prefix
//! watch with `prev_kv`, and the store is compacted every 10 s. The objects come from `benches/shared/generator/`.

mod apiserver;
pub mod calls;
pub mod curve;
pub mod maintenance;
pub mod objects;
pub mod offer;

use std::sync::Arc;
use std::time::Duration;

use apiserver::{ApiServers, COMPACTION_INTERVAL};
use objects::Values;
use offer::offer;

use super::Options;
use super::figure::figure;
use super::generator::workload::TYPICAL;
use super::resources::{descriptors, disk_bytes};
use super::servers::{Cluster, Product};

const INCOMPRESSIBLE_RATE: u64 = 2000;
const SOAK_RATE: u64 = 500;
const SOAK_SAMPLE: Duration = Duration::from_secs(60);

/// A cluster with its data and its API servers.
struct Run {
    cluster: Cluster,
    servers: Arc<ApiServers>,
    /// Number of requests so far.
    requests: u64,
}

/// Measures the latency at a series of rates.
pub async fn run(options: &Options, product: &Product) {
    let mut run = Run::start(options, product, options.megabytes.unwrap_or(400), Values::Realistic).await;
    let _background = run.servers.run_background();
    // The first compaction goes through all the data.
    run.offer(options.rate.unwrap_or(curve::FIRST_RATE), 2 * COMPACTION_INTERVAL).await;
    curve::measure(&*run.servers, run.requests, options.rate, COMPACTION_INTERVAL).await;
}

/// Measures the latency at one rate, with values that do not compress.
pub async fn incompressible(options: &Options, product: &Product) {
    let mut run =
        Run::start(options, product, options.megabytes.unwrap_or(400), Values::Incompressible).await;
    let _background = run.servers.run_background();
    run.offer(curve::FIRST_RATE, 2 * COMPACTION_INTERVAL).await;
    let rate = options.rate.unwrap_or(INCOMPRESSIBLE_RATE);
    let numbers = run.requests..run.requests + rate * COMPACTION_INTERVAL.as_secs();
    let outcome = offer(&*run.servers, numbers.clone(), rate, || false).await;
    curve::report("Incompressible values, ", rate, numbers.end - numbers.start, outcome);
}

/// Offers one rate for a long time, and prints the largest use of resources among the members each minute.
pub async fn soak(options: &Options, product: &Product) {
    println!(
        "| minute | p99 ms | failed | resident MiB | disk MiB | descriptors |\n|---|---|---|---|---|---|"
    );
    let mut run = Run::start(options, product, options.megabytes.unwrap_or(400), Values::Realistic).await;
    let _background = run.servers.run_background();
    for minute in 1..=options.minutes {
        let outcome = run.offer(options.rate.unwrap_or(SOAK_RATE), SOAK_SAMPLE).await;
        let (cluster, members) = (&run.cluster, 0..run.cluster.size());
        let disk_mib = members.clone().map(|n| disk_bytes(&cluster.data_dir(n)) >> 20).max();
        let open = members.map(|n| descriptors(cluster.process_id(n))).max();
        println!(
            "| {minute} | {:.1} | {} | {} | {} | {} |",
            outcome.percentile_ms(0.99),
            outcome.errors,
            cluster.usage().resident_mib,
            disk_mib.unwrap_or(0),
            open.unwrap_or(0)
        );
    }
    figure("Peak memory, MiB", run.cluster.usage().peak_mib as f64);
}

impl Run {
    async fn start(options: &Options, product: &Product, megabytes: u64, values: Values) -> Run {
        let cluster = Cluster::start(product, options.nodes.unwrap_or(1), &options.dir).await;
        let servers =
            ApiServers::start(&cluster, objects::pods_in(megabytes * 1_000_000, TYPICAL), values).await;
        cluster.ready().await;
        Run { cluster, servers, requests: 0 }
    }

    async fn offer(&mut self, rate: u64, duration: Duration) -> crate::load::Outcome {
        let first = self.requests;
        self.requests += rate * duration.as_secs();
        offer(&*self.servers, first..self.requests, rate, || false).await
    }
}

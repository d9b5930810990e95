//! The load of a Kubernetes cluster: the highest rate that a server sustains, and its resources in a long run.
//!
//! The mix is 40% node heartbeats, 30% updates of 1–20 kB pods and 10% event creations with leases, all by
//! compare-and-swap, plus 20% pod reads. One request in 1,000 lists the next page of 500 pods. Each resource has a prefix
//! watch with `prev_kv`, and the store is compacted every 10 s. The search starts at 250 requests per second, doubles the
//! rate, then bisects twice.

mod apiserver;
pub mod maintenance;
mod objects;
mod offer;

use std::sync::Arc;
use std::time::Duration;

use apiserver::{ApiServers, COMPACTION_INTERVAL};
use offer::offer;

use super::Options;
use super::figure::figure;
use super::resources::{descriptors, disk_bytes};
use super::servers::{Cluster, Product};

/// A rate is sustained if no request fails and p99 stays below this.
const P99_LIMIT_MS: f64 = 25.0;
const FIRST_RATE: u64 = 250;
/// The second step, which nearly every search has.
const REPORTED_RATE: u64 = 2 * FIRST_RATE;
/// Steps between the highest sustained rate and twice that rate.
const BISECTIONS: usize = 2;
const SOAK_RATE: u64 = 500;
const SOAK_SAMPLE: Duration = Duration::from_secs(60);

/// A cluster with its data and its API servers.
struct Run {
    cluster: Cluster,
    servers: Arc<ApiServers>,
    /// Number of requests so far.
    requests: u64,
}

/// Finds the highest sustained rate.
pub async fn run(options: &Options, product: &Product) {
    let mut run = Run::start(options, product, options.megabytes.unwrap_or(400)).await;
    let _background = run.servers.run_background();
    let rate = run.highest_rate(options.rate.unwrap_or(FIRST_RATE)).await;
    figure("Sustained requests/s", rate as f64);
}

/// Offers one rate for a long time, and prints the largest use of resources among the members each minute.
pub async fn soak(options: &Options, product: &Product) {
    println!(
        "| minute | p99 ms | failed | resident MiB | disk MiB | descriptors |\n|---|---|---|---|---|---|"
    );
    let mut run = Run::start(options, product, options.megabytes.unwrap_or(400)).await;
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
    async fn start(options: &Options, product: &Product, megabytes: u64) -> Run {
        let cluster = Cluster::start(product, options.nodes.unwrap_or(1), &options.dir).await;
        let servers = ApiServers::start(&cluster, objects::pods_in(megabytes)).await;
        cluster.ready().await;
        Run { cluster, servers, requests: 0 }
    }

    async fn offer(&mut self, rate: u64, duration: Duration) -> crate::load::Outcome {
        let first = self.requests;
        self.requests += rate * duration.as_secs();
        offer(&self.servers, first..self.requests, rate, || false).await
    }

    /// Doubles the rate until two in a row are not sustained, then bisects. 0 if none is sustained.
    async fn highest_rate(&mut self, mut rate: u64) -> u64 {
        // The first compaction goes through all the data.
        self.offer(rate, 2 * COMPACTION_INTERVAL).await;
        let (mut highest, mut misses) = (0, 0);
        while misses < 2 {
            match self.step(rate).await {
                Verdict::Sustained => (highest, misses) = (rate, 0),
                Verdict::Slow => misses += 1,
                Verdict::Overloaded => break,
            }
            rate *= 2;
        }
        if highest == 0 {
            return 0;
        }
        let mut too_high = 2 * highest;
        for _ in 0..BISECTIONS {
            let rate = highest.midpoint(too_high);
            match self.step(rate).await {
                Verdict::Sustained => highest = rate,
                Verdict::Slow | Verdict::Overloaded => too_high = rate,
            }
        }
        highest
    }

    /// Offers `rate` for as long as it takes to include a compaction, and prints the result.
    async fn step(&mut self, rate: u64) -> Verdict {
        let outcome = self.offer(rate, COMPACTION_INTERVAL).await;
        let (p50, p99, failed) = (outcome.percentile_ms(0.5), outcome.percentile_ms(0.99), outcome.errors);
        println!("{rate} requests/s: p50 {p50:.1} ms, p99 {p99:.1} ms, {failed} failed");
        if rate == REPORTED_RATE {
            figure(&format!("p99 at {rate} a second, ms"), p99);
        }
        match (failed, p99 < P99_LIMIT_MS) {
            (0, true) => Verdict::Sustained,
            (0, false) if p50 < P99_LIMIT_MS => Verdict::Slow,
            _ => Verdict::Overloaded,
        }
    }
}

/// How a server has coped with a rate.
enum Verdict {
    Sustained,
    /// Only p99 is too high.
    Slow,
    Overloaded,
}

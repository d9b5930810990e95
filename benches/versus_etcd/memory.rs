//! Memory and restart time with a million keys of 16 B and values of 256 B.

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::load::{put_keys, scatter};
use super::servers::{Cluster, Product};

const KEYS: u64 = 1_000_000;
const CLIENTS: u64 = 640;
const CONNECTIONS: u64 = 10;

/// Measures each program with sequential and with random keys.
pub async fn run(options: &Options) {
    println!(
        "| key order | program | load time | peak MiB | resident MiB | restart time | peak MiB after restart |"
    );
    println!("|---|---|---|---|---|---|---|");
    for _ in 0..options.rounds.unwrap_or(1) {
        for product in &options.products {
            measure(options, product, "sequential", |count| count).await;
            measure(options, product, "random", |count| scatter(count) % 1_000_000_000_000).await;
        }
    }
}

async fn measure(options: &Options, product: &Product, order: &str, key: fn(u64) -> u64) {
    let mut cluster = Cluster::start(product, 1, &options.dir).await;
    let began = OsRuntime::now();
    put_keys(&[cluster.address(0)], CONNECTIONS, CLIENTS, KEYS, key).await;
    let loaded = OsRuntime::now() - began;
    let usage = cluster.usage();
    cluster.kill(0);
    let began = OsRuntime::now();
    cluster.launch(0);
    cluster.ready_one(0).await;
    let restarted = OsRuntime::now() - began;
    let after = cluster.usage();
    println!(
        "| {order} | {} | {:.1} s | {} | {} | {:.2} s | {} |",
        product.name,
        loaded.as_secs_f64(),
        usage.peak_mib,
        usage.resident_mib,
        restarted.as_secs_f64(),
        after.peak_mib
    );
}

//! What puts cost three members besides CPU: peak memory under many clients, and bytes written for a single one.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::load::{self, KEYS};
use super::resources::{device_bytes, write_bytes};
use super::servers::{Cluster, Product};

const MEMBERS: usize = 3;
/// Enough for the log to prepare space ahead of its end a few times.
const SINGLE_PUTS: u64 = 10_000;

/// Measures each product on new clusters.
pub async fn run(options: &Options) {
    println!("| server | peak MiB, 1,000 clients | write_bytes a put, 1 client | device bytes a put |");
    println!("|---|---|---|---|");
    for _ in 0..options.rounds.unwrap_or(1) {
        for product in &options.products {
            let peak_mib = peak_mib(options, product).await;
            let (charged, device) = written(options, product).await;
            let device = device.map_or("unknown".to_owned(), |bytes| bytes.to_string());
            println!("| {} | {peak_mib} | {charged} | {device} |", product.name);
        }
    }
}

async fn peak_mib(options: &Options, product: &Product) -> u64 {
    let cluster = Cluster::start(product, MEMBERS, &options.dir).await;
    let all: Vec<&str> = (0..MEMBERS).map(|n| cluster.address(n)).collect();
    load::put_keys(&all, 100, 1000, KEYS, |count| count).await;
    cluster.usage().peak_mib
}

/// Bytes for each put: those charged to the members, and those that reach the device.
async fn written(options: &Options, product: &Product) -> (u64, Option<u64>) {
    let cluster = Cluster::start(product, MEMBERS, &options.dir).await;
    let leader = [cluster.address(cluster.leader().await)];
    OsRuntime::sleep(Duration::from_secs(1)).await;
    rustix::fs::sync();
    let charged = || (0..MEMBERS).map(|n| write_bytes(cluster.process_id(n))).sum::<u64>();
    let (charged_before, device_before) = (charged(), device_bytes(cluster.dir()));
    load::put_keys(&leader, 1, 1, SINGLE_PUTS, |count| count).await;
    OsRuntime::sleep(Duration::from_secs(1)).await;
    let device = device_bytes(cluster.dir()).zip(device_before).map(|(after, before)| after - before);
    ((charged() - charged_before) / SINGLE_PUTS, device.map(|bytes| bytes / SINGLE_PUTS))
}

//! What puts cost three members besides CPU: peak memory under many clients, and bytes written for a single one.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use super::Options;
use super::figure::figure;
use super::load::{self, KEYS};
use super::resources::{device_bytes, write_bytes};
use super::servers::{Cluster, Product};

const MEMBERS: usize = 3;
/// Enough for the log to prepare space ahead of its end a few times.
const SINGLE_PUTS: u64 = 10_000;

pub async fn run(options: &Options, product: &Product) {
    figure("Peak memory, 1,000 clients, MiB", peak_mib(options, product).await as f64);
    let (charged, device) = written(options, product).await;
    figure("Bytes written per put, 1 client", charged as f64);
    device.into_iter().for_each(|bytes| figure("The same at the device", bytes as f64));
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

//! One member with more data than it may keep in memory: values of 6 kB, and default flags except for the quota.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Either, Runtime, select};
use etched_proto::etcdserverpb as pb;
use futures_util::future::{join, join_all};

use super::Options;
use super::kubernetes::maintenance::add_learner;
use super::load::{key, scatter};
use super::resources::{anonymous_bytes, disk_bytes};
use super::servers::{Cluster, Product};

const VALUE_BYTES: usize = 6000;
const CLIENTS: usize = 200;
const CONNECTIONS: u64 = 10;
/// Each of these rounds overwrites a twentieth of the keys and compacts.
const UPDATE_ROUNDS: u64 = 20;

const FIGURES: [&str; 9] = [
    "filling it, s",
    "disk space per byte of data",
    "restart after kill -9, s",
    "a new learner has all data, s",
    "disk space per byte under updates, at most",
    "deleting all keys, s",
    "longest put meanwhile, s",
    "longest serializable read meanwhile, s",
    "peak anonymous memory before that, MiB",
];

pub async fn run(options: &Options) {
    for megabytes in options.megabytes.clone().unwrap_or(vec![4000]) {
        let mut columns = Vec::new();
        for product in &options.products {
            columns.push(measure(options, product, megabytes * 1_000_000).await);
        }
        let names: Vec<&str> = options.products.iter().map(|product| product.name).collect();
        println!(
            "| {megabytes} MB | {} | ratio |\n|---|{}---|",
            names.join(" | "),
            "---|".repeat(names.len())
        );
        for (row, figure) in FIGURES.iter().enumerate() {
            let cells: Vec<String> = columns.iter().map(|column| format!("{:.2}", column[row])).collect();
            println!(
                "| {figure} | {} | {:.2} |",
                cells.join(" | "),
                columns[0][row] / columns[columns.len() - 1][row]
            );
        }
    }
}

async fn seconds(work: impl Future) -> f64 {
    let began = OsRuntime::now();
    work.await;
    (OsRuntime::now() - began).as_secs_f64()
}

/// Runs `work`, and keeps the highest result of `sample` in `peak`.
async fn sampled<T>(peak: &Cell<u64>, sample: impl Fn() -> u64, work: impl Future<Output = T>) -> T {
    let sampling = async {
        loop {
            peak.set(peak.get().max(sample()));
            OsRuntime::sleep(Duration::from_millis(50)).await;
        }
    };
    match select(work, sampling).await {
        Either::First(result) | Either::Second(result) => result,
    }
}

/// The [`FIGURES`] of one product.
async fn measure(options: &Options, product: &Product, bytes: u64) -> [f64; 9] {
    let mut cluster = Cluster::start(product, 1, &options.dir).await;
    let (keys, memory, disk) = (bytes / VALUE_BYTES as u64, Cell::new(0), Cell::new(0));
    let (directory, process) = (cluster.data_dir(0), cluster.process_id(0));
    let filling = seconds(put_all(&cluster, 0..keys));
    let fill = sampled(&memory, || anonymous_bytes(process), filling).await;
    let filled = disk_bytes(&directory) as f64 / bytes as f64;
    cluster.kill(0);
    let restart = seconds(async {
        cluster.launch(0);
        let process = cluster.process_id(0);
        sampled(&memory, || anonymous_bytes(process), cluster.ready_one(0)).await;
    });
    let (restart, process) = (restart.await, cluster.process_id(0));
    let learner = sampled(&memory, || anonymous_bytes(process), seconds(add_learner(&mut cluster))).await;
    cluster.remove_member(1).await;
    let updates = async {
        for round in 0..UPDATE_ROUNDS {
            let count = keys / UPDATE_ROUNDS;
            put_all(&cluster, (round * count..(round + 1) * count).map(|at| scatter(at) % keys)).await;
            compact(&cluster).await;
        }
    };
    sampled(&memory, || anonymous_bytes(process), sampled(&disk, || disk_bytes(&directory), updates)).await;
    let [delete, put, read] = delete_all(&cluster).await;
    let (updated, mib) = (disk.get() as f64 / bytes as f64, (memory.get() >> 20) as f64);
    [fill, filled, restart, learner, updated, delete, put, read, mib]
}

/// Puts the keys with these numbers.
async fn put_all(cluster: &Cluster, numbers: impl Iterator<Item = u64>) {
    let connections =
        join_all((0..CONNECTIONS).map(async |_| cluster.kv(0).await.expect("a connection"))).await;
    let numbers = RefCell::new(numbers);
    let next = || numbers.borrow_mut().next();
    let clients = connections.iter().cycle().take(CLIENTS).map(async |kv| {
        let mut kv = kv.clone();
        while let Some(number) = next() {
            let value = scatter(number).to_le_bytes().repeat(VALUE_BYTES / 8).into();
            kv.put(pb::PutRequest { key: key(number), value, ..Default::default() }).await.expect("a put");
        }
    });
    join_all(clients).await;
}

async fn compact(cluster: &Cluster) {
    let mut kv = cluster.kv(0).await.expect("a connection");
    let header = kv
        .range(pb::RangeRequest { key: key(0), ..Default::default() })
        .await
        .expect("a read")
        .into_inner()
        .header;
    let revision = header.expect("a header").revision;
    kv.compact(pb::CompactionRequest { revision, physical: true }).await.expect("a compaction");
}

/// The seconds of the delete, and of the longest put and serializable read beside it.
async fn delete_all(cluster: &Cluster) -> [f64; 3] {
    let (connect, is_over) = (async || cluster.kv(0).await.expect("a connection"), Cell::new(false));
    let longest = async |is_put: bool| {
        let (mut kv, mut longest) = (connect().await, 0.0_f64);
        while !is_over.get() {
            let (key, value) = ("other".into(), "value".into());
            // A request that times out counts with its time.
            longest = longest.max(match is_put {
                true => seconds(kv.put(pb::PutRequest { key, value, ..Default::default() })).await,
                false => {
                    seconds(kv.range(pb::RangeRequest { key, serializable: true, ..Default::default() }))
                        .await
                }
            });
            OsRuntime::sleep(Duration::from_millis(2)).await;
        }
        longest
    };
    let delete = async {
        let (mut kv, all) = (
            connect().await,
            pb::DeleteRangeRequest { key: key(0), range_end: "kez".into(), prev_kv: false },
        );
        let took = seconds(kv.delete_range(all)).await;
        OsRuntime::sleep(Duration::from_secs(3)).await;
        is_over.set(true);
        let left =
            pb::RangeRequest { key: key(0), range_end: "kez".into(), count_only: true, ..Default::default() };
        assert_eq!(kv.range(left).await.expect("a read").into_inner().count, 0, "all keys are deleted");
        took
    };
    let (delete, (put, read)) = join(delete, join(longest(true), longest(false))).await;
    [delete, put, read]
}

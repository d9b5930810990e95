//! One member with more data than it may keep in memory: the values are pods, and it has default flags except for the quota.

use std::cell::{Cell, RefCell};

use etched_proto::etcdserverpb as pb;
use futures_util::future::join_all;

use super::figure::figure;
use super::figures::{sampled, seconds};
use super::generator::workload::TYPICAL;
use super::kubernetes::maintenance::add_learner;
use super::kubernetes::objects::{pods_in, ready_pod};
use super::load::{key, scatter};
use super::resources::{anonymous_bytes, disk_bytes};
use super::servers::{Cluster, Product};
use super::{Options, mass_delete};

const CLIENTS: usize = 200;
const CONNECTIONS: u64 = 10;
/// Each of these rounds overwrites a twentieth of the keys and compacts.
const UPDATE_ROUNDS: u64 = 20;

pub async fn run(options: &Options, product: &Product) {
    let bytes = options.megabytes.unwrap_or(4000) * 1_000_000;
    let mut cluster = Cluster::start(product, 1, &options.dir).await;
    let (keys, memory, disk) = (pods_in(bytes, TYPICAL), Cell::new(0), Cell::new(0));
    let (directory, process) = (cluster.data_dir(0), cluster.process_id(0));
    let filling = seconds(put_all(&cluster, 0..keys, 0));
    figure("Filling it, s", sampled(&memory, || anonymous_bytes(process), filling).await);
    figure("Disk space per byte", disk_bytes(&directory) as f64 / bytes as f64);
    cluster.kill(0);
    let restart = seconds(async {
        cluster.launch(0);
        let process = cluster.process_id(0);
        sampled(&memory, || anonymous_bytes(process), cluster.ready_one(0)).await;
    });
    figure("Restart after `kill -9`, s", restart.await);
    let process = cluster.process_id(0);
    let learner = sampled(&memory, || anonymous_bytes(process), seconds(add_learner(&mut cluster))).await;
    figure("A new learner has all data, s", learner);
    figure("Peak anonymous memory, MiB", (memory.take() >> 20) as f64);
    cluster.remove_member(1).await;
    let updates = async {
        for round in 0..UPDATE_ROUNDS {
            let count = keys / UPDATE_ROUNDS;
            put_all(&cluster, (round * count..(round + 1) * count).map(|at| scatter(at) % keys), round + 1)
                .await;
            compact(&cluster).await;
        }
    };
    sampled(&memory, || anonymous_bytes(process), sampled(&disk, || disk_bytes(&directory), updates)).await;
    figure("The same under updates, MiB", (memory.get() >> 20) as f64);
    figure("Peak disk space per byte under updates", disk.get() as f64 / bytes as f64);
    mass_delete::delete_all(&cluster).await;
}

/// Puts a version of the keys with these numbers.
async fn put_all(cluster: &Cluster, numbers: impl Iterator<Item = u64>, version: u64) {
    let connections =
        join_all((0..CONNECTIONS).map(async |_| cluster.kv(0).await.expect("a connection"))).await;
    let numbers = RefCell::new(numbers);
    let next = || numbers.borrow_mut().next();
    let clients = connections.iter().cycle().take(CLIENTS).map(async |kv| {
        let mut kv = kv.clone();
        while let Some(number) = next() {
            let value = ready_pod(number, version, TYPICAL).into();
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

//! Three-member clusters whose members all crash: whether the acknowledged writes survive.

use std::sync::Arc;
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Runtime, Task};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;

use super::Options;
use super::figure::figure;
use super::figures::seconds;
use super::journal::Journal;
use super::servers::{Cluster, Product};

/// Load before a fault.
const LOAD_BEFORE_FAULT: Duration = Duration::from_millis(800);
/// Concurrent writers in crash runs.
const WRITERS: u64 = 60;
const CRASHES: usize = 4;

/// Connects, and retries until it succeeds.
async fn dial(address: &str) -> KvClient<GrpcChannel> {
    loop {
        if let Ok(channel) = GrpcChannel::connect::<OsRuntime>(&OsNet, address).await {
            return KvClient::new(channel);
        }
        OsRuntime::sleep(Duration::from_millis(1)).await;
    }
}

/// Writes until the connection breaks.
async fn write_until_broken(journal: Arc<Journal>, address: String) {
    let mut kv = dial(&address).await;
    while journal.put(&mut kv).await.is_ok() {}
}

/// Kills all members under load and restarts them with the same data directories, many times.
pub async fn crash(options: &Options, product: &Product) {
    let mut cluster = Cluster::start(product, 3, &options.dir).await;
    let (journal, mut longest) = (Arc::new(Journal::default()), 0.0_f64);
    for crash in 1..=CRASHES {
        let address = |n: u64| cluster.address(n as usize % 3).to_owned();
        let start = |n| OsRuntime::spawn("writer", write_until_broken(journal.clone(), address(n)));
        let writers: Vec<Task<()>> = (0..WRITERS).map(start).collect();
        // A different time each crash.
        OsRuntime::sleep(LOAD_BEFORE_FAULT + Duration::from_micros(7919 * crash as u64)).await;
        cluster.kill_all();
        drop(writers);
        (0..3).for_each(|n| cluster.launch(n));
        longest = longest.max(seconds(cluster.ready()).await);
        let audit = journal.audit(&cluster, crash % 3).await;
        assert!(audit.is_clean(), "writes are gone or were applied twice: {audit:?}");
        let (revision, hashes) = hashes(&cluster).await;
        assert!(hashes.iter().all(|hash| *hash == hashes[0]), "members differ at {revision}: {hashes:x?}");
    }
    assert!(journal.acknowledged() > 0, "there were writes to lose");
    figure("Recovery after all members are killed, s", longest);
}

/// The hash of each member at the newest revision that all members have.
async fn hashes(cluster: &Cluster) -> (i64, Vec<u32>) {
    let mut revision = i64::MAX;
    for n in 0..cluster.size() {
        let mut kv = cluster.kv(n).await.expect("it serves");
        let response = kv.range(pb::RangeRequest { key: "w".into(), ..Default::default() }).await;
        let header = response.expect("a read").into_inner().header.expect("a header");
        revision = revision.min(header.revision);
    }
    let mut hashes = Vec::new();
    for n in 0..cluster.size() {
        let mut maintenance = cluster.maintenance(n).await.expect("it serves");
        let response = maintenance.hash_kv(pb::HashKvRequest { revision }).await.expect("a hash");
        hashes.push(response.into_inner().hash);
    }
    (revision, hashes)
}

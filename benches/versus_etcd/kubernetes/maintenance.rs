//! Latency while a member sends all its data: as a snapshot to a client, to a new learner, and to a backup.

use std::cell::Cell;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use futures_util::future::join;

use super::apiserver::{ApiServers, COMPACTION_INTERVAL};
use super::objects::Values;
use super::offer::offer;
use super::{Options, Run, SOAK_RATE};
use crate::figure::figure;
use crate::figures::{sampled, seconds};
use crate::launch::Process;
use crate::resources::anonymous_bytes;
use crate::servers::{Cluster, Product};

/// The load ends after this time, even if the work goes on.
const MAX_SECONDS: u64 = 600;

pub async fn run(options: &Options, product: &Product) {
    let mut run = Run::start(options, product, options.megabytes.unwrap_or(1000), Values::Realistic).await;
    let background = run.servers.run_background();
    let rate = options.rate.unwrap_or(SOAK_RATE);
    run.offer(rate, 2 * COMPACTION_INTERVAL).await;
    let Run { mut cluster, servers, requests } = run;
    let mut load = Load { servers, requests, rate, process: cluster.process_id(0) };
    load.beside("The workload alone", OsRuntime::sleep(COMPACTION_INTERVAL)).await;
    load.beside("Sending a snapshot to a client", snapshot(&cluster)).await;
    load.beside("Sending all data to a new learner", add_learner(&mut cluster)).await;
    drop(background);
    cluster.remove_member(cluster.size() - 1).await;
    if product.name == "etched" && cluster.size() == 1 {
        back_up(product, cluster, load).await;
    }
}

/// Receives a snapshot and discards it.
async fn snapshot(cluster: &Cluster) {
    let mut client = cluster.maintenance(0).await.expect("a connection");
    let mut pieces = client.snapshot(pb::SnapshotRequest {}).await.expect("a snapshot").into_inner();
    while pieces.message().await.expect("a piece").is_some() {}
}

/// Restarts the member with a continuous backup, which etcd lacks, and restores that.
async fn back_up(product: &Product, mut cluster: Cluster, mut load: Load) {
    let url = format!("file://{}", cluster.dir().join("backup").display());
    cluster.kill(0);
    cluster.add_flag(0, format!("--backup-url={url}"));
    cluster.launch(0);
    figure("Restart; seconds", seconds(cluster.ready()).await);
    Arc::get_mut(&mut load.servers).expect("no task is left").reconnect(&cluster).await;
    load.process = cluster.process_id(0);
    let background = load.servers.run_background();
    let util = async |arguments: &[&str]| {
        let mut command = Command::new(&product.path);
        let mut process = Process::start_logged(
            command.args(["util", "backup"]).args(arguments),
            &cluster.dir().join("util.log"),
        );
        loop {
            OsRuntime::sleep(Duration::from_millis(500)).await;
            if let Some(status) = process.exit_status() {
                return status.success();
            }
        }
    };
    load.beside("Writing a backup's first full copy", async { while !util(&["status", &url]).await {} })
        .await;
    drop(background);
    cluster.signal(0, "KILL");
    let target = format!("--data-dir={}", cluster.dir().join("restored").display());
    std::fs::remove_dir_all(cluster.data_dir(0).join("member/checkpoint")).expect("its space is freed");
    let took =
        seconds(async { assert!(util(&["restore", &url, &target]).await, "the backup restores") }).await;
    figure("Restore; seconds", took);
}

struct Load {
    servers: Arc<ApiServers>,
    /// Number of the next request.
    requests: u64,
    rate: u64,
    /// The member whose memory is reported.
    process: u32,
}

impl Load {
    /// Runs for as long as `work` takes, and reports a row.
    async fn beside(&mut self, name: &str, work: impl Future) {
        let (began, took) = (OsRuntime::now(), Cell::new(None));
        let memory = Cell::new(0);
        let timed = async {
            sampled(&memory, || anonymous_bytes(self.process), work).await;
            took.set(Some(OsRuntime::now() - began));
        };
        let numbers = self.requests..self.requests + self.rate * MAX_SECONDS;
        self.requests = numbers.end;
        let ((), outcome) =
            join(timed, offer(&*self.servers, numbers, self.rate, || took.get().is_some())).await;
        figure(&format!("{name}; seconds"), took.get().unwrap_or_default().as_secs_f64());
        figure(&format!("{name}; p99, ms"), outcome.percentile_ms(0.99));
        figure(&format!("{name}; failed requests"), outcome.errors as f64);
        figure(&format!("{name}; peak anonymous MiB"), (memory.get() >> 20) as f64);
    }
}

/// Returns once the learner has the revision that the cluster had before.
pub async fn add_learner(cluster: &mut Cluster) {
    let wanted = revision(cluster, 0).await.expect("the member serves");
    let new = cluster.add_member(true).await;
    cluster.launch(new);
    while revision(cluster, new).await.is_none_or(|revision| revision < wanted) {
        OsRuntime::sleep(Duration::from_millis(50)).await;
    }
}

async fn revision(cluster: &Cluster, member: usize) -> Option<i64> {
    let request =
        pb::RangeRequest { key: b"ready".to_vec().into(), serializable: true, ..Default::default() };
    let response = cluster.kv(member).await?.range(request).await.ok()?;
    Some(response.into_inner().header?.revision)
}

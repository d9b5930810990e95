//! Latency while a member sends all its data: as a snapshot to a client, and to a new learner.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use futures_util::future::join;

use super::apiserver::{ApiServers, COMPACTION_INTERVAL};
use super::offer::offer;
use super::recovery::snapshot;
use super::{Options, Run, SOAK_RATE};
use crate::servers::Cluster;

/// The load ends after this time, even if the work goes on.
const MAX_SECONDS: u64 = 600;

pub async fn run(options: &Options) {
    println!(
        "| MB | server | meanwhile | seconds | p50 ms | p99 ms | failed |\n|---|---|---|---|---|---|---|"
    );
    for megabytes in options.megabytes.clone().unwrap_or(vec![1000]) {
        for product in &options.products {
            let mut run = Run::start(options, product, megabytes).await;
            let _background = run.servers.run_background();
            let rate = options.rate.unwrap_or(SOAK_RATE);
            run.offer(rate, 2 * COMPACTION_INTERVAL).await;
            let Run { label, mut cluster, servers, requests } = run;
            let mut load = Load { label, servers, requests, rate };
            load.beside("nothing", OsRuntime::sleep(COMPACTION_INTERVAL)).await;
            load.beside("a snapshot", snapshot(&cluster, 0)).await;
            load.beside("a learner catches up", add_learner(&mut cluster)).await;
        }
    }
}

struct Load {
    label: String,
    servers: Arc<ApiServers>,
    /// Number of the next request.
    requests: u64,
    rate: u64,
}

impl Load {
    /// Runs for as long as `work` takes, and prints a row.
    async fn beside(&mut self, name: &str, work: impl Future) {
        let (began, took) = (OsRuntime::now(), Cell::new(None));
        let timed = async {
            work.await;
            took.set(Some(OsRuntime::now() - began));
        };
        let numbers = self.requests..self.requests + self.rate * MAX_SECONDS;
        self.requests = numbers.end;
        let ((), outcome) =
            join(timed, offer(&self.servers, numbers, self.rate, || took.get().is_some())).await;
        let seconds = took.get().unwrap_or_default().as_secs_f64();
        let (p50, p99) = (outcome.percentile_ms(0.5), outcome.percentile_ms(0.99));
        println!("{} {name} | {seconds:.1} | {p50:.1} | {p99:.1} | {} |", self.label, outcome.errors);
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

//! A large Kubernetes store that ages: half of its data is live, and half is history.
//!
//! The client creates the pods, and then changes them as fast as the server allows until it has written twice their size.
//! Meanwhile it watches them with `prev_kv`, lists them in pages, and compacts. The aged store then gets the same mix at
//! fixed rates, and is killed and restarted.

mod pods;

use std::cell::Cell;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Either, Instant, Runtime, select};
use etched_proto::etcdserverpb as pb;
use futures_util::future::{join_all, join3};
use pods::Pods;

use super::Options;
use super::figure::figure;
use super::figures::seconds;
use super::kubernetes::curve;
use super::kubernetes::offer::Requests;
use super::load::Outcome;
use super::resources::{anonymous_bytes, disk_bytes};
use super::servers::{Cluster, Product};

const REWRITES: u64 = 2;
const CLIENTS: usize = 64;
/// An API server whose watch lags further is of no use, so the clients wait for it.
const MAX_WATCH_LAG: i64 = 4096;
/// Kubernetes compacts every five minutes. Each step of the curve must include a compaction.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(30);
/// Space and memory are read every second, and printed with the latency at this interval.
const SAMPLE_SECONDS: u64 = 5;

/// A run after its pods are created.
struct Run<'a> {
    cluster: &'a Cluster,
    pods: &'a Pods,
    live_bytes: u64,
    /// The bytes that had been written at the compact revision.
    compacted_bytes: Cell<u64>,
    /// The largest values of any member so far.
    peak: Cell<Footprint>,
    failed: Cell<u64>,
}

#[derive(Clone, Copy, Default)]
struct Footprint {
    /// The values that clients can read, history included.
    data_bytes: u64,
    disk_bytes: u64,
    anonymous_bytes: u64,
}

pub async fn run(options: &Options, product: &Product) {
    let mut cluster = Cluster::start(product, options.nodes.unwrap_or(1), &options.dir).await;
    let began = OsRuntime::now();
    let mut pods = Pods::create(&cluster, options.megabytes.unwrap_or(30_000) * 1_000_000 / 2).await;
    figure("Creating the pods, s", (OsRuntime::now() - began).as_secs_f64());
    let live_bytes = pods.written_bytes.get();
    let (compacted_bytes, peak, failed) = (Cell::new(live_bytes), Cell::default(), Cell::new(0));
    let run = Run { cluster: &cluster, pods: &pods, live_bytes, compacted_bytes, peak, failed };
    let measure = async {
        let requests = run.age().await;
        curve::measure(&pods, requests, options.rate, COMPACTION_INTERVAL).await
    };
    let watches = join_all((0..cluster.size()).map(|member| pods.watch(member)));
    let failed = match select(measure, pin!(join3(watches, run.compact(), run.sample(began)))).await {
        Either::First(failed) => failed + run.failed.get(),
        Either::Second(_) => unreachable!("the samples never end"),
    };
    let peak = run.peak.get();
    figure("Peak disk space per byte of the peak data", peak.disk_bytes as f64 / peak.data_bytes as f64);
    figure("Peak anonymous memory, MiB", (peak.anonymous_bytes >> 20) as f64);
    figure("Peak resident memory, MiB", cluster.usage().peak_mib as f64);
    cluster.kill_all();
    (0..cluster.size()).for_each(|member| cluster.launch(member));
    figure("Restart after `kill -9`, s", seconds(cluster.ready()).await);
    pods.audit(&cluster, failed).await;
}

impl Run<'_> {
    /// Rewrites the data, and returns the number of requests.
    async fn age(&self) -> u64 {
        let (pods, requests) = (self.pods, Cell::new(0));
        let client = async |_| {
            while pods.written_bytes.get() < (1 + REWRITES) * self.live_bytes {
                pods.await_watches(MAX_WATCH_LAG).await;
                if pods.request(requests.replace(requests.get() + 1)).await.is_err() {
                    self.failed.update(|failed| failed + 1);
                    assert!(self.failed.get() <= 1000 + requests.get() / 2, "most requests fail");
                }
            }
            pods.await_events().await;
        };
        let took = seconds(join_all((0..CLIENTS).map(client))).await;
        figure("Rewriting them twice, requests/s", requests.get() as f64 / took);
        figure("Failed requests meanwhile", self.failed.get() as f64);
        requests.get()
    }

    /// Keeps as much history as there is live data.
    async fn compact(&self) {
        let mut marks = VecDeque::new();
        loop {
            let due = OsRuntime::now() + COMPACTION_INTERVAL;
            while OsRuntime::now() < due {
                OsRuntime::sleep(Duration::from_millis(100)).await;
                marks.push_back((self.pods.newest_revision.get(), self.pods.written_bytes.get()));
            }
            let last_compacted = self.pods.written_bytes.get() - self.live_bytes;
            let count = marks.partition_point(|(_, bytes)| *bytes <= last_compacted);
            let Some((revision, bytes)) = marks.drain(..count).next_back() else { continue };
            // An overloaded member may refuse. The next compaction makes up for it.
            if self.pods.kv(0).compact(pb::CompactionRequest { revision, physical: false }).await.is_ok() {
                self.compacted_bytes.set(bytes);
            }
        }
    }

    /// Prints the lines from which `benches/report/plot.py` draws the run.
    async fn sample(&self, began: Instant) {
        loop {
            let (from, mut now) = (OsRuntime::now(), Footprint::default());
            for _ in 0..SAMPLE_SECONDS {
                OsRuntime::sleep(Duration::from_secs(1)).await;
                now = self.measure_footprint().await;
            }
            let mut outcome = Outcome { latencies: self.pods.latencies.take(), errors: 0 };
            outcome.latencies.sort_unstable();
            println!(
                "sample: seconds={:.0} rate={:.0} p99_ms={:.1} data_gb={:.2} disk_gb={:.2} memory_gb={:.3}",
                (OsRuntime::now() - began).as_secs_f64(),
                outcome.latencies.len() as f64 / (OsRuntime::now() - from).as_secs_f64(),
                outcome.percentile_ms(0.99),
                now.data_bytes as f64 / 1e9,
                now.disk_bytes as f64 / 1e9,
                now.anonymous_bytes as f64 / 1e9,
            );
        }
    }

    async fn measure_footprint(&self) -> Footprint {
        let members = 0..self.cluster.size();
        let directories: Vec<_> = members.clone().map(|member| self.cluster.data_dir(member)).collect();
        let processes: Vec<u32> = members.map(|member| self.cluster.process_id(member)).collect();
        // On the thread of the requests, the walk over hundreds of files would count as their latency.
        let read = OsRuntime::spawn_blocking("footprint", move || {
            let disk = directories.iter().map(|directory| disk_bytes(directory)).max();
            disk.zip(processes.into_iter().map(anonymous_bytes).max())
        });
        let (disk_bytes, anonymous_bytes) = read.await.ok().flatten().expect("the members run");
        let data_bytes = self.live_bytes + self.pods.written_bytes.get() - self.compacted_bytes.get();
        self.peak.update(|peak| Footprint {
            data_bytes: peak.data_bytes.max(data_bytes),
            disk_bytes: peak.disk_bytes.max(disk_bytes),
            anonymous_bytes: peak.anonymous_bytes.max(anonymous_bytes),
        });
        Footprint { data_bytes, disk_bytes, anonymous_bytes }
    }
}

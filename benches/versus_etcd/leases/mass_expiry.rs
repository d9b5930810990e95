//! Latency of puts while very many leases, each with a key, expire at once.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Instant, Runtime};
use etched_proto::etcdserverpb as pb;

use super::super::Options;
use super::super::figure::figure;
use super::super::load::{KEYS, LEASE_KEY_PREFIX, Load, Outcome, Span, Work};
use super::super::servers::{Cluster, Product};

const LEASES: u64 = 100_000;
/// The time from the first grant to the expiry of all leases is this much for each, and at least [`MIN_TTL`].
const TTL_PER_LEASE: Duration = Duration::from_micros(900);
const MIN_TTL: Duration = Duration::from_secs(10);
/// Duration of one load of puts.
const WINDOW: Duration = Duration::from_secs(1);
const PUT: Work = Work::Put { key: |count| count % KEYS };
const CLIENTS: u64 = 16;
const CONNECTIONS: u64 = 4;

pub async fn run(options: &Options, product: &Product) {
    let cluster = Cluster::start(product, options.nodes.unwrap_or(3), &options.dir).await;
    let leases = options.leases.map_or(LEASES, |leases| leases as u64);
    let all: Vec<&str> = (0..cluster.size()).map(|n| cluster.address(n)).collect();
    let end = OsRuntime::now() + (TTL_PER_LEASE * leases as u32).max(MIN_TTL);
    for work in [Work::Grant { end }, Work::Attach] {
        let span = Span { from: OsRuntime::now(), to: end, requests: leases };
        let outcome = Load::start(work, &all, 12, 600, span).await.outcome().await;
        assert_eq!(outcome.latencies.len() as u64, leases, "all leases are granted and have a key");
    }
    let began = end - WINDOW / 2;
    assert!(OsRuntime::now() < began, "all leases are granted in time");
    OsRuntime::sleep_until(began).await;
    let (mut during, mut expired) = (Outcome::default(), None);
    while expired.is_none() {
        let outcome;
        (outcome, expired) = futures_util::join!(puts(&all), wait_for_expiry(&cluster));
        assert_eq!(outcome.errors, 0, "all puts succeed");
        during.latencies.extend(outcome.latencies);
    }
    during.latencies.sort_unstable();
    figure(&format!("Expiry of {leases} at once, s"), (expired.unwrap_or(began) - began).as_secs_f64());
    figure("Put p99 meanwhile, ms", during.percentile_ms(0.99));
}

/// Sends puts for one window.
async fn puts(all: &[&str]) -> Outcome {
    let from = OsRuntime::now();
    let span = Span { from, to: from + WINDOW, requests: u64::MAX };
    Load::start(PUT, all, CONNECTIONS, CLIENTS, span).await.outcome().await
}

/// The time at which the keys of all leases are deleted, `None` if that takes longer than a window.
async fn wait_for_expiry(cluster: &Cluster) -> Option<Instant> {
    let mut kv = cluster.kv(0).await.expect("it serves");
    for _ in 0..4 {
        let mut range_end = LEASE_KEY_PREFIX.as_bytes().to_vec();
        *range_end.last_mut().expect("a prefix") += 1;
        let request = pb::RangeRequest {
            key: LEASE_KEY_PREFIX.into(),
            range_end: range_end.into(),
            count_only: true,
            serializable: true,
            ..Default::default()
        };
        if kv.range(request).await.expect("a count").into_inner().count == 0 {
            return Some(OsRuntime::now());
        }
        OsRuntime::sleep(WINDOW / 4).await;
    }
    None
}

//! Measures how late leases expire, and whether any expires early. The client measures from the response to
//! the grant to the watch event that deletes the lease's key.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::{Instant, Runtime, Task, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::stream::{self, StreamExt};

use super::super::Options;
use super::super::figure::figure;
use super::super::load::{LEASE_KEY_PREFIX, lease};
use super::super::servers::{Cluster, Product};

const LEASES: usize = 1000;
const TTL: Duration = Duration::from_secs(6);
/// Time from the last grant to the loss of the leader.
const BEFORE_FAULT: Duration = Duration::from_secs(2);
/// Timeout for the expiry of all leases.
const TIMEOUT: Duration = Duration::from_secs(60);

pub async fn run(options: &Options, product: &Product) {
    figure("Longest expiry delay, s", longest_delay(options, product, false).await);
    figure("The same after a failover, s", longest_delay(options, product, true).await);
}

/// In seconds, without the time for which there is no leader if the leader is `lost`.
async fn longest_delay(options: &Options, product: &Product, lost: bool) -> f64 {
    let mut cluster = Cluster::start(product, 3, &options.dir).await;
    OsRuntime::sleep(Duration::from_secs(1)).await;
    let leader = cluster.leader().await;
    let address = cluster.address((leader + 1) % 3).to_owned();
    let ends = watch_expiries(&address).await;
    let granted = grant(&address).await;
    let mut gap = Duration::ZERO;
    if lost {
        OsRuntime::sleep_until(*granted.iter().max().expect("some") + BEFORE_FAULT).await;
        let addresses = (0..3).filter(|n| *n != leader).map(|n| cluster.address(n).to_owned()).collect();
        cluster.kill(leader);
        gap = wait_for_leader(addresses).await;
    }
    let ended = timeout::<OsRuntime, _>(TIMEOUT, ends).await.expect("all leases expire").expect("the watch");
    let seconds = |from: Instant, to: Instant| {
        if to >= from { (to - from).as_secs_f64() } else { -(from - to).as_secs_f64() }
    };
    let delays = (0..LEASES).map(|n| seconds(granted[n] + TTL, ended[n]));
    println!("{} leases have expired early", delays.clone().filter(|delay| *delay < 0.0).count());
    delays.fold(f64::MIN, f64::max) - gap.as_secs_f64()
}

/// Watches the keys of all leases. Returns the times of their deletion.
async fn watch_expiries(address: &str) -> Task<Vec<Instant>> {
    let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, address).await.expect("a connection");
    let mut range_end = LEASE_KEY_PREFIX.as_bytes().to_vec();
    *range_end.last_mut().expect("a prefix") += 1;
    let filters = vec![pb::watch_create_request::FilterType::Noput.into()];
    let create = pb::WatchCreateRequest {
        key: LEASE_KEY_PREFIX.into(),
        range_end: range_end.into(),
        filters,
        ..Default::default()
    };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::once(async { create }).chain(stream::pending());
    let mut events = WatchClient::new(channel).watch(requests).await.expect("a watch").into_inner();
    assert!(events.message().await.expect("a response").expect("a response").created);
    OsRuntime::spawn("watch", async move {
        let mut ends = vec![None; LEASES];
        while ends.iter().any(Option::is_none) {
            let response = events.message().await.expect("a response").expect("a response");
            let now = OsRuntime::now();
            for event in response.events {
                let key = event.kv.expect("a record").key;
                let number = std::str::from_utf8(&key[LEASE_KEY_PREFIX.len()..]).expect("a number");
                let end = &mut ends[number.parse::<usize>().expect("a number")];
                assert!(end.replace(now).is_none(), "a key is deleted once");
            }
        }
        ends.into_iter().flatten().collect()
    })
}

/// Grants all leases and puts a key for each. Returns the times of the responses to the grants.
async fn grant(address: &str) -> Vec<Instant> {
    let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, address).await.expect("a connection");
    let grants = (0..LEASES).map(|n| {
        let (mut leases, mut kv) = (LeaseClient::new(channel.clone()), KvClient::new(channel.clone()));
        async move {
            let (id, ttl) = (lease(n as u64), TTL.as_secs() as i64);
            let granted = leases.lease_grant(pb::LeaseGrantRequest { id, ttl }).await.expect("a grant");
            let responded = OsRuntime::now();
            assert_eq!(granted.into_inner().ttl, ttl);
            let key = format!("{LEASE_KEY_PREFIX}{n:012}").into();
            kv.put(pb::PutRequest { key, lease: id, ..Default::default() }).await.expect("a put");
            responded
        }
    });
    stream::iter(grants).buffered(64).collect().await
}

/// Time from now until a member completes a linearizable read that begins after now.
async fn wait_for_leader(addresses: Vec<String>) -> Duration {
    let begin = OsRuntime::now();
    let first = Arc::new(Mutex::new(None));
    let mut clients = Vec::new();
    for address in &addresses {
        let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, address).await.expect("a connection");
        clients.push(KvClient::new(channel));
    }
    loop {
        for client in &clients {
            let (mut kv, first) = (client.clone(), first.clone());
            OsRuntime::spawn("read", async move {
                if kv.range(pb::RangeRequest { key: "none".into(), ..Default::default() }).await.is_ok() {
                    let now = OsRuntime::now();
                    first.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(now);
                }
            })
            .detach();
        }
        OsRuntime::sleep(Duration::from_millis(5)).await;
        if let Some(first) = *first.lock().unwrap_or_else(PoisonError::into_inner) {
            return first - begin;
        }
    }
}

//! No route, on any transport, takes memory that it has not charged. The routes come from the protobuf descriptors and the
//! gateway's table, and the allocator is the judge.

pub(super) mod clients;
mod requests;

use futures_util::future::join_all;

use self::clients::Route;
use super::*;
use crate::os::counting_allocator::Growth;
use crate::runtime::MachineMemory;
use crate::tests::{BUFFER_BYTES, MEMORY};

const MIB: usize = 1 << 20;
const CLIENTS: usize = 48;
/// The memory of a client in this process, with its socket.
const CLIENT_BYTES: usize = 64 * 1024;
/// What a write adds to the store and the log.
const SLACK_BYTES: usize = MIB;
/// What may come and go besides: values while they are loaded, and the permits of clients that have given way.
const PASSING_BYTES: usize = 8 * MIB;

fn charged(member: &Member) -> usize {
    let gauges = member.node.gauges();
    let budgets = ["read", "request", "watch", "connection"]
        .map(|name| gauges.get(&format!("node.{name}_budget_bytes")));
    budgets.into_iter().map(|bytes| bytes.expect("a gauge")).sum()
}

/// Lets many clients send the request and read nothing.
async fn stall(member: &Member, route: &Route) {
    BUFFER_BYTES.set(8 * 1024);
    let (growth, mut most_charged) = (Growth::begin(), 0);
    let clients = join_all((0..CLIENTS).map(|_| route.send(&member.address))).await;
    for step in 0..50 {
        TestRuntime::sleep(Duration::from_millis(step)).await;
        most_charged = most_charged.max(charged(member));
    }
    let (own, held, peak) = (CLIENTS * CLIENT_BYTES + SLACK_BYTES, growth.now(), growth.peak());
    assert!(held <= charged(member) + own, "{route} holds {held} bytes, and has charged {}", charged(member));
    assert!(
        peak <= most_charged + own + PASSING_BYTES,
        "{route} took {peak} bytes, and charged {most_charged}"
    );
    drop(clients);
    TestRuntime::sleep(Duration::from_secs(1)).await;
}

/// Returns the size of the response to a client that reads.
async fn read(member: &Member, route: &Route) -> usize {
    BUFFER_BYTES.set(64 * 1024);
    let growth = Growth::begin();
    let bytes = route.send(&member.address).await.read().await;
    assert!(growth.peak() <= 3 * PASSING_BYTES, "{route} took {} bytes for one client", growth.peak());
    bytes
}

/// Returns the names of the routes with large responses, which shows that the requests have found the data.
fn examine(name: &str, routes: Vec<Route>) -> String {
    block_on(async {
        MEMORY.set(Some(MachineMemory { total_bytes: 128 << 20, available_bytes: 128 << 20 }));
        let (member, mut large) =
            (v2::start(name, &["--enable-v2", "--value-cache-bytes=0"]).await, Vec::new());
        for route in routes {
            requests::restore_data(&member).await;
            if read(&member, &route).await >= 100_000 {
                large.push(route.name.clone());
                requests::restore_data(&member).await;
                stall(&member, &route).await;
            }
        }
        member.stop().await;
        large.sort();
        large.dedup();
        large.join(" ")
    })
}

const LARGE: &str =
    "DeleteRange Leader LeaseTimeToLive Observe Put Range RangeStream RoleGet Snapshot Txn Watch";

#[test]
fn grpc() {
    assert_eq!(examine("routes-grpc", requests::grpc()), LARGE);
}

#[test]
fn json_over_http1() {
    assert_eq!(
        examine("routes-http1", requests::gateway(clients::Transport::Http1)),
        LARGE.replace(" RangeStream", "")
    );
}

#[test]
fn json_over_http2() {
    assert_eq!(
        examine("routes-http2", requests::gateway(clients::Transport::Http2)),
        LARGE.replace(" RangeStream", "")
    );
}

#[test]
fn json_over_websockets() {
    assert_eq!(
        examine("routes-websocket", requests::gateway(clients::Transport::WebSocket)),
        LARGE.replace(" RangeStream", "")
    );
}

#[test]
fn plain_http() {
    assert_eq!(examine("routes-plain", requests::plain()), "/metrics /v2/keys");
}

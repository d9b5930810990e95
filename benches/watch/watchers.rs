//! The workloads: many watchers, many watchers of one key, and clients that do not read.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use futures_util::StreamExt;
use futures_util::stream::iter;

use super::figure::figure;
use super::load::{Delays, percentile, put, put_steadily, watch_key};
use super::server::{Server, Stream};

const WATCHERS: usize = 10_000;
const CONNECTIONS: usize = 100;

/// Opens 10,000 watchers over 100 connections. Each key has ten watchers, on ten connections if `spread`,
/// else on one.
pub async fn open_watchers(server: &Server, spread: bool) -> Vec<Stream> {
    let mut streams = Vec::new();
    for connection in 0..CONNECTIONS {
        let key =
            |n: usize| if spread { (n * CONNECTIONS + connection) / 10 } else { connection * 10 + n / 10 };
        let creates = (0..WATCHERS / CONNECTIONS).map(|n| watch_key(&format!("key{:04}", key(n))));
        streams.push(server.watch(creates.collect()).await);
    }
    streams
}

/// 10,000 watchers as in [`open_watchers`], and 1,000 puts a second in bursts of `burst`.
pub async fn many_watchers(program: &str, spread: bool, burst: u64) {
    const PUTS: u64 = 10_000;
    let server = Server::start(program, "many").await;
    // The first watcher makes the process load code, which must not count as memory of watchers.
    let _first = server.watch(vec![watch_key("none")]).await;
    OsRuntime::sleep(Duration::from_millis(500)).await;
    let before = server.resident();
    let streams = open_watchers(&server, spread).await;
    OsRuntime::sleep(Duration::from_millis(500)).await;
    let idle = (server.resident() - before) / WATCHERS as i64;
    let delays = Delays::new();
    let readers: Vec<_> = streams.into_iter().map(|stream| delays.follow(stream)).collect();
    let cpu = server.process.cpu();
    put_steadily(&server, &delays, PUTS, burst).await;
    delays.wait_for(PUTS * 10).await;
    let spent = server.process.cpu() - cpu;
    drop(server);
    let mut all = Vec::new();
    for reader in readers {
        all.extend(reader.await.expect("a reader"));
    }
    let cpu_us = spent.as_secs_f64() * 1e6 / all.len() as f64;
    match (burst, spread) {
        (1, _) => figure("CPU per event, single puts, µs", cpu_us),
        (_, false) => figure("CPU per event, bursts, µs", cpu_us),
        (_, true) => {
            figure("The same on ten connections, µs", cpu_us);
            figure("Watch p99 under that load, ms", percentile(&mut all, 0.99));
            figure("Bytes per idle watcher", idle as f64);
        }
    }
}

/// 1,000 watchers of one key on ten streams, and 1,000 puts.
pub async fn one_key(program: &str) {
    const PUTS: u64 = 1000;
    let server = Server::start(program, "one").await;
    let mut streams = Vec::new();
    for _ in 0..10 {
        streams.push(server.watch((0..100).map(|_| watch_key("key")).collect()).await);
    }
    let delays = Delays::new();
    let readers: Vec<_> = streams.into_iter().map(|stream| delays.follow(stream)).collect();
    let kv = KvClient::new(server.channel().await);
    let cpu = server.process.cpu();
    let puts = (0..PUTS).map(|_| {
        let (mut kv, value) = (kv.clone(), delays.value(256));
        async move { kv.put(put("key", &value)).await.expect("a put") }
    });
    iter(puts).buffered(8).for_each(|_| async {}).await;
    delays.wait_for(PUTS * 1000).await;
    let spent = server.process.cpu() - cpu;
    drop(server);
    let mut events = 0;
    for reader in readers {
        events += reader.await.expect("a reader").len();
    }
    figure("CPU per event, 1,000 watchers of one key, µs", spent.as_secs_f64() * 1e6 / events as f64);
}

/// 100 watch streams whose clients do not read, one whose client reads, and 5,000 puts of 10 KiB.
pub async fn slow_readers(program: &str) {
    const PUTS: u64 = 5000;
    let server = Server::start(program, "slow").await;
    let create = || pb::WatchCreateRequest { prev_kv: true, range_end: "z".into(), ..watch_key("a") };
    let mut slow = Vec::new();
    for _ in 0..100 {
        slow.push(server.watch(vec![create()]).await);
    }
    let delays = Delays::new();
    let _reader = delays.follow(server.watch(vec![create()]).await);
    let kv = KvClient::new(server.channel().await);
    let (before, mut most) = (server.resident(), 0);
    for batch in 0..PUTS / 50 {
        let puts = (0..50).map(|n| {
            let (mut kv, value) = (kv.clone(), delays.value(10 * 1024));
            async move { kv.put(put(&format!("k{}", (batch * 50 + n) % 50), &value)).await.expect("a put") }
        });
        iter(puts).buffered(8).for_each(|_| async {}).await;
        most = most.max(server.resident() - before);
    }
    delays.wait_for(PUTS).await;
    let growth = most.max(server.resident() - before);
    let mut caught_up = slow.pop().expect("a slow stream");
    let mut events = 0;
    while events < PUTS {
        events += caught_up.next().await.expect("a response").events.len() as u64;
    }
    let compaction = pb::CompactionRequest { revision: PUTS as i64, physical: false };
    kv.clone().compact(compaction).await.expect("a compaction");
    for mut stream in slow {
        while let Some(response) = stream.next().await {
            if response.canceled {
                assert_eq!(response.compact_revision, PUTS as i64);
                break;
            }
        }
    }
    figure("Memory for 100 unread streams, MiB", (growth >> 20) as f64);
}

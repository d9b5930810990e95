//! Latency of puts during a compaction.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::request_op::Request as Op;

use super::figure::figure;
use super::quantile_ms;
use super::server::Server;

const RECORDS: usize = 1_000_000;
const KEYS: usize = 50_000;
const CLIENTS: usize = 16;

fn put(n: usize) -> pb::PutRequest {
    let key = format!("key-{:012}", n % KEYS).into();
    pb::PutRequest { key, value: vec![b'v'; 128].into(), ..Default::default() }
}

/// Writes a million records. Returns the newest revision.
async fn load(server: &Server) -> i64 {
    let (mut kv, mut revision) = (KvClient::new(server.channel().await), 0);
    for first in (0..RECORDS).step_by(100) {
        let op = |n| pb::RequestOp { request: Some(Op::RequestPut(put(n))) };
        let request =
            pb::TxnRequest { success: (first..first + 100).map(op).collect(), ..Default::default() };
        revision = kv.txn(request).await.expect("puts").into_inner().header.expect("a header").revision;
    }
    revision
}

/// Sends puts until `end` completes. Returns their latencies, sorted.
async fn puts(server: &Server, end: impl Future<Output = ()>) -> Vec<Duration> {
    let channel = server.channel().await;
    let ended = AtomicBool::new(false);
    let clients = (0..CLIENTS).map(|client| {
        let mut kv = KvClient::new(channel.clone());
        let ended = &ended;
        async move {
            let mut delays = Vec::new();
            let mut n = client;
            while !ended.load(Ordering::Relaxed) {
                let begin = OsRuntime::now();
                kv.put(put(n)).await.expect("a put");
                delays.push(OsRuntime::now() - begin);
                n += CLIENTS;
                OsRuntime::sleep(Duration::from_millis(2)).await;
            }
            delays
        }
    });
    let stop = async {
        end.await;
        ended.store(true, Ordering::Relaxed);
    };
    let (delays, ()) = futures_util::future::join(futures_util::future::join_all(clients), stop).await;
    let mut delays: Vec<Duration> = delays.into_iter().flatten().collect();
    delays.sort();
    delays
}

pub async fn run(server: &Server) {
    let mut revision = load(server).await;
    OsRuntime::sleep(Duration::from_secs(3)).await;
    let compaction = async {
        let mut kv = KvClient::new(server.channel().await);
        // A physical compaction returns when all records are removed, or fails with a timeout. After a timeout, a
        // compaction at the next revision waits for the rest.
        while kv.compact(pb::CompactionRequest { revision, physical: true }).await.is_err() {
            revision += 1;
        }
    };
    let delays = puts(server, compaction).await;
    figure("Put p99 while a million records are compacted, ms", quantile_ms(&delays, 0.99));
}

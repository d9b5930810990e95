//! Puts at a steady rate, and the delays of their watch events.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::OsRuntime;
use etched::runtime::{Instant, Runtime, Task};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use futures_util::StreamExt;
use futures_util::stream::iter;

use super::server::{Server, Stream};

/// A put of `value` to `key`.
pub fn put(key: &str, value: &str) -> pb::PutRequest {
    let (key, value) = (key.to_string().into(), value.to_string().into());
    pb::PutRequest { key, value, ..Default::default() }
}

/// Creates a watcher of `key`.
pub fn watch_key(key: &str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: key.to_string().into(), ..Default::default() }
}

/// Measures the time from a put to its events. The value of each put begins with the time of the put.
pub struct Delays {
    begin: Instant,
    /// Number of events received.
    received: Arc<AtomicU64>,
}

impl Delays {
    pub fn new() -> Self {
        Delays { begin: OsRuntime::now(), received: Arc::default() }
    }

    /// Reads `stream` to its end. Returns the delays in microseconds.
    pub fn follow(&self, mut stream: Stream) -> Task<Vec<u64>> {
        let (begin, received) = (self.begin, self.received.clone());
        OsRuntime::spawn("reader", async move {
            let mut delays = Vec::new();
            while let Some(response) = stream.next().await {
                let now = (OsRuntime::now() - begin).as_micros() as u64;
                for event in &response.events {
                    let value = &event.kv.as_ref().expect("a record").value;
                    let sent =
                        std::str::from_utf8(&value[..12]).ok().and_then(|text| text.parse::<u64>().ok());
                    delays.push(now.saturating_sub(sent.expect("a time")));
                    received.fetch_add(1, Ordering::Relaxed);
                }
            }
            delays
        })
    }

    /// A value of `bytes` bytes that begins with the current time.
    pub fn value(&self, bytes: usize) -> String {
        format!("{:012}{}", (OsRuntime::now() - self.begin).as_micros(), "x".repeat(bytes.saturating_sub(12)))
    }

    /// Waits until `count` events were received, at most a minute.
    pub async fn wait_for(&self, count: u64) {
        for _ in 0..6000 {
            if self.received.load(Ordering::Relaxed) >= count {
                return;
            }
            OsRuntime::sleep(Duration::from_millis(10)).await;
        }
        panic!("only {} of {count} events were received", self.received.load(Ordering::Relaxed));
    }
}

/// The quantile `part` of `delays`, in milliseconds.
pub fn percentile(delays: &mut [u64], part: f64) -> f64 {
    delays.sort_unstable();
    delays[((delays.len() - 1) as f64 * part) as usize] as f64 / 1000.0
}

/// Put number `n` of a load. The keys are spread over 1,000.
pub async fn put_one(mut kv: KvClient<GrpcChannel>, delays: &Delays, n: u64) {
    let key = format!("key{:04}", n * 7919 % 1000);
    kv.put(put(&key, &delays.value(256))).await.expect("a put");
}

/// 1,000 puts a second, `burst` at a time.
pub async fn put_steadily(server: &Server, delays: &Delays, count: u64, burst: u64) {
    let kv = KvClient::new(server.channel().await);
    let begin = OsRuntime::now();
    let puts = (0..count).map(|n| {
        let kv = kv.clone();
        async move {
            let due = Duration::from_millis(n / burst * burst);
            OsRuntime::sleep(due.saturating_sub(OsRuntime::now() - begin)).await;
            put_one(kv, delays, n).await;
        }
    });
    iter(puts).buffered(64).for_each(|()| async {}).await;
}

//! Large range reads: their memory, and the delay of watch events while they run. The clients count
//! the bytes of the responses without decoding them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use etched::internals::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::runtime::Runtime;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::{StreamExt, stream};
use http_body_util::BodyExt;
use prost::Message;
use tower::Service;

use super::figure::figure;
use super::quantile_ms;
use super::server::{MIB, Server};

/// Lists all keys with `prefix`. Returns the size of the response, `None` if it is incomplete.
async fn list(mut channel: GrpcChannel, prefix: &str) -> Option<usize> {
    let mut range_end = prefix.as_bytes().to_vec();
    *range_end.last_mut().expect("a prefix") += 1;
    let request =
        pb::RangeRequest { key: prefix.to_owned().into(), range_end: range_end.into(), ..Default::default() };
    let message = request.encode_to_vec();
    let framed = [&[0, 0, 0, 0, message.len() as u8], message.as_slice()].concat();
    let body = tonic::body::Body::new(http_body_util::Full::new(bytes::Bytes::from(framed)));
    let request = http::Request::post("/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .body(body)
        .expect("a request");
    let mut response = channel.call(request).await.ok()?.into_body();
    let (mut bytes, mut ended) = (0, false);
    while let Some(frame) = response.frame().await {
        let frame = frame.ok()?;
        bytes += frame.data_ref().map_or(0, bytes::Bytes::len);
        ended |= frame.trailers_ref().is_some_and(|trailers| trailers["grpc-status"] == "0");
    }
    ended.then_some(bytes)
}

/// Four clients list 256 MiB of keys at once.
pub async fn memory(server: &Server, value_bytes: usize) {
    server.fill("big/", 256 * MIB, value_bytes).await;
    OsRuntime::sleep(Duration::from_secs(2)).await;
    std::fs::write(server.process.proc_path("clear_refs"), "5").expect("the peak is reset");
    let (before, mut clients) = (server.status_mib("VmRSS"), Vec::new());
    for _ in 0..4 {
        clients.push(list(server.channel().await, "big/"));
    }
    let sizes = futures_util::future::join_all(clients).await;
    assert!(sizes.iter().all(|bytes| *bytes > Some(256 * MIB)), "all responses are complete");
    let extra_mib = server.status_mib("VmHWM").saturating_sub(before);
    figure("Extra memory while four clients list 256 MiB, MiB", extra_mib as f64);
}

/// Stops its readers when dropped.
struct Readers(Arc<AtomicBool>);

impl Drop for Readers {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Starts `readers` loops that list keys: on the connection `channel`, or on a new connection with its own
/// thread.
fn read(address: &str, channel: Option<&GrpcChannel>, readers: usize) -> Readers {
    let ended = Arc::new(AtomicBool::new(false));
    let run = |channel: &GrpcChannel, ended: &Arc<AtomicBool>| {
        let (channel, ended) = (channel.clone(), ended.clone());
        async move {
            // The server may stop first.
            while !ended.load(Ordering::Relaxed) && list(channel.clone(), "five/").await.is_some() {}
        }
    };
    if let Some(channel) = channel {
        (0..readers).for_each(|_| OsRuntime::spawn("reader", run(channel, &ended)).detach());
        return Readers(ended);
    }
    let (address, flag) = (address.to_owned(), ended.clone());
    OsRuntime::spawn_blocking("readers", move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let channel = GrpcChannel::connect::<OsRuntime>(&OsNet, &address).await.expect("a connection");
            futures_util::future::join_all((0..readers).map(|_| run(&channel, &flag))).await;
        });
    })
    .detach();
    Readers(ended)
}

/// Puts a watched key every 5 ms while `readers` clients list keys. Returns the sorted delays of the events,
/// and the number of puts.
async fn delays(server: &Server, same: bool, readers: usize, seconds: u64) -> (Vec<Duration>, usize) {
    let watching = server.channel().await;
    let create = pb::WatchCreateRequest { key: "tick".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::once(async { create }).chain(stream::pending());
    let mut events = WatchClient::new(watching.clone()).watch(requests).await.expect("a watch").into_inner();
    assert!(events.message().await.expect("a response").expect("a response").created);
    let _readers = read(&server.address, same.then_some(&watching), readers);
    let mut kv = KvClient::new(server.channel().await);
    let end = OsRuntime::now() + Duration::from_secs(seconds);
    let mut delays = Vec::new();
    let received = async {
        while let Ok(Some(response)) = events.message().await {
            for event in response.events {
                let sent = event.kv.expect("a record").value;
                let sent = u64::from_be_bytes(sent.as_ref().try_into().expect("a time"));
                delays.push(Duration::from_nanos(OsRuntime::now().0 - sent));
            }
        }
    };
    let puts = async {
        let mut count = 0;
        while OsRuntime::now() < end {
            let value = OsRuntime::now().0.to_be_bytes().to_vec();
            let put = pb::PutRequest { key: "tick".into(), value: value.into(), ..Default::default() };
            kv.put(put).await.expect("a put");
            count += 1;
            OsRuntime::sleep(Duration::from_millis(5)).await;
        }
        OsRuntime::sleep(Duration::from_secs(1)).await;
        count
    };
    let count = match etched::runtime::select(puts, received).await {
        etched::runtime::Either::First(count) => count,
        etched::runtime::Either::Second(()) => panic!("the watch ended"),
    };
    delays.sort();
    (delays, count)
}

/// Delays of watch events while 10 clients list 5 MB each in a loop, on the connection of the watch or on
/// another one.
pub async fn watch(server: &Server, seconds: u64) {
    server.fill("five/", 5_000_000, 1000).await;
    for (name, same) in
        [("Watch p99 beside ten 5 MB lists, ms", false), ("The same on their connection, ms", true)]
    {
        let (delays, puts) = delays(server, same, 10, seconds).await;
        assert_eq!(delays.len(), puts, "each put has an event");
        figure(name, quantile_ms(&delays, 0.99));
    }
}

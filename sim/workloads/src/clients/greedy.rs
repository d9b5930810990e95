//! A client that begins more than it finishes: ranges that it does not read, and puts whose end it does not send.
//! The members serve the others meanwhile, and release everything when it disconnects.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use etched::api::client::GrpcChannel;
use etched::runtime::{Runtime, Task, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use futures_util::stream::{self, StreamExt};
use http_body_util::StreamBody;
use http_body_util::combinators::BoxBody;
use hyper::body::Frame;
use sim_member::client;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};
use tonic::Streaming;
use tonic::body::Body;
use tower::Service;

use crate::cluster::CLIENT_PORT;
use crate::run_context::RunContext;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_millis(1000);
/// The client's flow-control window, smaller than any response.
const WINDOW_BYTES: u32 = 10;

/// A greedy client that connects to one member after the other until the run is over.
pub async fn run(context: RunContext, node: NodeId, _number: u64) {
    let mut random = RandomStream::new(context.world.seed(), "greedy client", node.0, 0, 0);
    let net = client::plain(context.world.net_of(node));
    while !context.is_over() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(500))).await;
        let Some(member) = random.pick(&context.members) else { return };
        let address = member.address(CLIENT_PORT);
        let dial = client::connect_with_window(&net, &address, WINDOW_BYTES);
        let Some(Ok(channel)) = timeout::<SimRuntime, _>(CONNECT_TIMEOUT, dial).await else { continue };
        let (mut unread, mut unsent) = (Vec::new(), Vec::new());
        for _ in 0..random.between(1, 50) {
            if random.coin() {
                unsent.push(begin_put(channel.clone(), random.below(10_000) as usize));
            } else {
                unread.extend(begin_range(channel.clone()).await);
            }
        }
        SimRuntime::sleep(Duration::from_millis(random.below(3000))).await;
    }
}

async fn begin_range(channel: GrpcChannel) -> Option<Streaming<pb::RangeStreamResponse>> {
    let all = Bytes::from_static(&[0]);
    let request =
        pb::RangeRequest { key: all.clone(), range_end: all, serializable: true, ..Default::default() };
    let mut client = KvClient::new(channel);
    let response = timeout::<SimRuntime, _>(CALL_TIMEOUT, client.range_stream(request)).await;
    Some(response?.ok()?.into_inner())
}

/// Announces a message of 60 KB and sends `sent_bytes` of it.
fn begin_put(mut channel: GrpcChannel, sent_bytes: usize) -> Task<()> {
    let start = [&[0, 0, 0, 0xea, 0x60][..], &vec![0; sent_bytes]].concat();
    let start = Ok::<_, Infallible>(Frame::data(Bytes::from(start)));
    let body = StreamBody::new(stream::iter([start]).chain(stream::pending()));
    SimRuntime::spawn("unfinished put", async move {
        let request = http::Request::post("/etcdserverpb.KV/Put").header("content-type", "application/grpc");
        if let Ok(request) = request.body(Body::new(BoxBody::new(body))) {
            // Fails when the connection ends.
            let _ = channel.call(request).await;
        }
    })
}

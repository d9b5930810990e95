//! A client that watches all keys on every member and never reads an event. It stays connected after all other clients
//! have ended, and the members must return their disk space nevertheless.

use std::time::Duration;

use bytes::Bytes;
use etched::api::client::GrpcChannel;
use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt};
use sim_member::client;
use sim_world::{NodeId, SimRuntime};
use tonic::Streaming;

use crate::cluster::CLIENT_PORT;
use crate::run_context::RunContext;

const RETRY: Duration = Duration::from_secs(1);
/// Smaller than any response.
const WINDOW_BYTES: u32 = 10;
/// Enough for small events to fill the stream's send buffer, after which they wait in the member's queue.
const WATCHES: usize = 32;

/// Runs until it is killed.
pub async fn run(context: RunContext, node: NodeId) {
    let _streams = join_all(context.members.iter().map(|member| watch(&context, node, *member))).await;
    std::future::pending().await
}

type Stream = (WatchClient<GrpcChannel>, Streaming<pb::WatchResponse>);

/// Opens a stream to each process of `member` until the run is over, and returns the last one.
async fn watch(context: &RunContext, node: NodeId, member: NodeId) -> Option<Stream> {
    let (mut stream, mut watched) = (None, None);
    while !context.is_over() {
        let process = context.world.incarnation(member);
        if stream.is_none() || process != watched {
            stream = timeout::<SimRuntime, _>(RETRY, open(context, node, member)).await.flatten();
            watched = process;
        }
        SimRuntime::sleep(RETRY).await;
    }
    stream
}

async fn open(context: &RunContext, node: NodeId, member: NodeId) -> Option<Stream> {
    let (net, address) = (client::plain(context.world.net_of(node)), member.address(CLIENT_PORT));
    let channel = client::connect_with_window(&net, &address, WINDOW_BYTES).await.ok()?;
    let (mut client, all) = (WatchClient::new(channel), Bytes::from_static(&[0]));
    let create =
        pb::WatchCreateRequest { key: all.clone(), range_end: all, prev_kv: true, ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = stream::iter(vec![request; WATCHES]).chain(stream::pending());
    let responses = client.watch(requests).await.ok()?.into_inner();
    Some((client, responses))
}

//! Streams without traffic, which a member must end when it stops serving.

use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::runtime::timeout;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use etched_proto::health::health_check_response::ServingStatus;
use etched_proto::health::health_client::HealthClient;
use etched_proto::{etcdserverpb as pb, health};
use futures_util::{StreamExt, stream};
use sim_member::client;
use sim_world::{NodeId, SimRuntime, World};
use tonic::{Response, Status, Streaming};

use crate::cluster::{CLIENT_PORT, certificates};

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Connects `machine` to a member by gRPC. The gateway has no health service.
pub async fn connect(world: &World, machine: NodeId, member: NodeId) -> Option<GrpcChannel> {
    let (net, address) =
        (certificates::client_net(world, machine), certificates::address(world, member, CLIENT_PORT));
    timeout::<SimRuntime, _>(CONNECT_TIMEOUT, client::connect(&net, &address)).await?.ok()
}

/// Watches a key that nobody writes, and returns how the stream ends.
pub async fn watch(channel: GrpcChannel) -> Status {
    let create = pb::WatchCreateRequest { key: b"idle".as_slice().into(), ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    end_of(WatchClient::new(channel).watch(stream::iter([request]).chain(stream::pending())).await).await
}

/// The same for a stream of keep-alives.
pub async fn keep_alive(channel: GrpcChannel) -> Status {
    end_of(LeaseClient::new(channel).lease_keep_alive(stream::pending::<pb::LeaseKeepAliveRequest>()).await)
        .await
}

async fn end_of<T>(opened: Result<Response<Streaming<T>>, Status>) -> Status {
    let read = async {
        let mut messages = opened?.into_inner();
        while messages.message().await?.is_some() {}
        Ok(())
    };
    read.await.err().unwrap_or_else(|| Status::ok("no error"))
}

/// Whether the health service reports SERVING and then NOT_SERVING before it ends the stream.
pub async fn reports_not_serving(channel: GrpcChannel) -> bool {
    let Ok(opened) = HealthClient::new(channel).watch(health::HealthCheckRequest::default()).await else {
        return false;
    };
    let (mut messages, mut reported) = (opened.into_inner(), Vec::new());
    while let Ok(Some(message)) = messages.message().await {
        reported.push(message.status());
    }
    reported == [ServingStatus::Serving, ServingStatus::NotServing]
}

//! How a client's calls reach a member: as gRPC, or as JSON through the gateway. The workloads and their checks do not
//! know which.

mod gateway;
pub mod json;
pub mod plain;
pub mod routes;

use std::task::{Context, Poll};
use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::runtime::timeout;
use etched::transport::tls::SecureNet;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use http::{Request, Response};
use sim_member::client;
use sim_world::{NodeId, SimRuntime};
use tonic::body::Body;
use tower::{BoxError, Service};

use crate::run_context::RunContext;
use gateway::Gateway;
use plain::HttpClient;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// The flow-control window of a client that reads its responses.
pub const WINDOW_BYTES: u32 = 1024 * 1024;

/// A channel for tonic's generated clients. Clones share its connections.
#[derive(Clone)]
pub enum Channel {
    Grpc(GrpcChannel),
    Gateway(Box<Gateway>),
}

impl Channel {
    /// Connects the client on machine `node` to `address`, with the protocol of that client.
    pub async fn connect(
        run: &RunContext,
        node: NodeId,
        net: &SecureNet<SimRuntime>,
        address: &str,
        window_bytes: u32,
    ) -> Option<Channel> {
        let version = run.gateway_clients().get(&node).copied();
        let dial = async {
            let Some(version) = version else {
                let channel = client::connect_with_window(net, address, window_bytes).await;
                return channel.ok().map(Channel::Grpc);
            };
            let http = HttpClient::connect(net, address, version, window_bytes).await.ok()?;
            Some(Channel::Gateway(Box::new(Gateway { run: run.clone(), http })))
        };
        timeout::<SimRuntime, _>(CONNECT_TIMEOUT, dial).await?
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Response<Body>, BoxError>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        match self {
            Channel::Grpc(channel) => channel.poll_ready(cx).map_err(BoxError::from),
            Channel::Gateway(_) => Poll::Ready(Ok(())),
        }
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self {
            Channel::Grpc(channel) => {
                channel.call(request).map_ok(|response| response.map(Body::new)).err_into().boxed()
            }
            Channel::Gateway(gateway) => Gateway::clone(gateway).call(request).err_into().boxed(),
        }
    }
}

/// `message` with its gRPC prefix.
pub fn framed(message: &impl prost::Message) -> Vec<u8> {
    let bytes = message.encode_to_vec();
    [&[0][..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat()
}

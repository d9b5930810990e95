//! A gRPC channel for tonic's generated clients, on any runtime. Tests, benchmarks and the simulator use it, and the
//! program to find its cluster in the registry of another one.

mod executor;
mod guarded;
mod keys;
mod operator;

pub(crate) use guarded::{GuardedWrite, Page};
pub use keys::{FoundKey, KeysClient, KeysError};
pub(crate) use operator::{CallError, OperatorClient, Token};

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::{Request, Response, Uri, uri};
use hyper::body::Incoming;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use tonic::body::Body;
use tower::Service;

use crate::runtime::{Net, Runtime};
use crate::types::Url;
use executor::Executor;

/// Response data that a member may send on one stream before the client reads it.
const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;

/// The reason why a connection failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct GrpcChannelError(String);

/// One HTTP/2 connection to a member; clones share it.
#[derive(Clone)]
pub struct GrpcChannel {
    sender: SendRequest<Body>,
    authority: uri::Authority,
}

impl GrpcChannel {
    /// Connects to `address`, in the form that `net` accepts. Has no timeout of its own.
    pub async fn connect<R: Runtime>(net: &impl Net, address: &str) -> Result<Self, GrpcChannelError> {
        Self::with_window::<R>(net, address, STREAM_WINDOW_BYTES).await
    }

    /// Like [`GrpcChannel::connect`], with a flow-control window of `window` bytes for each stream.
    pub async fn with_window<R: Runtime>(
        net: &impl Net,
        address: &str,
        window: u32,
    ) -> Result<Self, GrpcChannelError> {
        let failed = |reason: String| GrpcChannelError(format!("cannot connect to {address}: {reason}"));
        let host =
            Some(Url::of_address(address)).filter(|url| !url.is_unix).map_or("localhost", |url| url.place);
        let authority: uri::Authority = host.parse().map_err(|error| failed(format!("{error}")))?;
        let stream = net.dial(address).await.map_err(|error| failed(error.to_string()))?;
        let (sender, connection) = Builder::new(Executor::<R>::default())
            .initial_stream_window_size(window)
            .initial_connection_window_size(4 * 1024 * 1024)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| failed(error.to_string()))?;
        let connection = async move {
            // Requests report the error.
            let _ = connection.await;
        };
        R::spawn_raw("grpc channel", Box::pin(connection)).detach();
        Ok(GrpcChannel { sender, authority })
    }
}

impl Service<Request<Body>> for GrpcChannel {
    type Response = Response<Incoming>;
    type Error = GrpcChannelError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Incoming>, GrpcChannelError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), GrpcChannelError>> {
        self.sender.poll_ready(cx).map_err(|error| GrpcChannelError(error.to_string()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let mut parts = std::mem::take(request.uri_mut()).into_parts();
        parts.scheme = Some(uri::Scheme::HTTP);
        parts.authority = Some(self.authority.clone());
        let uri = Uri::from_parts(parts);
        let mut sender = self.sender.clone();
        Box::pin(async move {
            *request.uri_mut() = uri.map_err(|error| GrpcChannelError(error.to_string()))?;
            sender.send_request(request).await.map_err(|error| GrpcChannelError(error.to_string()))
        })
    }
}

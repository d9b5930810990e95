//! The product's gRPC client. Every request of a run passes through its HTTP/2 stack, which is optimised here.

use etched::api::client::{GrpcChannel, GrpcChannelError, KeysClient, KeysError};
use etched::transport::tls::{SecureNet, TlsSettings};
use futures_util::future::BoxFuture;
use sim_world::{SimNet, SimRuntime};

type Connecting<'a> = BoxFuture<'a, Result<GrpcChannel, GrpcChannelError>>;

/// `net` without TLS.
pub fn plain(net: SimNet) -> SecureNet<SimRuntime> {
    SecureNet::new(net, TlsSettings::default()).expect("the default settings name no files")
}

pub fn connect<'a>(net: &'a SecureNet<SimRuntime>, address: &'a str) -> Connecting<'a> {
    Box::pin(GrpcChannel::connect::<SimRuntime>(net, address))
}

/// Connects with a flow-control window of `window_bytes` for each stream.
pub fn connect_with_window<'a>(
    net: &'a SecureNet<SimRuntime>,
    address: &'a str,
    window_bytes: u32,
) -> Connecting<'a> {
    Box::pin(GrpcChannel::with_window::<SimRuntime>(net, address, window_bytes))
}

pub fn connect_keys<'a>(
    net: &'a SecureNet<SimRuntime>,
    address: &'a str,
) -> BoxFuture<'a, Result<KeysClient, KeysError>> {
    Box::pin(KeysClient::connect::<SimRuntime>(net, address, None))
}

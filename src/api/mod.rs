//! The client API: gRPC over HTTP/2, and the JSON gateway, metrics, health checks and `/version` over HTTP/1.1 or
//! HTTP/2, on one port.
//! Translates and limits requests; the node decides.
//!
//! Each layer uses only the ones above it in this list:
//! - `http`: connections. Knows neither gRPC nor etcd.
//! - `convert`: protobuf messages from and to the types of the node.
//! - `spans`: distributed tracing.
//! - `grpc`: metadata, message framing, deadlines and statuses. Knows no service.
//! - `services`: one module for each service.
//! - `gateway`: requests in JSON as gRPC requests.
//! - `v2`: etcd's v2 API.
//! - `router`: finds the service of a request.
//! - `web_pages`: which requests of browsers are served.
//! - `plain_http`: what only concerns HTTP requests other than gRPC.
//! - `monitoring_port`: the same for a port with only metrics and health checks.
//! - `listener`: accepts connections.

pub mod client;
pub mod convert;
mod gateway;
mod grpc;
pub(crate) mod http;
mod listener;
mod monitoring_port;
mod plain_http;
mod router;
mod services;
mod spans;
#[cfg(test)]
mod tests;
mod v2;
mod web_pages;

use std::time::Duration;

/// For the fuzzer.
#[cfg(mutants)]
pub use self::http::h2_rewriter::Rewriter as AuthorityRewriter;
pub use listener::{serve, serve_monitoring};
pub(crate) use spans::{SpanSettings, Spans};

/// Limits of client connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerOptions {
    /// Maximum number of open streams of a connection (etcd:M10).
    pub max_concurrent_streams: u32,
    /// Minimum time between pings of a client (`--grpc-keepalive-min-time`, etcd:M9).
    pub keep_alive_min_time_ms: u64,
    /// Time without a frame from a client after which the server pings it (`--grpc-keepalive-interval`).
    pub keep_alive_interval_ms: u64,
    /// Time without a frame after a ping after which the connection is closed (`--grpc-keepalive-timeout`).
    pub keep_alive_timeout_ms: u64,
    /// Time for the first bytes of a connection, and then for the rest of the client's part of the handshake:
    /// the HTTP/2 preface and the header of the first frame, or the headers of an HTTP/1.1 request.
    pub preface_timeout_ms: u64,
    /// Maximum number of connections of all client listeners of a member, or of one listener for metrics. Beyond it,
    /// connections without a request give way to new ones.
    pub max_connections: usize,
    /// Whether there is a JSON gateway (`--enable-grpc-gateway`).
    pub has_gateway: bool,
    /// What the listener serves.
    pub offer: Offer,
    /// Whether the member has ports for HTTP alone (`--listen-client-http-urls`).
    pub has_http_ports: bool,
    /// Web sites whose scripts may use the HTTP endpoints (`--cors`); `*` for all.
    pub cors_origins: Vec<String>,
    /// Whether anybody who reaches the server may take a CPU profile (`--enable-pprof`).
    pub has_profiles: bool,
    /// Hosts that plain HTTP requests may name as this server (`--host-whitelist`); `*` for all. Without any, only
    /// browsers are restricted.
    pub allowed_hosts: Vec<String>,
    /// The hosts in `--advertise-client-urls`.
    pub own_hosts: Vec<String>,
}

/// What a listener for clients serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offer {
    /// gRPC and HTTP.
    Everything,
    /// No gRPC (`--listen-client-http-urls`).
    Http,
    /// No gRPC either, and without TLS no keys, because all other ports require a client certificate.
    HttpWithCertificate,
}

impl ServerOptions {
    fn preface_timeout(&self) -> Duration {
        Duration::from_millis(self.preface_timeout_ms)
    }

    /// `None` where etcd does not limit pings, because Go's HTTP server has the connection and not gRPC's (etcd:M9).
    fn min_ping_interval(&self, is_encrypted: bool) -> Option<Duration> {
        let is_limited = self.offer == Offer::Everything && (!is_encrypted || self.has_http_ports);
        is_limited.then(|| Duration::from_millis(self.keep_alive_min_time_ms))
    }
}

impl Default for ServerOptions {
    fn default() -> Self {
        ServerOptions {
            max_concurrent_streams: u32::MAX,
            keep_alive_min_time_ms: 5000,
            keep_alive_interval_ms: 2 * 3600 * 1000,
            keep_alive_timeout_ms: 20_000,
            preface_timeout_ms: 300_000,
            max_connections: usize::MAX,
            has_gateway: true,
            offer: Offer::Everything,
            has_http_ports: false,
            cors_origins: Vec::new(),
            has_profiles: false,
            allowed_hosts: Vec::new(),
            own_hosts: Vec::new(),
        }
    }
}

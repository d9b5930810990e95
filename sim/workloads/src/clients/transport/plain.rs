//! A plain HTTP client, for both versions.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use etched::api::client::GrpcChannel;
use etched::runtime::{Instant, Net, Runtime};
use etched::transport::tls::SecureNet;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, Stream, StreamExt, TryFutureExt};
use http::{HeaderMap, HeaderValue, Request, Response, Version, header};
use http_body_util::{BodyExt, Full, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use sim_member::client;
use sim_world::{SimRuntime, lock};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

/// How long an HTTP/1.1 connection is kept for the next request. Members keep it longer.
const KEEP_IDLE: Duration = Duration::from_secs(1);

/// A client of one address. Clones share its connections.
#[derive(Clone)]
pub enum HttpClient {
    One(Arc<Pool>),
    Two(GrpcChannel),
}

/// HTTP/1.1 connections. Each carries one request at a time.
pub struct Pool {
    net: SecureNet<SimRuntime>,
    address: String,
    /// With the time of their last request.
    open: Mutex<Vec<(SendRequest<Body>, Instant)>>,
}

/// A complete response.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    /// Headers and trailers.
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl HttpClient {
    /// Connects, without a timeout. `window_bytes` applies to HTTP/2.
    pub async fn connect(
        net: &SecureNet<SimRuntime>,
        address: &str,
        version: Version,
        window_bytes: u32,
    ) -> io::Result<HttpClient> {
        if version == Version::HTTP_2 {
            let channel = client::connect_with_window(net, address, window_bytes).await;
            return channel.map(HttpClient::Two).map_err(broken);
        }
        let pool = Pool { net: net.clone(), address: address.to_owned(), open: Mutex::default() };
        let first = pool.dial().await?;
        lock(&pool.open).push((first, SimRuntime::now()));
        Ok(HttpClient::One(Arc::new(pool)))
    }

    /// Sends a request and waits for the head of its response.
    pub fn send(&self, request: Request<Body>) -> BoxFuture<'static, io::Result<Response<Incoming>>> {
        match self.clone() {
            HttpClient::One(pool) => pool.send(request).boxed(),
            HttpClient::Two(mut channel) => channel.call(request).map_err(broken).boxed(),
        }
    }

    /// Sends a request and reads all of its response.
    pub fn fetch(&self, request: Request<Body>) -> BoxFuture<'static, io::Result<Reply>> {
        self.send(request).and_then(Reply::read).boxed()
    }
}

impl Pool {
    async fn dial(&self) -> io::Result<SendRequest<Body>> {
        let stream = self.net.dial(&self.address).await?;
        let (mut sender, connection) = handshake(TokioIo::new(stream)).await.map_err(broken)?;
        // Requests report the error.
        SimRuntime::spawn("http connection", connection.map(drop)).detach();
        sender.ready().await.map_err(broken)?;
        Ok(sender)
    }

    fn take_idle(&self) -> Option<SendRequest<Body>> {
        let mut open = lock(&self.open);
        open.retain(|(_, used)| SimRuntime::now() - *used < KEEP_IDLE);
        let at = open.iter().position(|(sender, _)| sender.is_ready())?;
        Some(open.remove(at).0)
    }

    async fn send(self: Arc<Self>, mut request: Request<Body>) -> io::Result<Response<Incoming>> {
        let mut sender = match self.take_idle() {
            Some(sender) => sender,
            None => self.dial().await?,
        };
        let host = self.address.rsplit('/').next().unwrap_or_default();
        request.headers_mut().entry(header::HOST).or_insert(HeaderValue::from_str(host).map_err(broken)?);
        let response = sender.send_request(request).await.map_err(broken)?;
        lock(&self.open).push((sender, SimRuntime::now()));
        Ok(response)
    }
}

impl Reply {
    /// Reads the rest of a response.
    pub async fn read(response: Response<Incoming>) -> io::Result<Reply> {
        let (mut head, body) = response.into_parts();
        let body = body.collect().await.map_err(broken)?;
        head.headers.extend(body.trailers().cloned().unwrap_or_default());
        Ok(Reply { status: head.status.as_u16(), headers: head.headers, body: body.to_bytes() })
    }

    pub fn text(&self) -> &str {
        str::from_utf8(&self.body).unwrap_or("(not UTF-8)")
    }

    /// The value of a header; empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// The status of a gRPC call.
    pub fn grpc_status(&self) -> Status {
        Status::from_header_map(&self.headers).unwrap_or_else(|| Status::unknown("(no status)"))
    }
}

/// The error of a connection.
pub fn broken(error: impl std::fmt::Debug) -> io::Error {
    io::Error::other(format!("{error:?}"))
}

/// A request from constants.
pub fn request(method: &str, target: &str, headers: &[(&str, &str)], body: Body) -> Request<Body> {
    let request = Request::builder().method(method).uri(target);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(body).expect("a valid request")
}

pub fn get(target: &str) -> Request<Body> {
    request("GET", target, &[], Body::empty())
}

/// A gRPC request.
pub fn grpc(path: &str, metadata: &[(&str, &str)], body: Body) -> Request<Body> {
    request("POST", path, &[&[("content-type", "application/grpc")], metadata].concat(), body)
}

/// A body that is sent at once.
pub fn whole(bytes: impl Into<Bytes>) -> Body {
    Body::new(Full::new(bytes.into()))
}

/// A body that is sent as its pieces become ready.
pub fn streamed(pieces: impl Stream<Item = Bytes> + Send + 'static) -> Body {
    Body::new(StreamBody::new(pieces.map(|piece| Ok::<_, Status>(Frame::data(piece)))))
}

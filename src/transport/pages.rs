//! HTTP for small pages outside the client API, one request a connection. The peer port serves them beside its frames.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::runtime::Net;
use crate::types::Url;

/// Longest head of a request.
const MAX_HEAD_BYTES: usize = 16 * 1024;
const MAX_HEADERS: usize = 64;
/// Longest response that is read. etcd's metrics have about 200 kB.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;
const CLUSTER_ID: &str = "X-Etcd-Cluster-Id";

pub const JSON: &str = "application/json";

#[derive(Clone, Debug)]
pub struct Page {
    /// Otherwise the status is 503.
    pub is_ok: bool,
    pub content_type: &'static str,
    pub body: String,
}

impl Page {
    pub fn json(body: String) -> Page {
        Page { is_ok: true, content_type: JSON, body }
    }
}

/// Returns the page at a path, which may have a query.
pub type Pages = Arc<dyn Fn(String) -> BoxFuture<'static, Option<Page>> + Send + Sync>;

/// Whether a connection that begins with `bytes` speaks HTTP. No frame begins like this.
pub fn is_request(bytes: &[u8]) -> bool {
    ["GET /", "HEAD /", "POST /", "PUT /"].iter().any(|start| bytes.starts_with(start.as_bytes()))
}

/// Answers the request that begins with `received`.
pub async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut received: Vec<u8>,
    cluster_id: u64,
    page: impl Fn(&str, &str) -> Option<Page>,
) -> io::Result<()> {
    let empty = || Page::json(String::new());
    let (status, Page { content_type, body, .. }) = loop {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        match request.parse(&received) {
            Ok(httparse::Status::Complete(_)) => {
                let target = request.path.unwrap_or_default();
                let (path, query) = target.split_once('?').unwrap_or((target, ""));
                break match page(path, query) {
                    // A member of etcd forwards keep-alives here if it takes this one for its leader. After a 404 it
                    // would tell its client that the lease has expired.
                    _ if request.method != Some("GET") => ("405 Method Not Allowed", empty()),
                    Some(page) if page.is_ok => ("200 OK", page),
                    Some(page) => ("503 Service Unavailable", page),
                    None => ("404 Not Found", empty()),
                };
            }
            Ok(httparse::Status::Partial) if received.len() < MAX_HEAD_BYTES => {}
            _ => break ("400 Bad Request", empty()),
        }
        if stream.read_buf(&mut received).await? == 0 {
            return Ok(());
        }
    };
    let response = format!(
        "HTTP/1.1 {status}\r\nAllow: GET\r\nConnection: close\r\nContent-Type: {content_type}\r\n\
         Content-Length: {}\r\n{CLUSTER_ID}: {cluster_id:x}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub cluster_id: Option<u64>,
    pub body: Vec<u8>,
}

/// Fetches `path` from the server at `url`. Has no time limit. HTTP/1.0 keeps the server from sending chunks.
pub async fn get(net: &impl Net, url: &str, path: &str) -> io::Result<Response> {
    get_with(net, url, path, "").await
}

/// The same with a `body`, which etcd's peer API takes in a GET.
pub async fn get_with(net: &impl Net, url: &str, path: &str, body: &str) -> io::Result<Response> {
    get_on(net.dial(url).await?, url, path, body).await
}

/// The same on a `stream` that leads to `url`.
pub async fn get_on(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    url: &str,
    path: &str,
    body: &str,
) -> io::Result<Response> {
    let host = Some(Url::of_address(url)).filter(|url| !url.is_unix).map_or("localhost", |url| url.place);
    if host.contains(|it: char| it.is_control()) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n{length}\r\n{body}").as_bytes()).await?;
    stream.flush().await?;
    let (mut stream, mut received) = (stream.take(MAX_RESPONSE_BYTES), Vec::new());
    loop {
        received.reserve(16 * 1024);
        let read = stream.read_buf(&mut received).await;
        let has_ended = !matches!(read, Ok(1..));
        match parse(&received, has_ended) {
            Some(response) => return Ok(response),
            None if has_ended => {
                return read.and(Err(io::Error::new(io::ErrorKind::InvalidData, "no HTTP response")));
            }
            None => {}
        }
    }
}

/// `None` unless the response is complete. etcd's peer port may close a connection only seconds after it.
fn parse(received: &[u8], has_ended: bool) -> Option<Response> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head) = response.parse(received).ok()? else { return None };
    let number = |name: &str, radix| {
        let header = response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        u64::from_str_radix(std::str::from_utf8(header.value).ok()?, radix).ok()
    };
    let body = &received[head..];
    let is_complete = number("Content-Length", 10).map_or(has_ended, |length| body.len() as u64 >= length);
    let status = response.code?;
    is_complete.then(|| Response { status, cluster_id: number(CLUSTER_ID, 16), body: body.to_vec() })
}

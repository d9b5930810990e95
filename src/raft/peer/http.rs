//! The pages that etcd serves on its peer port, for scripts and health checks. A connection gets one response.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Longest head of a request.
const MAX_HEAD_BYTES: usize = 16 * 1024;
const MAX_HEADERS: usize = 64;

/// Whether a connection that begins with `bytes` speaks HTTP. No frame begins like this.
pub(super) fn is_request(bytes: &[u8]) -> bool {
    ["GET /", "HEAD /", "POST /", "PUT /"].iter().any(|start| bytes.starts_with(start.as_bytes()))
}

/// Answers the request that begins with `received`. `page` returns the JSON of a path.
pub(super) async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut received: Vec<u8>,
    cluster_id: u64,
    page: impl Fn(&str) -> Option<String>,
) -> io::Result<()> {
    let (status, body) = loop {
        let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
        let mut request = httparse::Request::new(&mut headers);
        match request.parse(&received) {
            Ok(httparse::Status::Complete(_)) => {
                break match request.path.and_then(|path| page(path.split('?').next()?)) {
                    Some(json) if request.method == Some("GET") => ("200 OK", json),
                    Some(_) => ("405 Method Not Allowed", String::new()),
                    None => ("404 Not Found", String::new()),
                };
            }
            Ok(httparse::Status::Partial) if received.len() < MAX_HEAD_BYTES => {}
            _ => break ("400 Bad Request", String::new()),
        }
        if stream.read_buf(&mut received).await? == 0 {
            return Ok(());
        }
    };
    let response = format!(
        "HTTP/1.1 {status}\r\nAllow: GET\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nX-Etcd-Cluster-Id: {cluster_id:x}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}

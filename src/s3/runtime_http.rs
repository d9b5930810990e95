//! Requests over HTTP/1.1 connections of a runtime, which are used again while they last.

use std::fmt;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::Uri;
use http::header::HOST;
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
    HttpService,
};

use crate::archive::MAX_OBJECT_BYTES;
use crate::runtime::{Net, Runtime, lock, timeout};
use crate::server::http::hyper_adapter::HyperIo;
use crate::tls::SecureNet;

type Connection = SendRequest<HttpRequestBody>;

/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Connections to one service.
pub(super) struct RuntimeHttp<R: Runtime> {
    net: SecureNet<R>,
    idle: Mutex<Vec<Connection>>,
}

impl<R: Runtime> fmt::Debug for RuntimeHttp<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RuntimeHttp")
    }
}

impl<R: Runtime> RuntimeHttp<R> {
    pub fn new(net: SecureNet<R>) -> Self {
        RuntimeHttp { net, idle: Mutex::default() }
    }

    /// Sends a request, twice if the service has closed an idle connection meanwhile. All requests may be repeated.
    async fn send(&self, mut request: HttpRequest) -> io::Result<HttpResponse> {
        let path = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        let uri = std::mem::replace(request.uri_mut(), path);
        // As it was signed: without the default port.
        let url = reqwest::Url::parse(&uri.to_string()).map_err(io::Error::other)?;
        request.headers_mut().insert(HOST, url.authority().parse().map_err(io::Error::other)?);
        let idle = lock(&self.idle).pop();
        if let Some(connection) = idle
            && let Ok(response) = self.send_on(connection, request.clone()).await
        {
            return Ok(response);
        }
        self.send_on(self.open(&uri).await?, request).await
    }

    async fn open(&self, uri: &Uri) -> io::Result<Connection> {
        let (scheme, host) = (uri.scheme_str().unwrap_or("https"), uri.host().unwrap_or_default());
        let port = uri.port_u16().unwrap_or(if scheme == "http" { 80 } else { 443 });
        let stream = self.net.dial(&format!("{scheme}://{host}:{port}")).await?;
        let (sender, connection) = handshake(HyperIo::new(stream)).await.map_err(io::Error::other)?;
        let connection = async move {
            // Requests report the error.
            let _ = connection.await;
        };
        R::spawn_raw("s3 connection", Box::pin(connection)).detach();
        Ok(sender)
    }

    async fn send_on(&self, mut connection: Connection, request: HttpRequest) -> io::Result<HttpResponse> {
        connection.ready().await.map_err(io::Error::other)?;
        let (parts, body) = connection.send_request(request).await.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, MAX_OBJECT_BYTES).collect().await.map_err(io::Error::other)?.to_bytes();
        if !connection.is_closed() {
            lock(&self.idle).push(connection);
        }
        Ok(HttpResponse::from_parts(parts, body.into()))
    }
}

impl<R: Runtime> HttpConnector for RuntimeHttp<R> {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(RuntimeHttp::new(self.net.clone())))
    }
}

impl<R: Runtime> HttpService for RuntimeHttp<R> {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            let sent = timeout::<R, _>(TIMEOUT, self.send(request)).await;
            let sent = sent.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into()));
            sent.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))
        })
    }
}

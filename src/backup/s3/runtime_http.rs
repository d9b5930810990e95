//! Requests over HTTP/1.1 connections of a runtime, which are used again while they last.

use std::fmt;
use std::io;
use std::sync::Mutex;

use futures_util::future::BoxFuture;
use http::Uri;
use http::header::HOST;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::checked_http::answer_limit;
use super::progress::{Sent, Upload, download};
use crate::runtime::{Net, Runtime, lock};
use crate::transport::tls::SecureNet;

type Connection = SendRequest<Upload>;

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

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
    async fn send(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let path = request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        let uri = std::mem::replace(request.uri_mut(), path);
        // As it was signed: without the default port.
        let url = reqwest::Url::parse(&uri.to_string()).map_err(failed)?;
        request.headers_mut().insert(HOST, url.authority().parse().map_err(failed)?);
        let idle = lock(&self.idle).pop();
        if let Some(connection) = idle {
            match self.send_on(connection, request.clone()).await {
                Err(error) if error.kind() != HttpErrorKind::Timeout => {}
                result => return result,
            }
        }
        let opening = async { self.open(&uri).await.map_err(failed) };
        self.send_on(Sent::default().response::<R, _>(opening).await?, request).await
    }

    async fn open(&self, uri: &Uri) -> io::Result<Connection> {
        let (scheme, host) = (uri.scheme_str().unwrap_or("https"), uri.host().unwrap_or_default());
        let port = uri.port_u16().unwrap_or(if scheme == "http" { 80 } else { 443 });
        let stream = self.net.dial(&format!("{scheme}://{host}:{port}")).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        let connection = async move {
            // Requests report the error.
            let _ = connection.await;
        };
        R::spawn_raw("s3 connection", Box::pin(connection)).detach();
        Ok(sender)
    }

    async fn send_on(
        &self,
        mut connection: Connection,
        request: HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let (sent, limit) = (Sent::default(), answer_limit(&request));
        let sending = async {
            connection.ready().await.map_err(failed)?;
            connection.send_request(request.map(|body| sent.count(body))).await.map_err(failed)
        };
        let (parts, body) = sent.response::<R, _>(sending).await?.into_parts();
        let body = download::<R, _>(body, limit).await?;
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
        Box::pin(self.send(request))
    }
}

//! Requests through reqwest, which follows `HTTPS_PROXY` and `NO_PROXY`. Certificates are verified by the rules of
//! `transport/tls/`.

use std::fmt;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use reqwest::{Body, Client, ClientBuilder, Request};

use super::checked_http::answer_limit;
use super::progress::{Sent, download};
use crate::runtime::Runtime;
use crate::transport::tls::SecureNet;
use crate::types::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct SystemHttp<R> {
    by_proxy: Client,
    direct: Client,
    runtime: PhantomData<fn() -> R>,
}

impl<R> fmt::Debug for SystemHttp<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SystemHttp")
    }
}

impl<R: Runtime> SystemHttp<R> {
    pub fn new(net: &SecureNet<R>) -> Result<Self, String> {
        let tls = net.client_config_for_any_host().map_err(|error| error.to_string())?;
        let client = |builder: ClientBuilder| {
            let builder = builder.tls_backend_preconfigured(tls.clone()).user_agent("etched").http1_only();
            builder.connect_timeout(CONNECT_TIMEOUT).build().map_err(|error| error.to_string())
        };
        let (by_proxy, direct) = (client(Client::builder())?, client(Client::builder().no_proxy())?);
        Ok(SystemHttp { by_proxy, direct, runtime: PhantomData })
    }

    async fn send(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let client = if request.uri().host().is_some_and(is_local) { &self.direct } else { &self.by_proxy };
        let (sent, limit) = (Sent::default(), answer_limit(&request));
        // Only objects are large. Other bodies stay whole, so that they can follow a redirect.
        let request = request.map(|body| match body.as_bytes() {
            Some(bytes) => Body::from(bytes.clone()),
            None => Body::wrap(sent.count(body)),
        });
        let request = Request::try_from(request).map_err(failed)?;
        let response = sent.response::<R, _>(async { client.execute(request).await.map_err(failed) }).await?;
        let (head, body) = http::Response::<Body>::from(response).into_parts();
        Ok(HttpResponse::from_parts(head, download::<R, _>(body, limit).await?.into()))
    }
}

/// The library repeats a request after the first two kinds of error, which is harmless for all of a backup's.
fn failed(error: reqwest::Error) -> HttpError {
    let kind = match (error.is_connect(), error.is_request()) {
        (true, _) => HttpErrorKind::Connect,
        (false, true) => HttpErrorKind::Request,
        (false, false) => HttpErrorKind::Unknown,
    };
    HttpError::new(kind, error.without_url())
}

/// Whether `host` is this machine or its metadata service, which a proxy cannot reach for it.
fn is_local(host: &str) -> bool {
    match Url::of_address(host).ip() {
        Some(IpAddr::V4(ip)) => ip.is_loopback() || ip.is_link_local(),
        Some(IpAddr::V6(ip)) => ip.is_loopback(),
        None => ["localhost", "metadata.google.internal"].contains(&host),
    }
}

impl<R: Runtime> HttpConnector for SystemHttp<R> {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let (by_proxy, direct) = (self.by_proxy.clone(), self.direct.clone());
        Ok(HttpClient::new(SystemHttp::<R> { by_proxy, direct, runtime: PhantomData }))
    }
}

impl<R: Runtime> HttpService for SystemHttp<R> {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        Box::pin(self.send(request))
    }
}

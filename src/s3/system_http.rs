//! Requests through reqwest, which follows `HTTPS_PROXY` and `NO_PROXY`. Certificates are verified by the rules of
//! `tls/`.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::BoxFuture;
use object_store::ClientOptions;
use object_store::client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService};
use reqwest::{Client, ClientBuilder};

use crate::runtime::Runtime;
use crate::tls::SecureNet;
use crate::types::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of a request.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub(super) struct SystemHttp {
    by_proxy: Client,
    direct: Client,
}

impl SystemHttp {
    pub fn new<R: Runtime>(net: &SecureNet<R>) -> Result<SystemHttp, String> {
        let tls = net.client_config_for_any_host().map_err(|error| error.to_string())?;
        let client = |builder: ClientBuilder| {
            let builder = builder.tls_backend_preconfigured(tls.clone()).user_agent("etched").http1_only();
            builder
                .connect_timeout(CONNECT_TIMEOUT)
                .timeout(TIMEOUT)
                .build()
                .map_err(|error| error.to_string())
        };
        Ok(SystemHttp { by_proxy: client(Client::builder())?, direct: client(Client::builder().no_proxy())? })
    }
}

/// Whether `host` is this machine or its metadata service, which a proxy cannot reach for it.
fn is_local(host: &str) -> bool {
    match Url::of_address(host).ip() {
        Some(IpAddr::V4(ip)) => ip.is_loopback() || ip.is_link_local(),
        Some(IpAddr::V6(ip)) => ip.is_loopback(),
        None => ["localhost", "metadata.google.internal"].contains(&host),
    }
}

impl HttpConnector for SystemHttp {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

impl HttpService for SystemHttp {
    fn call<'a: 'b, 'b>(&'a self, request: HttpRequest) -> BoxFuture<'b, Result<HttpResponse, HttpError>> {
        let client = if request.uri().host().is_some_and(is_local) { &self.direct } else { &self.by_proxy };
        HttpService::call(client, request)
    }
}

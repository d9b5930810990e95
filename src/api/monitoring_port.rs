//! A port of `--listen-metrics-urls`, closed to foreign web pages.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;

use super::http::handler::Handler;
use super::http::request_body::RequestBody;
use super::services::monitoring::{Monitoring, PLAIN_TEXT, respond};
use super::{ServerOptions, web_pages};
use crate::runtime::Runtime;

pub struct MonitoringPort<R: Runtime> {
    pages: Monitoring<R>,
    options: Arc<ServerOptions>,
    is_encrypted: bool,
}

impl<R: Runtime> MonitoringPort<R> {
    pub fn new(pages: Monitoring<R>, options: &ServerOptions) -> Self {
        // As in etcd, `--host-whitelist` does not bind probes and scrapers, which use whatever address they discover.
        let own_hosts = [&options.own_hosts[..], &options.allowed_hosts[..]].concat();
        let options = ServerOptions { own_hosts, allowed_hosts: Vec::new(), ..options.clone() };
        MonitoringPort { pages, options: Arc::new(options), is_encrypted: false }
    }
}

impl<R: Runtime> Clone for MonitoringPort<R> {
    fn clone(&self) -> Self {
        MonitoringPort { pages: self.pages.clone(), options: self.options.clone(), ..*self }
    }
}

impl<R: Runtime> Handler for MonitoringPort<R> {
    type ResponseBody = Full<Bytes>;

    fn for_user(self, _: Arc<str>) -> Self {
        self
    }

    fn for_encrypted(self) -> Self {
        MonitoringPort { is_encrypted: true, ..self }
    }

    async fn handle(self, request: Request<RequestBody>) -> Response<Full<Bytes>> {
        match web_pages::admit(&self.options, self.is_encrypted, &request) {
            Ok(_) => self.pages.handle(request).await,
            Err((status, text)) => respond(status, PLAIN_TEXT, text),
        }
    }
}

//! A port of `--listen-metrics-urls`, closed to foreign web pages.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;

use super::http::handler::Handler;
use super::http::request_body::RequestBody;
use super::services::monitoring::{self, PLAIN_TEXT, not_found, respond};
use super::{ServerOptions, web_pages};
use crate::node::Node;
use crate::runtime::Runtime;
use crate::runtime::channel::watch;
use crate::transport::pages::{Page, Pages};

#[derive(Clone)]
pub struct MonitoringPort<R: Runtime> {
    /// There is no node while the member reads its data directory or joins its cluster.
    node: watch::Receiver<Option<Node<R>>>,
    /// A takeover from etcd has pages of its own meanwhile.
    early: watch::Receiver<Option<Pages>>,
    options: Arc<ServerOptions>,
    is_encrypted: bool,
}

impl<R: Runtime> MonitoringPort<R> {
    pub fn new(
        node: watch::Receiver<Option<Node<R>>>,
        early: watch::Receiver<Option<Pages>>,
        options: &ServerOptions,
    ) -> Self {
        // As in etcd, `--host-whitelist` does not bind probes and scrapers, which use whatever address they discover.
        let own_hosts = [&options.own_hosts[..], &options.allowed_hosts[..]].concat();
        let options = ServerOptions { own_hosts, allowed_hosts: Vec::new(), ..options.clone() };
        MonitoringPort { node, early, options: Arc::new(options), is_encrypted: false }
    }

    /// Waits for the node. `None` if it cannot start.
    pub async fn node(mut self) -> Option<Node<R>> {
        let _ = self.node.wait_for(Option::is_some).await;
        self.node.borrow().clone()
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
        if let Err((status, text)) = web_pages::admit(&self.options, self.is_encrypted, &request) {
            return respond(status, PLAIN_TEXT, text);
        }
        let (path, early) = (request.uri().path(), self.early.borrow().clone());
        if let Some((pages, target)) = early.zip(request.uri().path_and_query())
            && let Some(Page { is_ok, content_type, body }) = pages(target.to_string()).await
        {
            let status = if is_ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
            return respond(status, content_type, body);
        }
        let is_starting = self.node.borrow().is_none();
        let node = match path {
            "/livez" if is_starting => return respond(StatusCode::OK, PLAIN_TEXT, "ok\n"),
            "/readyz" | "/health" if is_starting => None,
            _ => self.node().await,
        };
        match node {
            Some(node) => monitoring::serve(&node, &request).await.unwrap_or_else(not_found),
            None => respond(StatusCode::SERVICE_UNAVAILABLE, PLAIN_TEXT, "the member is starting\n"),
        }
    }
}

//! What a member shows during a takeover. While etcd runs, its health checks and metrics are the member's.

use std::sync::Arc;
use std::time::Duration;

use super::hosting::InnerPorts;
use crate::runtime::channel::watch;
use crate::runtime::{Runtime, timeout};
use crate::store::codec::takeover::{Stage, Status};
use crate::transport::pages::{self, Page, Pages};
use crate::transport::tls::{SecureNet, TlsSettings};

pub(super) const STATUS: &str = "/takeover";
/// Not a part of `/readyz`: the kubelet would kill a member whose rehearsal fails again and again, and its etcd with it.
const REHEARSAL: &str = "/readyz/takeover";
const NOT_FOUND: u16 = 404;
/// Shorter than the timeout of kubeadm's probes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shown {
    pub status: Status,
    /// Set while etcd runs.
    pub etcd: Option<InnerPorts>,
    /// Why this member does not agree to the switch.
    pub obstacle: Option<String>,
    pub is_rehearsed: bool,
}

impl Shown {
    pub fn new(status: Status) -> Shown {
        Shown { status, etcd: None, obstacle: None, is_rehearsed: false }
    }

    pub fn summary(&self) -> &'static str {
        match &self.status.stage {
            Stage::Hosting { .. } if self.obstacle.is_some() => {
                "this member runs etcd, and cannot switch to Etched"
            }
            Stage::Hosting { .. } if !self.is_rehearsed => {
                "this member runs etcd, and rehearses the takeover"
            }
            Stage::Hosting { .. } => "this member runs etcd until all members are ready for the switch",
            Stage::Aborting => {
                "this member does not vote, and the takeover is aborted here; etcd can be started again"
            }
            Stage::NonVoting => "this member does not vote, and waits for a majority that runs Etched",
            Stage::Proposing { .. } => "this member has fenced etcd, and proposes its log for the takeover",
            Stage::Endorsing { .. } => {
                "this member has fenced etcd, and waits for the member whose log it voted for"
            }
            Stage::Done(_) => "this member has imported etcd's data",
        }
    }

    /// Whether etcd runs, and it is known how its takeover would go.
    pub fn has_verdict(&self) -> bool {
        self.etcd.is_some() && (self.is_rehearsed || self.obstacle.is_some())
    }

    /// The answer in etcd's place. `is_ready` if etcd runs, but has no such page or port.
    fn page(&self, path: &str, query: &str, is_ready: bool) -> Option<Page> {
        let summary = self.summary();
        Some(match path {
            STATUS => status_page(&self.status),
            "/metrics" => text(false, format!("{summary}\n")),
            "/livez" => text(true, "ok\n".to_owned()),
            "/readyz" if is_ready => text(true, "ok\n".to_owned()),
            "/readyz" => text(false, format!("[-]{summary}\n")),
            REHEARSAL => {
                let obstacle =
                    self.obstacle.iter().map(|it| format!(": {}", it.replace(char::is_control, " ")));
                let has_passed = self.is_rehearsed && self.obstacle.is_none();
                text(has_passed, format!("{summary}{}\n", String::from_iter(obstacle)))
            }
            "/health" => {
                let is_ok = is_ready || query.split('&').any(|it| it == "serializable=true");
                text(is_ok, format!("{{\"health\":\"{is_ok}\",\"reason\":\"{summary}\"}}\n"))
            }
            _ => return None,
        })
    }
}

fn text(is_ok: bool, body: String) -> Page {
    Page { is_ok, content_type: "text/plain; charset=utf-8", body }
}

pub(super) fn status_page(status: &Status) -> Page {
    Page::json(serde_json::to_string(status).expect("all keys are strings or numbers"))
}

/// The pages of the ports for metrics.
pub(super) fn pages_of<R: Runtime>(net: R::Net, shown: watch::Receiver<Shown>) -> Pages {
    let net = SecureNet::<R>::new(net, TlsSettings::default()).expect("it reads no files");
    Arc::new(move |target: String| {
        let (net, shown) = (net.clone(), shown.borrow().clone());
        Box::pin(async move {
            let (path, query) = target.split_once('?').unwrap_or((&target, ""));
            let url = shown.etcd.as_ref().and_then(|ports| ports.metrics.as_ref());
            let Some(url) = url.filter(|_| ![STATUS, REHEARSAL].contains(&path)) else {
                return shown.page(path, query, shown.etcd.is_some());
            };
            match timeout::<R, _>(ANSWER_TIMEOUT, pages::get(&net, url, &target)).await {
                // etcd 3.4 has only `/health`.
                Some(Ok(response)) if response.status == NOT_FOUND => shown.page(path, query, true),
                Some(Ok(response)) => {
                    Some(text(response.status == 200, String::from_utf8_lossy(&response.body).into_owned()))
                }
                Some(Err(_)) => shown.page(path, query, false),
                None => Some(text(false, "etcd does not respond\n".to_owned())),
            }
        })
    })
}

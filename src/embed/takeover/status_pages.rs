//! What a member shows during a takeover: its status, health checks and metrics.

use std::sync::Arc;
use std::time::Duration;

use super::route::Route;
use crate::metrics::Page as Metrics;
use crate::runtime::channel::watch;
use crate::runtime::connections::{Connections, Usage};
use crate::runtime::{Listener, Runtime, Stream, timeout};
use crate::store::codec::takeover::{Stage, Status};
use crate::transport::pages::{self, Page, Pages};
use crate::transport::tls::SecureListener;

const STATUS: &str = "/takeover";
const PATHS: [&str; 5] = [STATUS, "/metrics", "/health", "/livez", "/readyz"];
const MAX_CONNECTIONS: usize = 64;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    /// The rehearsal has not ended.
    Unchecked,
    /// It has failed, for this reason.
    Failed(String),
    Ready(EtcdHealth),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EtcdHealth {
    /// etcd is healthy but for these.
    Alarms(&'static [&'static str]),
    Failing,
}

impl Default for EtcdHealth {
    fn default() -> Self {
        EtcdHealth::Alarms(&[])
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Shown {
    pub status: Status,
    pub route: Route,
    pub readiness: Readiness,
}

impl Shown {
    pub fn new(status: Status) -> Shown {
        Shown { status, route: Route::Hold, readiness: Readiness::Unchecked }
    }

    pub fn summary(&self) -> &'static str {
        match (&self.status.stage, &self.route) {
            (Stage::Aborting, _) => {
                "this member does not vote, and the takeover is aborted here; etcd can be started again"
            }
            (Stage::NonVoting, Route::Forward(_)) => match self.readiness {
                Readiness::Unchecked => "this member does not vote, and rehearses the takeover",
                Readiness::Failed(_) => {
                    "this member does not vote, and its rehearsal of the takeover has failed"
                }
                Readiness::Ready(_) => "this member does not vote, and forwards client requests to etcd",
            },
            (Stage::NonVoting, _) => {
                "this member does not vote, and waits for a majority that runs either etcd or Etched"
            }
            (Stage::Proposing { .. }, _) => {
                "this member has fenced etcd, and proposes its log for the takeover"
            }
            (Stage::Endorsing { .. }, _) => {
                "this member has fenced etcd, and waits for the member whose log it voted for"
            }
            (Stage::Done(_), _) => "this member has imported etcd's data",
        }
    }

    pub fn is_forwarding(&self) -> bool {
        matches!((&self.route, &self.readiness), (Route::Forward(_), Readiness::Ready(_)))
    }

    /// A member that forwards counts as ready, so that a rolling update proceeds.
    fn page(&self, path: &str, query: &str) -> Option<Page> {
        let text = |is_ok, body| Page { is_ok, content_type: "text/plain; charset=utf-8", body };
        Some(match path {
            STATUS => Page::json(serde_json::to_string(&self.status).ok()?),
            "/metrics" => text(true, self.metrics()),
            "/livez" => text(true, "ok\n".to_owned()),
            "/readyz" if self.is_forwarding() => text(true, format!("[+]{}\nok\n", self.summary())),
            "/readyz" => match &self.readiness {
                Readiness::Failed(reason) => {
                    text(false, format!("[-]{}: {}\n", self.summary(), reason.replace(char::is_control, " ")))
                }
                _ => text(false, format!("[-]{}\n", self.summary())),
            },
            "/health" => {
                let (is_ok, reason) = self.health(query);
                text(is_ok, format!("{{\"health\":\"{is_ok}\",\"reason\":\"{reason}\"}}\n"))
            }
            _ => return None,
        })
    }

    /// As in etcd, an alarm counts unless it is excluded, and nothing else counts with `serializable=true`.
    fn health(&self, query: &str) -> (bool, String) {
        let has = |parameter: &str| query.split('&').any(|it| it == parameter);
        let (is_local, summary) = (has("serializable=true"), self.summary().to_owned());
        match self.readiness {
            Readiness::Ready(EtcdHealth::Alarms(alarms)) if self.is_forwarding() => {
                let alarm = alarms.iter().find(|alarm| !has(&format!("exclude={alarm}")));
                alarm.map_or((true, summary), |alarm| (false, format!("ALARM {alarm}")))
            }
            _ if self.is_forwarding() => (is_local, format!("{summary}, which is not healthy")),
            _ => (is_local, summary),
        }
    }

    fn metrics(&self) -> String {
        let (mut page, is_free) =
            (Metrics::default(), matches!(self.status.stage, Stage::NonVoting | Stage::Aborting));
        page.gauge("etched_takeover_non_voting", "1 while the member waits for the takeover from etcd.")
            .value(true);
        page.gauge("etched_takeover_forwarding", "Whether clients are passed on to etcd.")
            .value(self.is_forwarding());
        page.gauge("etched_takeover_etcd_barred", "Whether etcd is fenced off from the data directory.")
            .value(!is_free);
        page.text()
    }
}

pub(super) fn pages_of(shown: watch::Receiver<Shown>) -> Pages {
    Arc::new(move |path, query| shown.borrow().page(path, query))
}

/// Whether a connection that begins with `bytes` asks for one of the pages.
pub(super) fn is_monitoring(bytes: &[u8]) -> bool {
    let target = bytes.strip_prefix(b"GET ").and_then(|rest| rest.split(|byte| b" ?".contains(byte)).next());
    PATHS.iter().any(|path| Some(path.as_bytes()) == target)
}

/// Serves the status on a peer port.
pub(super) async fn serve_peers<R: Runtime>(mut listener: SecureListener<R>, pages: Pages) {
    let mut connections = Connections::new(MAX_CONNECTIONS);
    loop {
        match connections.accept(listener.accept()).await {
            Ok(mut stream) if connections.make_space::<R>() => {
                let pages = pages.clone();
                let served = async move {
                    stream.establish().await?;
                    pages::serve(stream, Vec::new(), 0, |path, _| pages(path, "").filter(|_| path == STATUS))
                        .await
                };
                let task =
                    R::spawn("takeover page", async { drop(timeout::<R, _>(REQUEST_TIMEOUT, served).await) });
                connections.add(task, Usage::default(), ());
            }
            Err(error) => {
                connections.report::<R>(&error);
                R::sleep(ACCEPT_PAUSE).await;
            }
            _ => {}
        }
    }
}

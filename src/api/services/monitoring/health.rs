//! `/health` (etcd:H1): whether the member can serve clients, as etcd said before `/readyz`.

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::Full;

use super::{PLAIN_TEXT, parameters, respond};
use crate::node::{DIVERGED, LOST_VALUES, Node, STALLED};
use crate::runtime::Runtime;
use crate::types::AlarmKind;

/// Healthy if there is no alarm, the disk responds, the member knows a leader and a linearizable read works. With `serializable=true` a
/// member without an alarm is healthy if it responds at all. `exclude=NOSPACE` ignores that alarm, and
/// `exclude=DATALOSS` lost values.
pub async fn serve<R: Runtime>(node: &Node<R>, query: &str) -> Response<Full<Bytes>> {
    let is_local =
        parameters(query).find(|(name, _)| *name == "serializable") == Some(("serializable", "true"));
    let alarm = node.known_alarms().into_iter().find(|alarm| {
        let name = alarm.kind.to_string();
        !parameters(query).any(|parameter| parameter == ("exclude", name.as_str()))
    });
    let reason = match alarm {
        _ if node.has_diverged() => Some(DIVERGED.to_owned()),
        Some(alarm) => Some(reason_of(alarm.kind).to_owned()),
        None if is_local => None,
        None if node.has_lost_values() && !parameters(query).any(|it| it == ("exclude", "DATALOSS")) => {
            Some(LOST_VALUES.to_owned())
        }
        None => fault(node).await,
    };
    node.metrics().count_health(reason.is_none());
    let Some(reason) = reason else {
        return respond(StatusCode::OK, PLAIN_TEXT, "{\"health\":\"true\",\"reason\":\"\"}".to_owned());
    };
    tracing::warn!(path = "/health", reason, "health check failed");
    let body = format!("{{\"health\":\"false\",\"reason\":\"{reason}\"}}\n");
    respond(StatusCode::SERVICE_UNAVAILABLE, PLAIN_TEXT, body)
}

fn reason_of(kind: AlarmKind) -> &'static str {
    match kind {
        AlarmKind::NO_SPACE => "ALARM NOSPACE",
        AlarmKind::CORRUPT => "ALARM CORRUPT",
        _ => "ALARM UNKNOWN",
    }
}

async fn fault<R: Runtime>(node: &Node<R>) -> Option<String> {
    if node.is_stalled() {
        return Some(STALLED.to_owned());
    }
    if !node.has_leader() {
        return Some("RAFT NO LEADER".to_owned());
    }
    let error = node.check_linearizable_reads().await.err()?;
    Some(format!("RANGE ERROR:{error}"))
}

//! `cluster:health`: `/health`, `/livez`, `/readyz` (etcd:H1, etcd:H3–H5), gRPC's health service and Status.

use etched_proto::etcdserverpb as pb;

use super::truth::Truth;
use crate::violation::{Checked, violation};

/// The checks of `/readyz`, in the order of its report.
pub const READY_CHECKS: [&str; 5] =
    ["data_corruption", "serializable_read", "linearizable_read", "non_learner", "log_sync"];
const DIFFERS: &str = "the data of this member differs from that of the other members";
pub(crate) const STALLED: &str = "a log sync is stalled";
const NO_LEADER: &str = "etcdserver: no leader";

/// Judges the response to a GET of `target`.
pub fn check_http(truth: &Truth, target: &str, status: u16, body: &str) -> Checked {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let query: Vec<&str> = query.split('&').collect();
    let allowed: Vec<(u16, String)> = if path == "/health" {
        let response = |reason: String| match reason.as_str() {
            "" => (200, r#"{"health":"true","reason":""}"#.to_owned()),
            _ => (503, format!("{{\"health\":\"false\",\"reason\":\"{reason}\"}}\n")),
        };
        health_reasons(truth, &query).into_iter().map(response).collect()
    } else {
        let mut names = match path {
            "/livez" => vec!["serializable_read", "raft_progress"],
            "/readyz" => READY_CHECKS.to_vec(),
            _ => path.rsplit('/').take(1).collect(),
        };
        // The path of a single check ignores `exclude`.
        names.retain(|name| path.ends_with(name) || !excludes(&query, name));
        let reads = if names.contains(&"linearizable_read") { read_errors(truth) } else { vec![None] };
        reads.into_iter().map(|read| report(truth, &names, read, query.contains(&"verbose"))).collect()
    };
    expect(truth, target, &(status, body.to_owned()), &allowed)
}

fn excludes(query: &[&str], name: &str) -> bool {
    query.iter().any(|parameter| parameter.strip_prefix("exclude=") == Some(name))
}

/// The ways in which a linearizable read may have ended.
fn read_errors(Truth { sent, received, condition, .. }: &Truth) -> Vec<Option<&'static str>> {
    let may_stop = condition.is_excluded || condition.is_stopping || !sent.stays_steady(received);
    let ends = [
        (received.process.confirmed_read > sent.process.reads && !condition.is_excluded, None),
        (received.since(sent) >= sent.request_timeout, Some("etcdserver: request timed out")),
        (may_stop, Some("etcdserver: server stopped")),
    ];
    ends.into_iter().filter_map(|(is_possible, end)| is_possible.then_some(end)).collect()
}

/// The reasons that `/health` may give. The empty one means healthy.
fn health_reasons(truth: &Truth, query: &[&str]) -> Vec<String> {
    if truth.condition.is_excluded {
        return vec![DIFFERS.to_owned()];
    }
    let reason = |(name, _): (String, u64)| match name.as_str() {
        "NOSPACE" | "CORRUPT" => format!("ALARM {name}"),
        _ => "ALARM UNKNOWN".to_owned(),
    };
    let mut reasons: Vec<String> =
        truth.alarms().filter(|(name, _)| !excludes(query, name)).map(reason).collect();
    if !reasons.is_empty() {
        return reasons;
    }
    if query.contains(&"serializable=true") {
        return vec![String::new()];
    }
    if truth.condition.is_stalled {
        return vec![STALLED.to_owned()];
    }
    if truth.allows_leader(true) {
        let reason =
            |error: Option<&str>| error.map(|error| format!("RANGE ERROR:{error}")).unwrap_or_default();
        reasons.extend(read_errors(truth).into_iter().map(reason));
    }
    reasons.extend(truth.allows_leader(false).then(|| "RAFT NO LEADER".to_owned()));
    reasons
}

fn report(truth: &Truth, names: &[&str], read_error: Option<&str>, is_verbose: bool) -> (u16, String) {
    let line = |name: &&str| {
        let error = match *name {
            "data_corruption" if truth.condition.is_excluded => Some(DIFFERS),
            "data_corruption" if truth.alarms().any(|(name, _)| name == "CORRUPT") => {
                Some("alarm activated: CORRUPT")
            }
            "linearizable_read" => read_error,
            "non_learner" if truth.condition.is_learner => Some("not supported for learner"),
            "log_sync" if truth.condition.is_stalled => Some(STALLED),
            _ => None,
        };
        error.map_or(format!("[+]{name} ok\n"), |error| format!("[-]{name} failed: {error}\n"))
    };
    match names.iter().map(line).collect::<String>() {
        lines if lines.contains("[-]") => (503, lines + "\n"),
        lines if is_verbose => (200, lines + "ok\n"),
        _ => (200, "ok\n".to_owned()),
    }
}

/// Judges the answer of gRPC's health service: whether the member is serving, or the text of an error.
pub fn check_grpc(truth: &Truth, requires_leader: bool, answer: Result<bool, &str>) -> Checked {
    let is_serving = !truth.condition.is_excluded && !truth.condition.is_stopping;
    let mut allowed = Vec::new();
    allowed.extend((!requires_leader || truth.allows_leader(true)).then_some(Ok(is_serving)));
    allowed.extend((requires_leader && truth.allows_leader(false)).then_some(Err(NO_LEADER)));
    expect(truth, "Health.Check", &answer, &allowed)
}

/// Judges the fields of Status that tell of problems. `cluster:status` has the others.
pub fn check_status(truth: &Truth, status: &pb::StatusResponse) -> Checked {
    let condition = &truth.condition;
    let has_leader = truth.has_leader.unwrap_or(status.leader != 0);
    let mut errors = Vec::new();
    errors.extend((!has_leader).then(|| NO_LEADER.to_owned()));
    errors.extend(condition.is_excluded.then(|| DIFFERS.to_owned()));
    errors.extend(condition.is_stalled.then(|| STALLED.to_owned()));
    // The text format of protobuf leaves out a field that is 0.
    errors.extend(truth.alarms().map(|(name, member)| match member {
        0 => format!("alarm:{name}"),
        _ => format!("memberID:{member} alarm:{name}"),
    }));
    let size = condition.size_bytes as i64;
    let expected = (has_leader, &errors, condition.is_learner, [size, size, condition.quota_bytes]);
    let sizes = [status.db_size, status.db_size_in_use, status.db_size_quota];
    let found = (status.leader != 0, &status.errors, status.is_learner, sizes);
    expect(truth, "Status (leader, errors, learner, sizes and quota)", &found, &[expected])
}

fn expect<T: PartialEq + std::fmt::Debug>(truth: &Truth, probe: &str, found: &T, allowed: &[T]) -> Checked {
    if !allowed.contains(found) {
        let node = truth.sent.node;
        violation!(
            "cluster:health",
            "n{node} answered {probe} with {found:?}; the truth is one of {allowed:?}"
        );
    }
    Ok(())
}

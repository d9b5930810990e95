//! `/livez` and `/readyz` (etcd:H3 to etcd:H5): whether the process works, and whether it can serve clients.

use std::fmt::Write;

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::Full;

use super::{PLAIN_TEXT, parameters, respond};
use crate::node::{DIVERGED, Node, STALLED};
use crate::runtime::Runtime;
use crate::types::AlarmKind;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// Passes if the member's data is that of the others, and without the alarm CORRUPT.
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
    /// Passes unless the log waits for a disk that hangs. etcd has no such check.
    LogSync,
    /// Passes unless Raft is stuck although the disk works. etcd has no such check.
    RaftProgress,
}

/// The checks of one path, in the order of the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checks {
    kind: &'static str,
    checks: &'static [Check],
}

const GROUPS: [Checks; 2] = [
    Checks { kind: "livez", checks: &[Check::SerializableRead, Check::RaftProgress] },
    Checks {
        kind: "readyz",
        checks: &[
            Check::DataCorruption,
            Check::SerializableRead,
            Check::LinearizableRead,
            Check::NonLearner,
            Check::LogSync,
        ],
    },
];

impl Check {
    fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::SerializableRead => "serializable_read",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
            Check::LogSync => "log_sync",
            Check::RaftProgress => "raft_progress",
        }
    }

    /// Errors: the reason in words.
    async fn run<R: Runtime>(self, node: &Node<R>) -> Result<(), &'static str> {
        match self {
            Check::DataCorruption if node.has_diverged() => Err(DIVERGED),
            Check::DataCorruption => {
                let is_corrupt = node.known_alarms().iter().any(|alarm| alarm.kind == AlarmKind::CORRUPT);
                if is_corrupt { Err("alarm activated: CORRUPT") } else { Ok(()) }
            }
            // A member that responds can also read its own state.
            Check::SerializableRead => Ok(()),
            Check::LinearizableRead if mutant!(ReadyWithoutQuorum) => Ok(()),
            Check::LinearizableRead => node.check_linearizable_reads().await.map_err(|error| error.text()),
            Check::NonLearner if node.is_learner() => Err("not supported for learner"),
            Check::NonLearner => Ok(()),
            Check::LogSync if node.is_stalled() => Err(STALLED),
            Check::LogSync => Ok(()),
            Check::RaftProgress if node.is_stuck() => {
                Err("Raft is making no progress although the disk works")
            }
            Check::RaftProgress => Ok(()),
        }
    }
}

/// The checks of `/KIND` or `/KIND/NAME`.
pub fn find(path: &str) -> Option<Checks> {
    let path = path.strip_prefix('/')?;
    let (kind, name) = path.split_once('/').map_or((path, None), |(kind, name)| (kind, Some(name)));
    let group = *GROUPS.iter().find(|group| group.kind == kind)?;
    let Some(name) = name else { return Some(group) };
    let at = group.checks.iter().position(|check| check.name() == name)?;
    Some(Checks { checks: &group.checks[at..=at], ..group })
}

/// Runs the checks. The response to a success only names them with `?verbose`.
pub async fn serve<R: Runtime>(
    node: &Node<R>,
    path: &str,
    checks: Checks,
    query: &str,
) -> Response<Full<Bytes>> {
    // The path of a single check ignores `exclude`.
    let is_group = path.ends_with(checks.kind);
    let is_excluded =
        |check: &Check| is_group && parameters(query).any(|parameter| parameter == ("exclude", check.name()));
    let (mut report, mut has_failed) = (String::new(), false);
    for check in checks.checks.iter().filter(|check| !is_excluded(check)) {
        let (name, result) = (check.name(), check.run(node).await);
        // Writing to a string cannot fail.
        let _ = match result {
            Ok(()) => writeln!(report, "[+]{name} ok"),
            Err(reason) => writeln!(report, "[-]{name} failed: {reason}"),
        };
        has_failed |= result.is_err();
        node.metrics().count_check(checks.kind, name, result.is_ok());
    }
    if has_failed {
        tracing::warn!(path, report, "health check failed");
        return respond(StatusCode::SERVICE_UNAVAILABLE, PLAIN_TEXT, report + "\n");
    }
    if !parameters(query).any(|(name, _)| name == "verbose") {
        report.clear();
    }
    respond(StatusCode::OK, PLAIN_TEXT, report + "ok\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_name_all_checks_or_one() {
        let names = |path| find(path).map(|found| found.checks.iter().map(|check| check.name()).collect());
        let all =
            vec!["data_corruption", "serializable_read", "linearizable_read", "non_learner", "log_sync"];
        assert_eq!(names("/readyz"), Some(all));
        assert_eq!(names("/livez"), Some(vec!["serializable_read", "raft_progress"]));
        assert_eq!(names("/readyz/non_learner"), Some(vec!["non_learner"]));
        for path in ["/", "/livez/", "/livez/non_learner", "/readyz/non_learner/x", "/health"] {
            assert_eq!(find(path), None, "{path}");
        }
    }
}

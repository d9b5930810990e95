//! The log line of a request. The names with spaces are those of etcd's `request stats`.

use std::time::Duration;

use super::record::{Details, Kind, Outcome, Record, Work};
use crate::node::Node;
use crate::runtime::{Runtime, WallTime, describe_stages, lock};
use crate::state::insight::{Escaped, Quoted, shortened};

/// Why a request is logged.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    Action(&'static str),
    FailedAction,
    UncertainAction,
    Rejected,
    Slow,
}

impl Reason {
    fn of(details: &Details, outcome: &Outcome, took: Duration, expected: Duration) -> Option<Reason> {
        let took =
            if details.kind == Kind::Prompt { took } else { details.work.map_or(Duration::ZERO, duration) };
        match (details.action, outcome) {
            (Some(action), Outcome::Succeeded) => Some(Reason::Action(action)),
            (Some(_), Outcome::Rejected(_)) if details.is_by_root => Some(Reason::FailedAction),
            (Some(_), _) if details.is_by_root => Some(Reason::UncertainAction),
            (_, Outcome::Rejected(_)) => Some(Reason::Rejected),
            (_, Outcome::TimedOut(_)) if details.kind == Kind::Prompt => Some(Reason::Slow),
            _ => (took > expected).then_some(Reason::Slow),
        }
    }

    fn message(self) -> &'static str {
        match self {
            Reason::Action(action) => action,
            Reason::FailedAction => "an administrative request failed",
            Reason::UncertainAction => "an administrative request was interrupted, and may have taken effect",
            Reason::Rejected => "the request was rejected",
            Reason::Slow => "the request took too long",
        }
    }
}

fn duration(work: Work) -> Duration {
    work.stages.iter().flatten().last().map_or(Duration::ZERO, |(_, end)| *end - work.began)
}

fn content(details: &Details) -> String {
    let keys = [("key", &details.subject.key), ("range_end", &details.subject.range_end)]
        .into_iter()
        .filter(|(_, it)| !it.is_empty());
    let mut fields: Vec<String> = keys.map(|(name, key)| format!("{name}:{}", Quoted(key))).collect();
    let (name, number) = details.subject.number;
    fields.extend((number != 0).then(|| format!("{name}:{number}")));
    (fields.join(" ") + &details.content).trim_start().to_owned()
}

impl<R: Runtime> Node<R> {
    /// Logs a request that has ended, if there is a reason.
    pub(super) fn log_request(&self, record: &Record, outcome: &Outcome, response_bytes: usize) {
        let took = R::now() - record.began;
        let reason = Reason::of(&lock(&record.details), outcome, took, self.expected_time());
        if let Some(reason) = reason {
            self.write_line(reason, record, outcome, response_bytes);
        }
    }

    /// Logs the request's action now, because it counts as soon as it begins.
    pub(crate) fn log_action(&self) {
        let Some(record) = self.scope.record() else { return };
        self.log_request(record, &Outcome::Succeeded, 0);
        lock(&record.details).action = None;
    }

    fn expected_time(&self) -> Duration {
        Duration::from_millis(self.inner.config.slow_request_ms)
    }

    #[cold]
    fn write_line(&self, reason: Reason, record: &Record, outcome: &Outcome, response_bytes: usize) {
        let (now, user) = (R::now(), self.user_name(record));
        let error = match outcome {
            Outcome::Succeeded => None,
            Outcome::Rejected(error) | Outcome::TimedOut(error) => Some(error.as_str()),
            Outcome::Abandoned => Some("canceled"),
        };
        // Only root can cause the other lines, and none of them may be missing.
        let is_throttled = matches!(reason, Reason::Rejected | Reason::Slow);
        let topic = [&record.client.host, &*user, record.method, error.unwrap_or_default()];
        let left_out = match is_throttled.then(|| self.inner.request_lines.admit(&topic, now)) {
            Some(None) => return,
            admitted => admitted.flatten(),
        };
        let (details, took, is_slow) =
            (lock(&record.details).clone(), now - record.began, reason == Reason::Slow);
        let work = details.work.filter(|_| is_slow);
        macro_rules! emit {
            ($level:expr) => {
                tracing::event!(
                    $level,
                    remote = record.client.address,
                    user = Escaped(&shortened(user.as_bytes())).to_string(),
                    "start time" = WallTime(R::wall_time().0 - took.as_nanos().cast_signed()).to_string(),
                    "time spent" = format!("{took:?}"),
                    "response type" = record.method,
                    "request content" = content(&details),
                    "request count" = details.request_count,
                    "request size" = details.request_bytes,
                    "response count" = details.response_count,
                    "response size" = response_bytes,
                    error,
                    scanned_keys = is_slow.then_some(details.scanned_keys),
                    work = work.map(|work| work.name),
                    stages = work.map(|work| describe_stages(work.began, work.stages.iter().flatten())),
                    took = is_slow.then(|| format!("{took:.1?}")),
                    expected = is_slow.then(|| format!("{:?}", self.expected_time())),
                    left_out,
                    "{}",
                    reason.message()
                )
            };
        }
        if matches!(reason, Reason::Action(_)) {
            emit!(tracing::Level::INFO)
        } else {
            emit!(tracing::Level::WARN)
        }
    }
}

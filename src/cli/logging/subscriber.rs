//! Which events become lines, and in which form.

use tracing::Dispatch;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

use super::json::EtcdJson;
use crate::config::log::LogSettings;
use crate::runtime::Runtime;

/// The subscriber that gives its lines to `writer`.
pub(super) fn new<R: Runtime>(
    settings: &LogSettings,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> Dispatch {
    let level = match settings.level.as_str() {
        "panic" | "fatal" => "error",
        other => other,
    };
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter(level)).with_writer(writer);
    if settings.is_json {
        subscriber.event_format(EtcdJson { clock: R::wall_time }).into()
    } else {
        subscriber.with_ansi(false).into()
    }
}

/// openraft logs in its own terms, so its errors are enough for operators. Its module `raft_inner` calls each request
/// an error that a stopping member does not take any more.
pub(super) fn filter(level: &str) -> EnvFilter {
    EnvFilter::new(format!("{level},openraft=error,openraft::raft::raft_inner=off"))
}

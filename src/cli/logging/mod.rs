//! The log: its lines and where they go.

mod file;
mod json;
mod outputs;
mod panic;
mod source_path;

use std::sync::Mutex;

use tracing::Dispatch;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

use json::EtcdJson;
use outputs::Outputs;
pub use panic::abort_on_panic;

use crate::config::log::LogSettings;
use crate::os::OsHost;
use crate::runtime::{FileSystem, Runtime};

/// Starts logging. Errors: a file that cannot be written, in one line.
pub fn start(settings: &LogSettings) -> Result<(), String> {
    // Fails if a test has already set a subscriber.
    let _ = open_log(&OsHost, settings)?.try_init();
    Ok(())
}

/// The subscriber that writes the log on `host`. Errors: as for [`start`].
pub fn open_log<H: FileSystem>(host: &H, settings: &LogSettings) -> Result<Dispatch, String> {
    let level = match settings.level.as_str() {
        "panic" | "fatal" => "error",
        other => other,
    };
    let outputs = Mutex::new(Outputs::open(host, settings)?);
    let subscriber = tracing_subscriber::fmt().with_env_filter(filter(level)).with_writer(outputs);
    Ok(if settings.is_json {
        subscriber.event_format(EtcdJson { clock: H::Runtime::wall_time }).into()
    } else {
        subscriber.with_ansi(false).into()
    })
}

/// openraft logs in its own terms, so its errors are enough for operators. Its module `raft_inner` calls each request
/// an error that a stopping member does not take any more.
fn filter(level: &str) -> EnvFilter {
    EnvFilter::new(format!("{level},openraft=error,openraft::raft::raft_inner=off"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;
    use crate::os::OsRuntime;
    use crate::runtime::catch;

    /// Set for the child process, which runs the same test.
    const PANICS: &str = "ETCHED_TEST_PANICS";

    #[test]
    fn a_stopping_member_logs_no_errors() {
        let subscriber = tracing_subscriber::fmt().with_env_filter(filter("info")).finish();
        tracing::subscriber::with_default(subscriber, || {
            assert!(tracing::enabled!(target: "openraft::core", tracing::Level::ERROR));
            assert!(!tracing::enabled!(target: "openraft::raft::raft_inner", tracing::Level::ERROR));
        });
    }

    #[test]
    fn a_panic_in_a_task_aborts_the_process() {
        if std::env::var_os(PANICS).is_some() {
            return panic_in_a_task();
        }
        let program = std::env::current_exe().expect("a path");
        let arguments =
            ["--exact", "cli::logging::tests::a_panic_in_a_task_aborts_the_process", "--nocapture"];
        let output = Command::new(program).args(arguments).env(PANICS, "").output().expect("it runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.signal(), Some(libc::SIGABRT), "{stderr}");
        assert!(stderr.contains(r#"{"level":"error","ts":""#) && stderr.contains("on purpose"), "{stderr}");
        assert!(stderr.contains("fatal: panicked at src/cli/logging/mod.rs:"), "{stderr}");
    }

    /// Panics twice: first inside `catch`, which must not end the process.
    fn panic_in_a_task() {
        start(&LogSettings::default()).expect("standard error is open");
        abort_on_panic();
        assert!(catch(|| panic!("caught")).is_err());
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        runtime.block_on(async {
            let task = OsRuntime::spawn("task", async { panic!("on purpose") });
            let _: Result<(), _> = task.await;
        });
    }
}

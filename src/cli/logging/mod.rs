//! The log: its lines and where they go.

mod file;
mod json;
mod panic;
mod queues;
mod source_path;
mod subscriber;

use tracing::Dispatch;
use tracing_subscriber::util::SubscriberInitExt;

pub use panic::abort_on_panic;
use queues::Queues;

use crate::config::log::LogSettings;
use crate::os::OsHost;
use crate::runtime::ProgramHost;

/// Starts logging. Errors: a file that cannot be written, in one line.
pub fn start(settings: &LogSettings) -> Result<(), String> {
    // Fails if a test has already set a subscriber.
    let _ = open_log(&OsHost, settings)?.try_init();
    Ok(())
}

/// The subscriber that writes the log on `host`. Errors: a file that cannot be written, in one line.
pub fn open_log<H: ProgramHost>(host: &H, settings: &LogSettings) -> Result<Dispatch, String> {
    Ok(subscriber::new::<H::Runtime>(settings, Queues::start(host, settings)?))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::subscriber::filter;
    use super::*;
    use crate::os::OsRuntime;
    use crate::runtime::{Machine, Runtime, SideJob, catch};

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
        let reports: Vec<&str> = stderr.lines().filter(|line| line.contains("a side job panicked")).collect();
        assert_eq!(reports.len(), 4, "{stderr}");
        let is_complete =
            |line: &&str| line.contains(r#""job":"backup""#) && line.contains("logging/mod.rs:");
        assert!(reports.iter().all(is_complete), "{stderr}");
    }

    /// Only the last panic may end the process.
    fn panic_in_a_task() {
        start(&LogSettings::default()).expect("standard error is open");
        abort_on_panic();
        assert!(catch(|| panic!("caught")).is_err());
        let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
        runtime.block_on(async {
            let job = SideJob::Backup.attempt(async {
                assert!(OsRuntime::spawn_blocking("work", || panic!("in blocking work")).await.is_err());
                panic!("in the job")
            });
            assert!(job.await.is_err());
            let library = OsHost.library_thread("backup").expect("a thread").expect("a real machine");
            assert!(library.spawn(async { panic!("in a library's task") }).await.is_err());
            assert!(library.spawn_blocking(|| panic!("in a library's blocking work")).await.is_err());
            assert_eq!(SideJob::Backup.failures(), [("error", 0), ("panic", 4)]);
            let task = OsRuntime::spawn("task", async { panic!("on purpose") });
            let _: Result<(), _> = task.await;
        });
    }
}

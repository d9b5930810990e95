//! Side jobs: work that a member can serve without. A panic in one is logged and counted, and the member goes on.
//!
//! A job covers its own code and the blocking work that it starts, but no task that it spawns. Three kinds of failure
//! still end the member: [`Runtime::crash`], a record that was corrupted in memory, and a panic inside [`vital`]. In
//! the simulator every panic does, so that no bug hides behind a restart.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use super::{Either, Runtime, select};
use crate::types::DAMAGED_RECORD;

/// Pause before the first restart. It doubles with each further panic.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause. A job that has run for so long begins with the first one again.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// Errors and panics of each job. They belong to the process, as some of the threads do.
static ERRORS: [AtomicU64; SideJob::ALL.len()] = [const { AtomicU64::new(0) }; SideJob::ALL.len()];
static PANICS: [AtomicU64; SideJob::ALL.len()] = [const { AtomicU64::new(0) }; SideJob::ALL.len()];

thread_local! {
    /// The job that this thread works for now.
    static CURRENT: Cell<Option<SideJob>> = const { Cell::new(None) };
    /// Whether the panic hook has reported the panic that is unwinding. An embedding program has no such hook.
    static IS_REPORTED: Cell<bool> = const { Cell::new(false) };
}

/// A kind of side job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SideJob {
    /// The continuous backup, and snapshots for clients.
    Backup,
    /// Automatic compaction.
    Compaction,
    /// Rereading certificates, revocation lists and token keys.
    Credentials,
    /// Threads of libraries that no other job owns.
    Library,
    Logging,
    /// Hashes for clients, the journal, the end of a downgrade, and following `--members-file`.
    Maintenance,
    Metrics,
    Profile,
    /// Watching memory and disk space.
    Space,
    /// OpenTelemetry spans and `--trace-file`.
    Tracing,
}

/// A side job has panicked, and that has been reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Panicked;

impl fmt::Display for Panicked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("internal error; see the member's log")
    }
}

impl SideJob {
    pub const ALL: [SideJob; 10] = {
        use SideJob::*;
        [Backup, Compaction, Credentials, Library, Logging, Maintenance, Metrics, Profile, Space, Tracing]
    };

    /// Its name in the log and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            SideJob::Backup => "backup",
            SideJob::Compaction => "compaction",
            SideJob::Credentials => "credentials",
            SideJob::Library => "library",
            SideJob::Logging => "logging",
            SideJob::Maintenance => "maintenance",
            SideJob::Metrics => "metrics",
            SideJob::Profile => "profile",
            SideJob::Space => "space",
            SideJob::Tracing => "tracing",
        }
    }

    /// The job that this thread works for now.
    pub fn current() -> Option<SideJob> {
        CURRENT.get()
    }

    /// Gives the rest of this thread's life to the job. A panic then ends at most the thread.
    pub fn adopt_thread(self) {
        CURRENT.set(Some(self));
    }

    /// Runs `work` as this job.
    pub fn call<T>(self, work: impl FnOnce() -> T) -> Result<T, Panicked> {
        let before = CURRENT.replace(Some(self));
        IS_REPORTED.set(false);
        let result = catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
            // `Runtime::crash` unwinds without a message.
            let Some(text) = message(&*panic).filter(|text| Self::containing(text).is_some()) else {
                CURRENT.set(None);
                resume_unwind(panic)
            };
            if !IS_REPORTED.get() {
                self.report_panic(&format!("panicked: {text}"));
            }
            IS_REPORTED.set(false);
            Panicked
        });
        CURRENT.set(before);
        result
    }

    /// Runs `work` as this job, once.
    pub async fn attempt<F: Future>(self, work: F) -> Result<F::Output, Panicked> {
        let mut work = pin!(work);
        poll_fn(|cx| match self.call(|| work.as_mut().poll(cx)) {
            Ok(poll) => poll.map(Ok),
            Err(panicked) => Poll::Ready(Err(panicked)),
        })
        .await
    }

    /// Runs the future of `start` to its end, and starts it again after each panic. `stopped` ends the pause between.
    pub async fn keep_running<R: Runtime, F: Future>(self, start: impl Fn() -> F, stopped: impl Future) {
        let (mut stopped, mut pause) = (pin!(stopped), FIRST_PAUSE);
        loop {
            let began = R::now();
            if self.attempt(start()).await.is_ok() {
                return;
            }
            if R::now() - began >= MAX_PAUSE {
                pause = FIRST_PAUSE;
            }
            tracing::warn!(
                job = self.name(),
                seconds = pause.as_secs(),
                "restarting a side job after a pause"
            );
            if let Either::First(_) = select(stopped.as_mut(), R::sleep(pause)).await {
                return;
            }
            pause = MAX_PAUSE.min(2 * pause);
        }
    }

    /// The job that contains a panic of this thread with the message `text`. `None` if it must end the member.
    pub fn containing(text: &str) -> Option<SideJob> {
        CURRENT.get().filter(|_| !cfg!(mutants) && !text.starts_with(DAMAGED_RECORD))
    }

    /// Logs and counts the panic that this thread is in.
    pub fn report_panic(self, message: &str) {
        IS_REPORTED.set(true);
        PANICS[self as usize].fetch_add(1, Ordering::Relaxed);
        tracing::error!(job = self.name(), error = message, "a side job panicked; the member continues");
    }

    /// Counts an error that the job handles and logs by itself.
    pub fn count_error(self) {
        // Simulated members and runs share one process, and must not see each other's numbers.
        if !cfg!(mutants) {
            ERRORS[self as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The numbers of its errors and panics in this process, by their names in metrics.
    pub fn failures(self) -> [(&'static str, u64); 2] {
        [("error", &ERRORS), ("panic", &PANICS)]
            .map(|(kind, counts)| (kind, counts[self as usize].load(Ordering::Relaxed)))
    }
}

/// Runs `work` of the member's storage or replicated state for a side job. A panic in it ends the member.
pub(crate) async fn vital<F: Future>(work: F) -> F::Output {
    let mut work = pin!(work);
    poll_fn(|cx| {
        // A panic skips the last step, so `SideJob::call` finds no job and lets it pass.
        let job = CURRENT.take();
        let poll = work.as_mut().poll(cx);
        CURRENT.set(job);
        poll
    })
    .await
}

/// The message of a panic.
pub(crate) fn message(panic: &(dyn Any + Send)) -> Option<&str> {
    panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::pending;

    use super::*;
    use crate::tests::{TestRuntime, block_on};

    #[test]
    fn pauses_double_up_to_a_minute_and_begin_anew_after_a_long_run() {
        let [_, (_, before)] = SideJob::Compaction.failures();
        let starts = RefCell::new(Vec::new());
        block_on(async {
            let began = TestRuntime::now();
            let job = || async {
                starts.borrow_mut().push((TestRuntime::now() - began).as_secs());
                let count = starts.borrow().len();
                if count == 8 {
                    TestRuntime::sleep(MAX_PAUSE).await;
                }
                assert!(count > 8, "on purpose");
            };
            SideJob::Compaction.keep_running::<TestRuntime, _>(job, pending::<()>()).await;
        });
        assert_eq!(starts.into_inner(), [0, 1, 3, 7, 15, 31, 63, 123, 184]);
        assert_eq!(SideJob::Compaction.failures()[1], ("panic", before + 8));
        assert_eq!(SideJob::current(), None);
    }

    #[test]
    fn a_stop_ends_the_pause() {
        let starts = Cell::new(0);
        block_on(async {
            let job = || async { panic!("start {}", starts.replace(starts.get() + 1)) };
            let stopped = TestRuntime::sleep(Duration::from_secs(2));
            SideJob::Space.keep_running::<TestRuntime, _>(job, stopped).await;
        });
        assert_eq!(starts.get(), 2);
    }
}

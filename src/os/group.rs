//! The threads and tasks of one member, which end together as those of a process do. After a fatal error or a panic
//! in one task no other task is polled again, and the rest of the process goes on.

use std::cell::OnceCell;
use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Handle};

use super::blocking_pool::BlockingPool;
use crate::runtime::channel::watch;
use crate::runtime::{Either, SideJob, lock, panic_message, select};

/// As much as the main thread of a process has.
const STACK_BYTES: usize = 8 << 20;

thread_local! {
    static CURRENT: OnceCell<Arc<Group>> = const { OnceCell::new() };
}

struct Group {
    /// Whether `end` is set. Tasks read it at each poll.
    has_ended: AtomicBool,
    end: watch::Sender<Option<String>>,
    /// All threads but the first.
    threads: Mutex<Vec<JoinHandle<()>>>,
    blocking: Arc<BlockingPool>,
}

impl Group {
    fn current() -> Option<Arc<Group>> {
        CURRENT.with(|group| group.get().cloned())
    }

    /// The first reason counts.
    fn end(&self, reason: &str) {
        if !self.has_ended.swap(true, Ordering::AcqRel) {
            self.end.send_if_modified(|end| end.replace(reason.to_owned()).is_none());
        }
    }

    fn join(&self) {
        let threads = std::mem::take(&mut *lock(&self.threads));
        threads.into_iter().for_each(|thread| drop(thread.join()));
        self.blocking.close();
    }

    async fn ended(&self) -> String {
        // This group has the sender.
        let _ = self.end.subscribe().wait_for(Option::is_some).await;
        self.end.borrow().clone().unwrap_or_default()
    }
}

fn enter(group: Option<Arc<Group>>, job: Option<SideJob>) {
    if let Some(job) = job {
        job.adopt_thread();
    }
    if let Some(group) = group {
        CURRENT.with(|current| drop(current.set(group)));
    }
}

/// A runtime whose blocking threads belong to `group` and work for `job`.
fn runtime(group: Option<Arc<Group>>, job: Option<SideJob>) -> io::Result<tokio::runtime::Runtime> {
    Builder::new_current_thread().enable_all().on_thread_start(move || enter(group.clone(), job)).build()
}

/// Runs `program` on a new thread, as a new group. `report` gets its result once the group has released everything, or
/// a fatal error at once, because a failed disk may hold up the release.
pub fn launch<T: Send + 'static>(
    program: impl Future<Output = T> + Send + 'static,
    report: impl FnOnce(Result<T, String>) + Send + 'static,
) -> io::Result<()> {
    let (has_ended, end) = (AtomicBool::new(false), watch::channel(None).0);
    let group = Arc::new(Group { has_ended, end, threads: Mutex::default(), blocking: Arc::default() });
    let run = move || {
        enter(Some(group.clone()), None);
        let runtime = match runtime(Some(group.clone()), None) {
            Ok(runtime) => runtime,
            Err(error) => return report(Err(format!("cannot start the async runtime: {error}"))),
        };
        let mut program = Box::pin(supervised(program));
        match runtime.block_on(select(group.ended(), program.as_mut())) {
            Either::First(reason) => {
                report(Err(reason));
                drop(runtime);
                group.join();
                // It holds the lock of the data directory, so it goes last.
                drop(program);
            }
            Either::Second(result) => {
                group.end("the member has stopped");
                drop(runtime);
                group.join();
                report(Ok(result));
            }
        }
    };
    std::thread::Builder::new().name("member".to_owned()).stack_size(STACK_BYTES).spawn(run).map(drop)
}

/// Starts a thread that runs `main` and the tasks of the returned handle. It ends with the current group, if any.
pub(super) fn start_thread(
    name: String,
    job: Option<SideJob>,
    main: impl Future<Output = ()> + Send + 'static,
) -> io::Result<Handle> {
    let group = Group::current();
    let runtime = runtime(group.clone(), job)?;
    let (handle, own) = (runtime.handle().clone(), group.clone());
    let thread = std::thread::Builder::new().name(name).spawn(move || {
        enter(own.clone(), job);
        match own {
            Some(group) => drop(runtime.block_on(select(group.ended(), main))),
            None => runtime.block_on(main),
        }
    })?;
    if let Some(group) = group {
        lock(&group.threads).push(thread);
    }
    Ok(handle)
}

/// Runs `work` on a blocking thread of the current group, or on one of tokio's if there is no group.
pub(super) fn spawn_blocking(work: impl FnOnce() + Send + 'static) {
    let Some(group) = Group::current() else {
        #[expect(clippy::disallowed_methods, reason = "this is how blocking work is run")]
        return drop(tokio::task::spawn_blocking(work));
    };
    let (pool, runtime) = (group.blocking.clone(), Handle::current());
    pool.submit(Box::new(move || {
        enter(Some(group), None);
        let _context = runtime.enter();
        work();
    }));
}

/// Ends the current group and leaves the current task. Returns if the thread has no group.
pub(super) fn fail(reason: &str) {
    if let Some(group) = Group::current() {
        group.end(reason);
        // Unlike `panic!`, this does not call the panic hook.
        resume_unwind(Box::new(()));
    }
}

/// Runs `work`, unless the current group has ended. A panic ends the group.
pub(super) fn step<T>(work: impl FnOnce() -> T) -> Option<T> {
    CURRENT.with(|group| {
        let group = group.get();
        if group.is_some_and(|group| group.has_ended.load(Ordering::Acquire)) {
            return None;
        }
        let payload = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(result) => return Some(result),
            Err(payload) => payload,
        };
        let Some(group) = group else { resume_unwind(payload) };
        group.end(&format!("panicked: {}", panic_message(&*payload).unwrap_or("without a message")));
        None
    })
}

pin_project_lite::pin_project! {
    /// A task of which each poll is a [`step`].
    pub(super) struct Supervised<F> {
        #[pin]
        task: F,
    }
}

pub(super) fn supervised<F>(task: F) -> Supervised<F> {
    Supervised { task }
}

impl<F: Future> Future for Supervised<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        step(|| self.project().task.poll(cx)).unwrap_or(Poll::Pending)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::mpsc;

    use super::*;
    use crate::os::{ConnectionThreads, OsRuntime};
    use crate::runtime::{Runtime, vital};
    use crate::types::{KeyValue, KeyValueFields};

    fn outcome(program: impl Future<Output = ()> + Send + 'static) -> Result<(), String> {
        let (sender, receiver) = mpsc::channel();
        launch(program, move |result| drop(sender.send(result))).expect("a thread");
        receiver.recv().expect("a report")
    }

    #[test]
    fn no_task_runs_after_a_fatal_error() {
        let (sender, receiver) = mpsc::channel();
        let ended = outcome(async move {
            OsRuntime::spawn_detached("first", async { OsRuntime::crash("the sync failed") });
            OsRuntime::spawn_detached("second", async move { sender.send("acknowledged").expect("sent") });
            pending().await
        });
        assert_eq!(ended, Err("the sync failed".to_owned()));
        assert_eq!(receiver.recv().ok(), None);
    }

    #[test]
    fn a_panic_on_any_thread_ends_the_group() {
        let blocking = outcome(async {
            let _: Result<(), _> = OsRuntime::spawn_blocking("work", || panic!("on purpose")).await;
            pending().await
        });
        let connection = outcome(async {
            let threads = ConnectionThreads::start(1).expect("a thread");
            let _task = threads.spawn(0, async { panic!("on purpose") });
            pending().await
        });
        assert_eq!(blocking, Err("panicked: on purpose".to_owned()));
        assert_eq!(connection, blocking);
    }

    /// How a member ends that runs `job` as a side job and then stops.
    fn outcome_of_job(job: impl Future<Output = ()> + Send + 'static) -> Result<(), String> {
        outcome(async {
            let _ = SideJob::Maintenance.attempt(job).await;
            // The group's end is noticed between two polls.
            crate::runtime::yield_now().await;
        })
    }

    #[test]
    fn a_panic_in_a_side_job_or_its_blocking_work_leaves_the_group_running() {
        assert_eq!(outcome_of_job(async { panic!("on purpose") }), Ok(()));
        let blocking = async {
            let _: Result<(), _> = OsRuntime::spawn_blocking("work", || panic!("on purpose")).await;
        };
        assert_eq!(outcome_of_job(blocking), Ok(()));
        assert_eq!(SideJob::Maintenance.failures()[1], ("panic", 2));
    }

    #[test]
    fn a_side_job_does_not_hide_a_failure_of_the_member() {
        let crashed = outcome_of_job(async { OsRuntime::crash("the sync failed") });
        assert_eq!(crashed, Err("the sync failed".to_owned()));
        let in_storage = outcome_of_job(vital(async { panic!("on purpose") }));
        assert_eq!(in_storage, Err("panicked: on purpose".to_owned()));
        let in_task = outcome_of_job(async {
            let _: Result<(), _> = OsRuntime::spawn("peer link", async { panic!("on purpose") }).await;
        });
        assert_eq!(in_task, in_storage);
        let record = KeyValue::new(KeyValueFields::default(), b"key", b"value").with_flipped_bit(0);
        let corrupted = outcome_of_job(async {
            let _ = OsRuntime::spawn_blocking("work", move || record.verify()).await;
            pending().await
        });
        assert!(corrupted.is_err_and(|reason| reason.contains("corrupted in memory")));
    }

    #[test]
    fn the_end_of_the_program_releases_what_its_tasks_hold() {
        let held = Arc::new(());
        let hold = |held: Arc<()>| async move {
            let _held = held;
            pending().await
        };
        let (here, there) = (hold(held.clone()), hold(held.clone()));
        let ended = outcome(async {
            OsRuntime::spawn_detached("task", here);
            ConnectionThreads::start(1).expect("a thread").spawn(0, there).detach();
        });
        assert_eq!((ended, Arc::strong_count(&held)), (Ok(()), 1));
    }
}

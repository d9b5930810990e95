//! The runtime traits: time, randomness, tasks, network and disk. Production (`os/`, on tokio) and the
//! simulator (`sim/world/src/`, on madsim) implement them.
//!
//! Rules for all code that also runs in the simulator:
//!
//! - Time, randomness, sockets, files and threads are only accessed through these traits.
//! - [`select`] replaces `tokio::select!`, whose order is random. Channels come from [`channel`].
//! - No lock is held across an await.
//! - A failed sync ends the node. It must never be retried: the next start recovers from the disk.
//! - After a connection breaks, the last messages may or may not have arrived.
//!
//! tokio's `sync` primitives and I/O traits are allowed. They need no runtime and are deterministic, except
//! for `tokio::sync::watch`.

mod catch;
pub mod channel;
mod clock;
mod connection_errors;
pub mod connections;
mod disk;
mod etcd_program;
mod file_system;
mod lock;
mod machine;
pub mod memory;
mod names;
mod net;
mod observe;
#[cfg(not(threads))]
mod outputs;
mod process;
mod profile;
mod select;
#[cfg(not(threads))]
mod side_job;
mod slow_log;
pub mod sync;
mod task;
pub mod wake_queue;

pub use catch::{catch, is_caught};
pub use clock::{Instant, WallTime};
#[cfg(not(threads))]
pub(crate) use connection_errors::ConnectionErrors;
pub use disk::{BlockFile, Departure, Disk, File, OpenMode, Overlay, is_disk_full, replace_file};
pub(crate) use disk::{MIN_VOLUME_BYTES, fit_to_volume, is_refusal, is_unopened, names_in};
pub use etcd_program::{EtcdProgram, Process, RunsEtcd};
pub use file_system::{FileKind, FileStatus, FileSystem};
pub use lock::lock;
pub use machine::{DiskOf, Machine, NetOf};
#[cfg(not(threads))]
pub(crate) use names::{are_same_urls, dial_any, is_same_url, may_be_same_url, member_at, worse_failure};
pub use net::{Listener, Net, Stream};
pub use observe::{LogFingerprint, Observation, Role};
#[cfg(not(threads))]
pub use outputs::{LineBatch, LineQueue, Notice, ProgramHost, Urgency};
#[cfg(not(threads))]
pub(crate) use process::DROPPED_LOG_LINES;
pub use process::{MachineMemory, ProcessUsage};
pub use profile::CpuProfile;
pub use select::{Either, Select, Timeout, select, timeout};
#[cfg(not(threads))]
pub(crate) use side_job::{SideJob, message as panic_message, vital};
pub use slow_log::SlowLog;
#[cfg(not(threads))]
pub(crate) use slow_log::describe_stages;
pub use task::{AbortOnDrop, Task, TaskError};

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::task::Context;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;

/// The source of time, tasks, randomness, network and disk.
///
/// Implementations are zero-sized markers. Most operations are associated functions, for which the simulator
/// knows the current node. Network and disk are values that each node gets at its start.
pub trait Runtime:
    Debug + Clone + Copy + Default + PartialEq + Eq + PartialOrd + Ord + Send + Sync + 'static
{
    /// The network of a node.
    type Net: Net;
    /// A directory of durable storage.
    type Disk: Disk;
    /// A timer on the node's own monotonic clock.
    type Sleep: Future<Output = ()> + Send + Sync + 'static;

    /// The node's monotonic clock. Its speed may differ from other nodes' clocks.
    fn now() -> Instant;

    /// The node's time of day. It may jump, so timers use [`Runtime::now`]. It must still be about right: it
    /// decides whether certificates and JWTs are valid, dates and expires backups, and goes into new member IDs.
    fn wall_time() -> WallTime;

    /// Completes once `now() >= deadline`, on the node's own clock.
    fn sleep_until(deadline: Instant) -> Self::Sleep;

    /// Completes after `duration` on the node's own clock.
    fn sleep(duration: Duration) -> Self::Sleep {
        Self::sleep_until(Self::now() + duration)
    }

    /// Starts a task, which the returned guard aborts on drop. Callers use [`Runtime::spawn`].
    fn spawn_raw(name: &'static str, future: BoxFuture<'static, ()>) -> AbortOnDrop;

    /// Starts a task that runs to its end. In production it needs no box, unlike [`Runtime::spawn`].
    fn spawn_detached<F>(name: &'static str, future: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        Self::spawn_raw(name, Box::pin(future)).detach();
    }

    /// Runs blocking work off the async threads (inline in simulation).
    fn spawn_blocking<T, F>(name: &'static str, work: F) -> Task<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static;

    /// Starts a named task.
    fn spawn<F>(name: &'static str, future: F) -> Task<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let (sender, receiver) = channel::oneshot::channel();
        let guard = Self::spawn_raw(
            name,
            Box::pin(async move {
                // The receiver is gone if the task was detached.
                let _ = sender.send(future.await);
            }),
        );
        Task::new(receiver, guard)
    }

    /// Wakes the current task after all other tasks that are ready, and after network and timers were polled.
    /// Long work with low priority calls this between its steps.
    fn yield_to_io(cx: &mut Context<'_>) {
        cx.waker().wake_by_ref();
    }

    /// A new random number generator for the purpose `label`. In the simulator its seed derives from the
    /// run's seed, the node, its incarnation and the label.
    fn rng(label: &'static str) -> ChaCha8Rng;

    /// The certificates of the CAs that the machine trusts, in PEM. Blocks.
    fn system_authorities() -> Vec<u8> {
        Self::read_file("/etc/ssl/cert.pem").unwrap_or_default()
    }

    /// Reads a file outside of the data directory, such as a certificate. Blocks.
    fn read_file(_path: &str) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// The resources of the process, for metrics. `None` if they are not this member's own. Blocks.
    fn process_usage() -> Option<ProcessUsage> {
        None
    }

    /// Samples what all threads of the process do, for `duration`. Errors: Unsupported; ResourceBusy, if another profile
    /// is being taken.
    fn profile_cpu(_duration: Duration) -> BoxFuture<'static, io::Result<CpuProfile>> {
        Box::pin(std::future::ready(Err(io::ErrorKind::Unsupported.into())))
    }

    /// The memory that this node can use. `None` if it is not known. Blocks.
    fn memory() -> Option<MachineMemory> {
        None
    }

    /// Returns memory that the process has freed to the operating system, so that [`Runtime::memory`] shows it.
    fn release_memory() {}

    /// Whether observations are used. If not, hot paths do not build them.
    fn observing() -> bool;

    /// Reports an observation. Must not block.
    fn observe(observation: Observation);

    /// Ends the node at once, after a broken invariant or a failed sync. In production its `Member` ends with
    /// `reason`; without one the process exits with code 1.
    fn crash(reason: &str) -> !;
}

/// Lets all other ready tasks, network and timers run first. See [`Runtime::yield_to_io`].
pub async fn yield_to_io<R: Runtime>() {
    yield_once(R::yield_to_io).await
}

/// Lets other ready tasks run first. Sockets and timers may wait for dozens of such turns, so long work uses
/// [`yield_to_io`].
pub async fn yield_now() {
    yield_once(|cx| cx.waker().wake_by_ref()).await
}

fn yield_once(wake: impl Fn(&mut Context<'_>)) -> impl Future<Output = ()> {
    let mut yielded = false;
    std::future::poll_fn(move |cx| {
        use std::task::Poll;
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        wake(cx);
        Poll::Pending
    })
}

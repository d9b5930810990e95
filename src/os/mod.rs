//! The production runtime: tokio's tasks, timers and sockets; the operating system's clocks, files and
//! random numbers. Only this module creates threads.

mod allocator;
mod authorities;
mod blocking_pool;
mod connection_threads;
#[cfg(test)]
pub(crate) mod counting_allocator;
mod disk;
mod dns;
mod etcd_program;
mod file_system;
mod gradual_removal;
mod group;
mod host;
mod io_threads;
mod net;
mod output_queue;
mod owner;
mod platform;
mod progress;
mod read_only;
mod shared_listener;
mod sockets;
mod terminal;
#[cfg(test)]
mod tests;
pub mod trace;

pub(crate) use allocator::fit_allocator;
pub use connection_threads::ConnectionThreads;
pub use disk::{OsBlockFile, OsDisk, OsFile};
pub use dns::DnsResolver;
pub(crate) use group::launch;
pub use host::OsHost;
pub use net::{OsNet, OsStream};
pub(crate) use output_queue::{flush_outputs, flush_outputs_on_abort, print_error};
pub(crate) use owner::keep_owners;
#[cfg(mutants)]
pub use platform::children_cpu_time;
pub(crate) use platform::{abort, defer_huge_pages, path_of_url, stop_signals};
pub use platform::{machine_time, raise_open_file_limit};
pub(crate) use progress::Progress;
pub use shared_listener::OsListener;
pub(crate) use terminal::{Input, Line, Screen, ask_password};
pub use trace::set_trace_file;

use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::OnceLock;
use std::task::Context;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use connection_threads::with_queued_wakes;
use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

use crate::runtime::{
    AbortOnDrop, CpuProfile, Instant, MachineMemory, Observation, ProcessUsage, Runtime, SideJob, Task,
    WallTime, channel::oneshot,
};

/// The production runtime.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct OsRuntime;

/// [`Runtime::now`] at the start of the process. Not 0, so that an instant shortly before it exists.
const FIRST_INSTANT_NS: u64 = 1_000_000_000;

/// The start of the process's monotonic clock.
fn start() -> std::time::Instant {
    static START: OnceLock<std::time::Instant> = OnceLock::new();
    #[expect(clippy::disallowed_methods, reason = "this is the clock")]
    *START.get_or_init(std::time::Instant::now)
}

impl Runtime for OsRuntime {
    type Net = OsNet;
    type Disk = OsDisk;
    type Sleep = tokio::time::Sleep;

    fn now() -> Instant {
        Instant(u64::try_from(start().elapsed().as_nanos()).unwrap_or(u64::MAX) + FIRST_INSTANT_NS)
    }

    fn wall_time() -> WallTime {
        #[expect(clippy::disallowed_methods, reason = "this is the wall clock")]
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        WallTime(i128::try_from(now.as_nanos()).unwrap_or(i128::MAX))
    }

    fn sleep_until(deadline: Instant) -> tokio::time::Sleep {
        tokio::time::sleep_until(
            (start() + Duration::from_nanos(deadline.0.saturating_sub(FIRST_INSTANT_NS))).into(),
        )
    }

    fn spawn_raw(_name: &'static str, future: BoxFuture<'static, ()>) -> AbortOnDrop {
        #[expect(clippy::disallowed_methods, reason = "this is how tasks are spawned")]
        let handle = tokio::spawn(with_queued_wakes(group::supervised(future))).abort_handle();
        AbortOnDrop::new(move || handle.abort())
    }

    fn spawn_detached<F>(_name: &'static str, future: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        #[expect(clippy::disallowed_methods, reason = "this is how tasks are spawned")]
        drop(tokio::spawn(with_queued_wakes(group::supervised(future))));
    }

    fn spawn_blocking<T, F>(_name: &'static str, work: F) -> Task<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let job = SideJob::current();
        let work = move || match job {
            Some(job) => job.call(work).ok(),
            None => Some(work()),
        };
        group::spawn_blocking(move || {
            // Fails if the task was dropped.
            let _ = group::step(work).flatten().map(|result| sender.send(result));
            allocator::follow_releases();
        });
        // Blocking work cannot be aborted.
        Task::new(receiver, AbortOnDrop::new(|| {}))
    }

    fn yield_to_io(cx: &mut Context<'_>) {
        // While tasks are ready, tokio polls the network only once in many tasks. `yield_now` defers the
        // task until after the next poll of the network. One poll of its future registers the task.
        let _ = pin!(tokio::task::yield_now()).poll(cx);
    }

    fn rng(_label: &'static str) -> ChaCha8Rng {
        let mut seed = [0; 32];
        fill_with_entropy(&mut seed);
        ChaCha8Rng::from_seed(seed)
    }

    fn read_file(path: &str) -> io::Result<Vec<u8>> {
        std::fs::read(path)
    }

    fn system_authorities() -> Vec<u8> {
        authorities::of_system()
    }

    fn process_usage() -> Option<ProcessUsage> {
        platform::process_usage()
    }

    fn profile_cpu(duration: Duration) -> BoxFuture<'static, io::Result<CpuProfile>> {
        Box::pin(platform::profile_cpu(duration))
    }

    fn memory() -> Option<MachineMemory> {
        platform::memory()
    }

    fn release_memory() {
        allocator::release_memory();
    }

    fn observing() -> bool {
        trace::is_on()
    }

    fn observe(observation: Observation) {
        trace::write(&observation);
    }

    fn crash(reason: &str) -> ! {
        tracing::error!("fatal: {reason}");
        group::fail(reason);
        // A node that was opened without a `Member` has nobody to return the error to.
        print_error(&format!("etched: fatal: {reason}"));
        flush_outputs();
        std::process::exit(1)
    }
}

/// Fills `buffer` from the operating system's random number generator. Ends the process on failure:
/// ids and tokens would be predictable.
fn fill_with_entropy(buffer: &mut [u8]) {
    if let Err(error) = getrandom::fill(buffer) {
        OsRuntime::crash(&format!("the operating system provides no random numbers: {error}"));
    }
}

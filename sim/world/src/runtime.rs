//! [`SimRuntime`]: the runtime traits in this world. It acts for the current process.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use etched::runtime::channel::oneshot;
use etched::runtime::{
    AbortOnDrop, CpuProfile, Instant, MachineMemory, Observation, ProcessUsage, Runtime, Task, WallTime,
};
use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;

use super::blocking;
use super::node::{crash, spawn_here};
use super::process_id::current_process;
use super::timers::Key;
use super::{SimDisk, SimNet, WorldState, lock, rng};

/// The simulated world as a [`Runtime`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimRuntime;

impl Runtime for SimRuntime {
    type Net = SimNet;
    type Disk = SimDisk;
    type Sleep = SimSleep;

    fn now() -> Instant {
        WorldState::with_current(|world| Instant(world.local_now(current_process().node)))
    }

    fn wall_time() -> WallTime {
        WorldState::with_current(|world| {
            let now = world.true_now();
            WallTime(world.timers().clock(current_process().node).wall(now))
        })
    }

    fn sleep_until(deadline: Instant) -> SimSleep {
        SimSleep::new(WorldState::current(), current_process().node, deadline.0)
    }

    fn spawn_raw(name: &'static str, future: BoxFuture<'static, ()>) -> AbortOnDrop {
        spawn_here(&WorldState::current(), name, future)
    }

    fn spawn_blocking<T, F>(name: &'static str, work: F) -> Task<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let world = WorldState::current();
        let (sender, receiver) = oneshot::channel();
        let task = async move {
            let (result, duration_ns) = blocking::measure(work);
            // A simulated store is too small for a delete to take time by itself.
            let computing_ns = if name == "apply" { 40_000_000 } else { 0 };
            WorldState::current().sleep_true(duration_ns + computing_ns).await;
            // Fails if the caller has dropped the handle.
            let _ = sender.send(result);
        };
        // As on a real thread, blocking work continues when its handle is dropped.
        spawn_here(&world, name, Box::pin(task)).detach();
        Task::new(receiver, AbortOnDrop::new(|| ()))
    }

    fn rng(label: &'static str) -> ChaCha8Rng {
        WorldState::with_current(|world| {
            let process = current_process();
            let mut draws = lock(&world.draws);
            let key = (process.node, process.incarnation, rng::label_hash(label));
            let counter = draws.entry(key).or_insert(0);
            *counter += 1;
            let seed = world.seed ^ world.salt.load(Ordering::Relaxed);
            rng::chacha(seed, label, process.node, process.incarnation, *counter)
        })
    }

    fn read_file(path: &str) -> io::Result<Vec<u8>> {
        let found = WorldState::with_current(|world| lock(&world.files).get(path).cloned());
        found.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn memory() -> Option<MachineMemory> {
        WorldState::with_current(|world| world.nodes()[current_process().node as usize].memory())
    }

    /// Fixed numbers, each different from the others.
    fn process_usage() -> Option<ProcessUsage> {
        Some(ProcessUsage {
            cpu_seconds: 1.0,
            start_seconds: 2.0,
            resident_bytes: 3,
            virtual_bytes: 4,
            open_files: 5,
            max_open_files: 6,
        })
    }

    /// A fixed profile.
    fn profile_cpu(duration: Duration) -> BoxFuture<'static, io::Result<CpuProfile>> {
        Box::pin(async move {
            SimRuntime::sleep(duration).await;
            let functions = vec!["main".to_owned(), "work".to_owned()];
            Ok(CpuProfile { interval: Duration::from_millis(10), functions, stacks: vec![(vec![1, 0], 3)] })
        })
    }

    fn observing() -> bool {
        true
    }

    fn observe(observation: Observation) {
        WorldState::current().observe(current_process(), observation);
    }

    fn crash(reason: &str) -> ! {
        crash(&WorldState::current(), reason)
    }
}

/// A timer on one node's own clock. It has at most one entry in the node's queue, which its drop removes.
pub struct SimSleep {
    world: Arc<WorldState>,
    node: u32,
    deadline_ns: u64,
    key: Option<Key>,
}

impl SimSleep {
    pub(super) fn new(world: Arc<WorldState>, node: u32, deadline_ns: u64) -> SimSleep {
        SimSleep { world, node, deadline_ns, key: None }
    }
}

impl std::fmt::Debug for SimSleep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SimSleep(n{} until {} ns)", self.node, self.deadline_ns)
    }
}

impl Future for SimSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let sleep = &mut *self;
        let mut timers = sleep.world.timers();
        if timers.local_now(sleep.node) >= sleep.deadline_ns {
            return Poll::Ready(());
        }
        match sleep.key {
            Some(key) => timers.update_sleeper(sleep.node, key, cx.waker()),
            None => {
                sleep.key = Some(timers.add_sleeper(sleep.node, sleep.deadline_ns, cx.waker().clone()));
            }
        }
        Poll::Pending
    }
}

impl Drop for SimSleep {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            let waker = self.world.timers().remove_sleeper(self.node, key);
            drop(waker);
        }
    }
}

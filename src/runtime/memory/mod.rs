//! A runtime for unit tests and fuzz targets: one thread, a disk in memory, and power cuts at a chosen
//! operation.

mod disk;
mod medium;
#[cfg(test)]
pub mod transcript;

pub use super::yield_now;
pub use disk::{MemoryDisk, MemoryFile};
pub use medium::{Loss, draw};

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::io::Empty;

use super::channel::oneshot;
use super::{AbortOnDrop, Instant, Listener, Net, Observation, Runtime, Stream, Task, WallTime};

/// The runtime. It has no network, and its clock never advances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Memory;

/// The node called [`Runtime::crash`] with this reason.
#[derive(Debug, PartialEq, Eq)]
pub struct Crashed(pub String);

type Queue = Rc<RefCell<Vec<(Arc<AtomicBool>, BoxFuture<'static, ()>)>>>;

thread_local! {
    static TASKS: Queue = Rc::default();
    static OBSERVATIONS: RefCell<Vec<Observation>> = const { RefCell::new(Vec::new()) };
}

/// Runs `main` and the tasks that it spawns until `main` ends or the node crashes. Remaining tasks are
/// dropped.
pub fn run<T>(main: impl Future<Output = T>) -> Result<T, Crashed> {
    let mut main = Box::pin(main);
    let result = catch_unwind(AssertUnwindSafe(|| {
        let mut cx = Context::from_waker(Waker::noop());
        loop {
            if let Poll::Ready(value) = main.as_mut().poll(&mut cx) {
                return value;
            }
            poll_tasks(&mut cx);
        }
    }));
    drop(main);
    TASKS.with(|tasks| drop(std::mem::take(&mut *tasks.borrow_mut())));
    result.map_err(|panic| match panic.downcast::<Crashed>() {
        Ok(crashed) => *crashed,
        Err(other) => resume_unwind(other),
    })
}

fn poll_tasks(cx: &mut Context<'_>) {
    let tasks = TASKS.with(Rc::clone);
    let mut running = std::mem::take(&mut *tasks.borrow_mut());
    running.retain_mut(|(aborted, task)| {
        !aborted.load(Ordering::Relaxed) && task.as_mut().poll(cx).is_pending()
    });
    running.append(&mut tasks.borrow_mut());
    *tasks.borrow_mut() = running;
}

/// Takes the observations since the last call.
pub fn observations() -> Vec<Observation> {
    OBSERVATIONS.with(|seen| std::mem::take(&mut *seen.borrow_mut()))
}

impl Runtime for Memory {
    type Net = NoNet;
    type Disk = MemoryDisk;
    type Sleep = std::future::Pending<()>;

    fn now() -> Instant {
        Instant::default()
    }

    fn wall_time() -> WallTime {
        WallTime::default()
    }

    fn sleep_until(_deadline: Instant) -> Self::Sleep {
        std::future::pending()
    }

    fn spawn_raw(_name: &'static str, future: BoxFuture<'static, ()>) -> AbortOnDrop {
        let aborted = Arc::new(AtomicBool::new(false));
        TASKS.with(|tasks| tasks.borrow_mut().push((aborted.clone(), future)));
        AbortOnDrop::new(move || aborted.store(true, Ordering::Relaxed))
    }

    fn spawn_blocking<T, F>(_name: &'static str, work: F) -> Task<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let _ = sender.send(work());
        Task::new(receiver, AbortOnDrop::new(|| {}))
    }

    fn rng(label: &'static str) -> ChaCha8Rng {
        ChaCha8Rng::seed_from_u64(label.len() as u64)
    }

    fn observing() -> bool {
        true
    }

    fn observe(observation: Observation) {
        OBSERVATIONS.with(|seen| seen.borrow_mut().push(observation));
    }

    fn crash(reason: &str) -> ! {
        resume_unwind(Box::new(Crashed(reason.to_owned())))
    }
}

/// A network on which every operation fails.
#[derive(Clone)]
pub struct NoNet;

impl Net for NoNet {
    type Stream = Empty;
    type Listener = NoListener;
    async fn listen(&self, _address: &str) -> io::Result<NoListener> {
        Err(io::ErrorKind::Unsupported.into())
    }
    async fn dial(&self, _address: &str) -> io::Result<Empty> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

pub struct NoListener;

impl Listener for NoListener {
    type Stream = Empty;
    async fn accept(&mut self) -> io::Result<Empty> {
        Err(io::ErrorKind::Unsupported.into())
    }
    fn local_address(&self) -> String {
        String::new()
    }
}

impl Stream for Empty {
    fn peer_address(&self) -> String {
        String::new()
    }
}

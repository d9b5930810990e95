//! A [`Process`] is one run of a member, from its start to its end. The runtime's functions act for the current one.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Instant;

use etched::runtime::lock;
use futures_util::future::BoxFuture;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use tokio::sync::Notify;

use crate::machine::Machine;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Process>>> = const { RefCell::new(None) };
}

/// One run of a member.
pub struct Process {
    pub machine: Arc<Machine>,
    /// Number of this run on its machine, from 1.
    incarnation: u64,
    /// The host's clock at the start.
    pub started: Instant,
    /// Number of generators by label.
    generators: Mutex<BTreeMap<&'static str, u64>>,
    /// The reason why the process cannot go on.
    failure: Mutex<Option<String>>,
    has_failed: Notify,
}

impl Process {
    /// The next process of `machine`, which begins at `started`.
    pub fn new(machine: Arc<Machine>, started: Instant) -> Arc<Process> {
        Arc::new(Process {
            incarnation: machine.count_start(),
            machine,
            started,
            generators: Mutex::default(),
            failure: Mutex::default(),
            has_failed: Notify::new(),
        })
    }

    /// The process whose code runs now.
    pub fn current() -> Arc<Process> {
        let current = CURRENT.with_borrow(Clone::clone);
        current.expect("only a member's own tasks use its runtime")
    }

    /// A new random number generator, which follows from the seed, the machine, the incarnation and the label.
    pub fn generator(&self, label: &'static str) -> ChaCha8Rng {
        let mut generators = lock(&self.generators);
        let number = generators.entry(label).or_insert(0);
        *number += 1;
        let place = hash(hash(FNV_OFFSET, self.machine.name().as_bytes()), &self.incarnation.to_le_bytes());
        let mut key = [0; 32];
        let words = [self.machine.seed(), place, hash(FNV_OFFSET, label.as_bytes()), *number];
        for (part, word) in key.as_chunks_mut().0.iter_mut().zip(words) {
            *part = word.to_le_bytes();
        }
        ChaCha8Rng::from_seed(key)
    }

    /// Ends the process: none of its tasks runs again. The first reason counts.
    pub fn fail(&self, reason: String) {
        lock(&self.failure).get_or_insert(reason);
        self.has_failed.notify_one();
    }

    fn is_failed(&self) -> bool {
        lock(&self.failure).is_some()
    }

    /// Waits until the process cannot go on. Returns the reason.
    pub async fn failed(&self) -> String {
        loop {
            if let Some(reason) = lock(&self.failure).clone() {
                return reason;
            }
            self.has_failed.notified().await;
        }
    }
}

const FNV_OFFSET: u64 = 0xcbf2_9ce4_8422_2325;

/// FNV-1a, continued from `state`.
fn hash(state: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(state, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3))
}

/// All tasks of a process. The process is the current one while they run and while they are dropped. They stand still
/// while the machine is paused.
pub struct Running<F> {
    process: Arc<Process>,
    tasks: Option<Pin<Box<F>>>,
}

impl<F: Future> Running<F> {
    pub fn new(process: Arc<Process>, tasks: F) -> Self {
        Running { process, tasks: Some(Box::pin(tasks)) }
    }
}

impl<F> Running<F> {
    fn as_current<T>(process: &Arc<Process>, run: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(process.clone()));
        let result = run();
        CURRENT.set(before);
        result
    }
}

impl<F: Future> Future for Running<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let Running { process, tasks } = &mut *self;
        match tasks {
            Some(tasks) if !process.machine.stands_still(cx.waker()) => {
                Self::as_current(process, || tasks.as_mut().poll(cx))
            }
            _ => Poll::Pending,
        }
    }
}

impl<F> Drop for Running<F> {
    fn drop(&mut self) {
        let tasks = self.tasks.take();
        Self::as_current(&self.process, || drop(tasks));
        self.process.machine.has_stopped(self.process.incarnation);
    }
}

/// A task of a process. Its panic ends the process.
pub struct ProcessTask {
    process: Arc<Process>,
    future: BoxFuture<'static, ()>,
}

impl ProcessTask {
    pub fn new(future: BoxFuture<'static, ()>) -> Self {
        ProcessTask { process: Process::current(), future }
    }
}

impl Future for ProcessTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.process.is_failed() {
            return Poll::Pending;
        }
        let polled = catch_unwind(AssertUnwindSafe(|| self.future.as_mut().poll(cx)));
        polled.unwrap_or_else(|panic| {
            self.process.fail(format!("it panicked: {}", message(&*panic)));
            Poll::Pending
        })
    }
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("without a message")
}

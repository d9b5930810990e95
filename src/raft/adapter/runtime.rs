//! openraft's runtime traits on top of [`Runtime`]: tasks, timers, channels and random numbers.

use std::fmt;
use std::future::Future;
use std::marker::PhantomData;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_util::future::{MapErr, TryFutureExt};
use openraft_rt::{AsyncRuntime, OptionalSend};

use super::channels::{Channels, Mutex};
use crate::runtime::channel::oneshot;
use crate::runtime::{self, Runtime, Task, TaskError};

/// Implements openraft's `AsyncRuntime` by `R`. It has no values outside openraft's conformance suite.
#[derive(Debug)]
pub struct RaftRuntime<R>(PhantomData<R>);

/// A future with a deadline. The future is polled before the timer.
pub struct Timeout<S, F> {
    future: Pin<Box<F>>,
    sleep: Pin<Box<S>>,
}

impl<S: Future<Output = ()>, F: Future> Future for Timeout<S, F> {
    type Output = Result<F::Output, Elapsed>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(value) = self.future.as_mut().poll(cx) {
            return Poll::Ready(Ok(value));
        }
        self.sleep.as_mut().poll(cx).map(|()| Err(Elapsed))
    }
}

/// The deadline of a [`Timeout`] passed.
#[derive(Debug, thiserror::Error)]
#[error("the deadline passed")]
pub struct Elapsed;

/// A [`runtime::Instant`] with the runtime that it was read from, as openraft's traits require.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant<R>(runtime::Instant, PhantomData<fn() -> R>);

impl<R> Instant<R> {
    /// The instant without the runtime.
    pub fn into_inner(self) -> runtime::Instant {
        self.0
    }
}

impl<R> fmt::Debug for Instant<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ns", self.0.0)
    }
}

impl<R> Add<Duration> for Instant<R> {
    type Output = Self;
    fn add(self, rhs: Duration) -> Self {
        Instant(self.0 + rhs, PhantomData)
    }
}

impl<R> AddAssign<Duration> for Instant<R> {
    fn add_assign(&mut self, rhs: Duration) {
        self.0 += rhs;
    }
}

impl<R> Sub<Duration> for Instant<R> {
    type Output = Self;
    fn sub(self, rhs: Duration) -> Self {
        Instant(self.0 - rhs, PhantomData)
    }
}

impl<R> SubAssign<Duration> for Instant<R> {
    fn sub_assign(&mut self, rhs: Duration) {
        self.0 -= rhs;
    }
}

impl<R> Sub for Instant<R> {
    type Output = Duration;
    fn sub(self, rhs: Self) -> Duration {
        self.0 - rhs.0
    }
}

impl<R: Runtime> openraft_rt::Instant for Instant<R> {
    fn now() -> Self {
        Instant(R::now(), PhantomData)
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        let ns = self.0.0.checked_add(duration.as_nanos().try_into().ok()?)?;
        Some(Instant(runtime::Instant(ns), PhantomData))
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        let ns = self.0.0.checked_sub(duration.as_nanos().try_into().ok()?)?;
        Some(Instant(runtime::Instant(ns), PhantomData))
    }
}

impl<R: Runtime> AsyncRuntime for RaftRuntime<R> {
    type JoinError = TaskError;
    /// The task continues when its handle is dropped.
    type JoinHandle<T: OptionalSend + 'static> =
        MapErr<oneshot::Receiver<T>, fn(oneshot::error::RecvError) -> TaskError>;
    type Sleep = R::Sleep;
    type Instant = Instant<R>;
    type TimeoutError = Elapsed;
    type Timeout<O, F: Future<Output = O> + OptionalSend> = Timeout<R::Sleep, F>;
    type ThreadLocalRng = rand_chacha::ChaCha8Rng;
    type Mpsc = Channels;
    type Watch = Channels;
    type Oneshot = Channels;
    type Mutex<T: OptionalSend + 'static> = Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let task: Task<()> = R::spawn("raft", async move {
            let _ = sender.send(future.await);
        });
        task.detach();
        receiver.map_err(|_| TaskError)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        R::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        R::sleep_until(deadline.0)
    }

    fn timeout<O, F: Future<Output = O> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<O, F> {
        Self::timeout_at(Instant(R::now() + duration, PhantomData), future)
    }

    fn timeout_at<O, F: Future<Output = O> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<O, F> {
        Timeout { future: Box::pin(future), sleep: Box::pin(R::sleep_until(deadline.0)) }
    }

    fn is_panic(_: &TaskError) -> bool {
        // openraft's tasks are never aborted, so a task without a result has panicked.
        true
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        R::rng("raft")
    }

    async fn spawn_blocking<F, T>(work: F) -> Result<T, std::io::Error>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        R::spawn_blocking("raft", work).await.map_err(std::io::Error::other)
    }

    fn new(_: usize) -> Self {
        RaftRuntime(PhantomData)
    }

    /// Only for openraft's conformance suite. Parks this thread; another thread runs the tasks.
    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        struct Unpark(std::thread::Thread);
        impl Wake for Unpark {
            fn wake(self: Arc<Self>) {
                self.0.unpark();
            }
        }
        let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
        let mut cx = Context::from_waker(&waker);
        let mut future = pin!(future);
        loop {
            if let Poll::Ready(value) = future.as_mut().poll(&mut cx) {
                return value;
            }
            std::thread::park();
        }
    }
}

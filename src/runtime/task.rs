//! Handles of spawned tasks.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use super::channel::oneshot;

/// Aborts a task when dropped.
pub struct AbortOnDrop(Option<Box<dyn FnOnce() + Send + Sync>>);

impl AbortOnDrop {
    /// Calls `abort` when dropped.
    pub fn new(abort: impl FnOnce() + Send + Sync + 'static) -> Self {
        AbortOnDrop(Some(Box::new(abort)))
    }

    /// Lets the task run to its end.
    pub fn detach(mut self) {
        self.0 = None;
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        if let Some(abort) = self.0.take() {
            abort();
        }
    }
}

impl fmt::Debug for AbortOnDrop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AbortOnDrop")
    }
}

/// A running task. It is a future of the task's result, and aborts the task when dropped.
#[derive(Debug)]
pub struct Task<T> {
    result: oneshot::Receiver<T>,
    guard: Option<AbortOnDrop>,
}

/// The task ended without a result: it panicked or was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the task ended without a result (it panicked or was aborted)")]
pub struct TaskError;

impl<T> Task<T> {
    /// The handle of a task that sends its result to `result` and that `guard` aborts.
    pub fn new(result: oneshot::Receiver<T>, guard: AbortOnDrop) -> Self {
        Task { result, guard: Some(guard) }
    }

    /// Aborts the task. Its handle completes with an error.
    pub fn abort(&mut self) {
        self.guard = None;
    }

    /// Lets the task run to its end and discards its result.
    pub fn detach(mut self) {
        if let Some(guard) = self.guard.take() {
            guard.detach();
        }
    }
}

impl<T> Future for Task<T> {
    type Output = Result<T, TaskError>;
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.result).poll(cx).map(|result| result.map_err(|_| TaskError))
    }
}

//! Threads for client connections. Raft and the replicated state stay on the main thread.

use std::cell::OnceCell;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;

use super::{OsRuntime, allocator, group};
use crate::runtime::wake_queue::{QueuedWakes, WakeQueue};
use crate::runtime::{AbortOnDrop, Runtime, Task, channel::oneshot};

thread_local! {
    /// The queue for wake-ups of the thread's tasks. Empty if all tasks share one thread.
    static WAKE_QUEUE: OnceCell<Arc<WakeQueue>> = const { OnceCell::new() };
}

/// Period of a timer that always runs on a connection thread. tokio wakes a thread for each timer that ends before all
/// others, even for the thread's own. Deadlines of requests are later than this one.
const TICK: Duration = Duration::from_secs(1);

/// Threads that each run the tasks of some client connections. They end with their member.
pub struct ConnectionThreads(Vec<Handle>);

impl ConnectionThreads {
    /// Starts `count` threads. If there are any, wake-ups between them and the current thread are sent in batches.
    pub fn start(count: usize) -> io::Result<Self> {
        if count > 0 {
            queue_wakes();
        }
        (0..count).map(start_thread).collect::<io::Result<_>>().map(ConnectionThreads)
    }

    /// The number of threads.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Runs a task, and the tasks that it starts, on a thread.
    pub fn spawn<F: Future<Output = ()> + Send + 'static>(&self, thread: usize, task: F) -> Task<()> {
        let (sender, receiver) = oneshot::channel();
        let handle = self.0[thread].spawn(async move {
            group::supervised(task).await;
            let _ = sender.send(());
        });
        let handle = handle.abort_handle();
        Task::new(receiver, AbortOnDrop::new(move || handle.abort()))
    }
}

fn start_thread(number: usize) -> io::Result<Handle> {
    group::start_thread(format!("connections-{}", number + 1), None, async {
        queue_wakes();
        loop {
            OsRuntime::sleep(TICK).await;
            allocator::follow_releases();
        }
    })
}

/// From now on, tasks of this thread receive wake-ups of other threads in batches.
fn queue_wakes() {
    let queue = WakeQueue::new();
    let tasks = Arc::clone(&queue);
    OsRuntime::spawn_detached("wake-ups", async move { match tasks.run().await {} });
    WAKE_QUEUE.with(|cell| drop(cell.set(queue)));
}

/// Prepares a task of the current thread for wake-ups of other threads.
pub(super) fn with_queued_wakes<F>(task: F) -> QueuedWakes<F> {
    QueuedWakes::new(task, WAKE_QUEUE.with(|queue| queue.get().cloned()))
}

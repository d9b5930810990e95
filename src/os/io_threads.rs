//! The I/O threads of a directory. One performs a write and its sync without going back to the caller in between. Reads
//! have a second one, so that they wait for no sync.
//!
//! They ask Linux for short time slices unless there is a seccomp filter, so that they wake sooner on a busy machine.

use std::io;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::Builder;

use super::platform;
use crate::runtime::channel::oneshot;

type Work = Box<dyn FnOnce() + Send>;

/// Maximum number of operations queued for a thread.
const QUEUE_LENGTH: usize = 1024;

/// Clones share the threads, which end with the last clone.
#[derive(Clone)]
pub(super) struct IoThreads {
    main: SyncSender<Work>,
    /// Starts with the first read.
    reads: Arc<OnceLock<SyncSender<Work>>>,
    builder: fn() -> Builder,
}

impl IoThreads {
    pub fn start() -> io::Result<IoThreads> {
        let builder = Builder::new;
        Ok(IoThreads { main: start_thread(builder())?, reads: Arc::default(), builder })
    }

    /// New threads, or these if the system refuses another.
    pub fn for_subdirectory(&self) -> IoThreads {
        let own = |main| IoThreads { main, reads: Arc::default(), builder: self.builder };
        start_thread((self.builder)()).map_or_else(|_| self.clone(), own)
    }

    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        run_on(&self.main, work).await
    }

    /// Shares the thread of the writes for as long as the system refuses another.
    pub async fn read<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let started = || start_thread((self.builder)()).ok().map(|thread| self.reads.get_or_init(|| thread));
        run_on(self.reads.get().or_else(started).unwrap_or(&self.main), work).await
    }
}

fn start_thread(builder: Builder) -> io::Result<SyncSender<Work>> {
    let (thread, queue) = sync_channel::<Work>(QUEUE_LENGTH);
    let started = builder.spawn(move || {
        // A sync wakes this thread several times, each for a few microseconds of work.
        platform::prefer_short_slices();
        for work in queue {
            work();
            super::allocator::follow_releases();
        }
    });
    started.map(|_| thread).map_err(|error| {
        io::Error::new(error.kind(), format!("cannot start a thread: {error}; raise the limit on processes"))
    })
}

/// Blocks the caller's thread while the queue is full, which only happens if the disk is the bottleneck.
async fn run_on<T: Send + 'static>(
    thread: &SyncSender<Work>,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let gone = || io::Error::other("the directory's I/O thread ended");
    let (sender, receiver) = oneshot::channel();
    let work: Work = Box::new(move || {
        // Fails if the caller was dropped.
        let _ = sender.send(work());
    });
    thread.send(work).map_err(|_| gone())?;
    receiver.await.map_err(|_| gone())?
}

#[cfg(test)]
mod tests {
    use std::thread::{ThreadId, current};

    use super::*;

    /// The threads that perform a write and a read.
    fn used(threads: &IoThreads) -> [ThreadId; 2] {
        let id = || Ok(current().id());
        let both = async { [threads.run(id).await, threads.read(id).await].map(|id| id.expect("it ran")) };
        tokio::runtime::Builder::new_current_thread().build().expect("a runtime").block_on(both)
    }

    #[test]
    fn work_shares_a_thread_while_the_system_refuses_others() {
        // No system has the address space for this stack.
        let builder = || Builder::new().stack_size(usize::MAX / 4);
        let refused = IoThreads { builder, ..IoThreads::start().expect("a thread") };
        let [main, read] = used(&refused);
        assert_eq!(read, main);
        assert_eq!(used(&refused.for_subdirectory()), [main, main]);

        let allowed = IoThreads { builder: Builder::new, ..refused };
        assert_ne!(used(&allowed)[1], main);
        assert!(!used(&allowed.for_subdirectory()).contains(&main));
    }
}

//! The threads for a member's blocking work.
//!
//! tokio's pool wakes its idle threads in turn, so light work keeps all those of the largest burst alive. With a shorter
//! keep-alive it is often empty, and then it panics if the system refuses a new thread. This pool prefers the thread that
//! worked last, and never gives up its only one.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{self, Thread};
use std::time::Duration;

use crate::runtime::lock;

/// Idle time after which a thread exits, unless it is the only one.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
const MAX_THREADS: usize = 512;

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(super) struct BlockingPool {
    state: Mutex<State>,
    thread_exited: Condvar,
}

#[derive(Default)]
struct State {
    queue: VecDeque<Job>,
    /// In the order in which they became idle.
    idle: Vec<Thread>,
    threads: usize,
    is_closed: bool,
}

impl BlockingPool {
    /// Runs `job`, or drops it if the pool is closed. It waits for a busy thread only if no other can be started.
    pub fn submit(self: &Arc<Self>, job: Job) {
        self.submit_with(job, || thread::Builder::new().name("blocking".to_owned()));
    }

    fn submit_with(self: &Arc<Self>, job: Job, builder: impl FnOnce() -> thread::Builder) {
        let mut state = lock(&self.state);
        if state.is_closed {
            return;
        }
        state.queue.push_back(job);
        if let Some(idle) = state.idle.pop() {
            drop(state);
            idle.unpark();
        } else if state.threads < MAX_THREADS {
            let pool = self.clone();
            match builder().spawn(move || pool.work()) {
                Ok(_) => state.threads += 1,
                Err(error) => {
                    assert!(state.threads > 0, "cannot start a thread: {error}; raise the limit on processes")
                }
            }
        }
    }

    /// Waits for the jobs that were submitted, and ends all threads.
    pub fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.idle.drain(..).for_each(|idle| idle.unpark());
        while state.threads > 0 {
            state = self.thread_exited.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn work(&self) {
        while let Some(job) = self.next_job() {
            // A job deals with its own failure. `close` would wait forever for a thread that has unwound.
            drop(catch_unwind(AssertUnwindSafe(job)));
        }
    }

    /// `None` once the current thread has left the pool.
    fn next_job(&self) -> Option<Job> {
        let (current, mut state, mut was_unneeded) = (thread::current(), lock(&self.state), false);
        loop {
            if let Some(job) = state.queue.pop_front() {
                return Some(job);
            }
            if state.is_closed || was_unneeded && state.threads > 1 {
                state.threads -= 1;
                self.thread_exited.notify_all();
                return None;
            }
            state.idle.push(current.clone());
            drop(state);
            thread::park_timeout(KEEP_ALIVE);
            state = lock(&self.state);
            let place = state.idle.iter().position(|idle| idle.id() == current.id());
            was_unneeded = place.map(|place| state.idle.remove(place)).is_some();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Barrier, mpsc};

    use super::*;

    const BURST: usize = 64;
    const PATIENCE: Duration = Duration::from_secs(30);

    /// A pool that has just run [`BURST`] jobs at the same time.
    fn after_a_burst() -> Arc<BlockingPool> {
        let (pool, barrier) = (Arc::<BlockingPool>::default(), Arc::new(Barrier::new(BURST + 1)));
        for barrier in vec![barrier.clone(); BURST] {
            pool.submit(Box::new(move || _ = barrier.wait()));
        }
        barrier.wait();
        pool
    }

    #[expect(clippy::disallowed_methods, reason = "the pool's threads use the real clock")]
    fn pause(time: Duration) {
        thread::sleep(time);
    }

    #[test]
    fn the_threads_of_a_burst_exit_although_light_work_goes_on() {
        let pool = after_a_burst();
        let is_small = (0..6000).any(|_| {
            pause(PATIENCE / 6000);
            let (sender, done) = mpsc::channel();
            pool.submit(Box::new(move || _ = sender.send(())));
            done.recv_timeout(PATIENCE).expect("light work is done");
            lock(&pool.state).threads <= 2
        });
        assert!(is_small, "{} threads of the burst are left", lock(&pool.state).threads);
        pool.close();
    }

    #[test]
    fn work_goes_on_after_a_pause_although_the_system_refuses_threads() {
        // No system has the address space for this stack.
        let refused = || thread::Builder::new().stack_size(usize::MAX / 4);
        assert!(refused().spawn(|| ()).is_err());
        let (pool, (sender, done)) = (after_a_burst(), mpsc::channel());
        pause(2 * KEEP_ALIVE);
        for (number, sender) in vec![sender; 10_000].into_iter().enumerate() {
            pool.submit_with(Box::new(move || _ = sender.send(number)), refused);
        }
        assert_eq!(std::iter::from_fn(|| done.recv_timeout(PATIENCE).ok()).count(), 10_000);
        pool.close();
    }

    #[test]
    fn closing_waits_for_running_jobs_and_drops_later_ones() {
        let (pool, (sender, done)) = (Arc::<BlockingPool>::default(), mpsc::channel());
        let late = sender.clone();
        pool.submit(Box::new(|| panic!("on purpose")));
        pool.submit(Box::new(move || {
            pause(Duration::from_millis(100));
            _ = sender.send("running");
        }));
        pool.close();
        assert_eq!(done.try_recv(), Ok("running"));
        pool.submit(Box::new(move || _ = late.send("late")));
        assert_eq!(done.recv(), Err(mpsc::RecvError));
    }
}

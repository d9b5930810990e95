//! A channel that holds one value. Receivers wake in the order in which they started to wait.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use crate::runtime::lock;
use crate::runtime::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use crate::runtime::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

struct Shared<T> {
    value: RwLock<T>,
    /// Number of changes. Invariant: it only changes while `value` is locked for writing.
    version: AtomicU64,
    receivers: AtomicUsize,
    wait_list: Mutex<WaitList>,
}

struct WaitList {
    senders: usize,
    /// Waiting receivers. Invariant: their tickets ascend.
    waiters: VecDeque<(u64, Waker)>,
    last_ticket: u64,
}

impl WaitList {
    /// A search, because every open stream of a member waits for its stop.
    fn position(&self, ticket: u64) -> Option<usize> {
        self.waiters.binary_search_by_key(&ticket, |(ticket, _)| *ticket).ok()
    }
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, WaitList> {
        lock(&self.wait_list)
    }

    fn read(&self) -> RwLockReadGuard<'_, T> {
        self.value.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Changes the value. Wakes all waiting receivers if `modify` returns true.
    fn change(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        {
            let mut value = self.value.write().unwrap_or_else(PoisonError::into_inner);
            if !modify(&mut value) {
                return false;
            }
            self.version.fetch_add(1, Ordering::Release);
        }
        let mut waiting = self.lock();
        // Most channels have one receiver, whose next wait then needs no allocation.
        let first = waiting.waiters.pop_front();
        let others = (!waiting.waiters.is_empty()).then(|| std::mem::take(&mut waiting.waiters));
        drop(waiting);
        first.into_iter().chain(others.into_iter().flatten()).for_each(|(_, waker)| waker.wake());
        true
    }
}

/// The sending half. Clones send to the same receivers.
pub struct Sender<T>(Arc<Shared<T>>);

/// The receiving half.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// Of its last wait; 0 before the first.
    ticket: u64,
    seen: u64,
}

/// All senders are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closed;

/// Creates a channel that holds `value`.
pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let shared = Arc::new(Shared {
        value: RwLock::new(value),
        version: AtomicU64::new(0),
        receivers: AtomicUsize::new(1),
        wait_list: Mutex::new(WaitList { senders: 1, waiters: VecDeque::new(), last_ticket: 0 }),
    });
    (Sender(shared.clone()), Receiver { shared, ticket: 0, seen: 0 })
}

impl<T> Sender<T> {
    /// Replaces the value and wakes all receivers. Returns `value` as an error if there is no receiver.
    pub fn send(&self, value: T) -> Result<(), T> {
        if self.0.receivers.load(Ordering::Acquire) == 0 {
            return Err(value);
        }
        let mut value = value;
        self.0.change(|current| {
            std::mem::swap(current, &mut value);
            true
        });
        Ok(())
    }

    /// Replaces the value, even if there is no receiver.
    pub fn send_replace(&self, value: T) {
        self.send_if_modified(|old| {
            *old = value;
            true
        });
    }

    /// Changes the value in place and wakes all receivers if `modify` returns true.
    pub fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) -> bool {
        self.0.change(modify)
    }

    /// Reads the current value.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.0.read()
    }

    /// A new receiver that has seen the current value.
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver::join(&self.0, None)
    }
}

impl<T: Default> Default for Sender<T> {
    fn default() -> Self {
        channel(T::default()).0
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.lock().senders += 1;
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut waiting = self.0.lock();
        waiting.senders -= 1;
        if waiting.senders == 0 {
            let waiters = std::mem::take(&mut waiting.waiters);
            drop(waiting);
            for (_, waker) in waiters {
                waker.wake();
            }
        }
    }
}

/// A borrowed value. Senders block while it exists, so it must be dropped quickly.
pub type Ref<'a, T> = RwLockReadGuard<'a, T>;

impl<T> Receiver<T> {
    fn join(shared: &Arc<Shared<T>>, seen: Option<u64>) -> Self {
        shared.receivers.fetch_add(1, Ordering::AcqRel);
        let seen = seen.unwrap_or_else(|| shared.version());
        Receiver { shared: shared.clone(), ticket: 0, seen }
    }

    /// Waits for a new value and marks it as seen. Fails if there is none and all senders are gone.
    pub async fn changed(&mut self) -> Result<(), Closed> {
        let Receiver { shared, ticket, seen } = self;
        poll_fn(move |cx| {
            // Locked during the check, so that a concurrent send cannot miss this receiver.
            let mut waiting = shared.lock();
            let version = shared.version();
            if version != *seen {
                *seen = version;
                return Poll::Ready(Ok(()));
            }
            if waiting.senders == 0 {
                return Poll::Ready(Err(Closed));
            }
            if let Some(at) = waiting.position(*ticket) {
                waiting.waiters[at].1.clone_from(cx.waker());
            } else {
                waiting.last_ticket += 1;
                *ticket = waiting.last_ticket;
                waiting.waiters.push_back((*ticket, cx.waker().clone()));
            }
            Poll::Pending
        })
        .await
    }

    /// Reads the current value without marking it as seen.
    pub fn borrow(&self) -> Ref<'_, T> {
        self.shared.read()
    }

    /// Reads the current value and marks it as seen.
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        let value = self.shared.read();
        self.seen = self.shared.version();
        value
    }

    /// Waits until `accept` returns true for the value. Fails if all senders are gone before.
    pub async fn wait_for(&mut self, mut accept: impl FnMut(&T) -> bool) -> Result<(), Closed> {
        loop {
            if accept(&self.borrow()) {
                return Ok(());
            }
            self.changed().await?;
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver::join(&self.shared, Some(self.seen))
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, Ordering::AcqRel);
        if self.ticket != 0 {
            let mut waiting = self.shared.lock();
            waiting.position(self.ticket).map(|at| waiting.waiters.remove(at));
        }
    }
}

#[cfg(all(test, not(threads)))]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Wake};

    use super::*;

    struct Numbered(usize, Arc<Mutex<Vec<usize>>>);

    impl Wake for Numbered {
        fn wake(self: Arc<Self>) {
            lock(&self.1).push(self.0);
        }
    }

    #[test]
    fn the_remaining_receivers_wake_once_in_the_order_of_their_waits() {
        let ((sender, _first), woken) = (channel(0), Arc::new(Mutex::new(Vec::new())));
        let mut receivers: Vec<_> = (0..5).map(|_| Some(sender.subscribe())).collect();
        for (order, dropped, expected) in
            [(&[3, 0, 4, 3, 2][..], 4, &[3, 0, 2][..]), (&[2, 1, 0], 3, &[2, 1, 0])]
        {
            for number in order {
                let waker = Waker::from(Arc::new(Numbered(*number, woken.clone())));
                let receiver = receivers[*number].as_mut().expect("not dropped");
                drop(receiver.borrow_and_update());
                assert!(pin!(receiver.changed()).poll(&mut Context::from_waker(&waker)).is_pending());
            }
            receivers[dropped] = None;
            sender.send(1).expect("a receiver");
            assert_eq!(std::mem::take(&mut *lock(&woken)), expected);
        }
    }
}

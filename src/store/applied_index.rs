//! The last applied index, and the reads waiting for a later one.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crate::runtime::channel::oneshot;
use crate::runtime::lock;
use crate::runtime::sync::atomic::{AtomicU64, Ordering};
use crate::runtime::sync::{Mutex, MutexGuard};

/// The index of the last applied entry.
pub struct AppliedIndex {
    state: Mutex<State>,
    /// The first index that is not applied, so that assertions need no lock.
    next: AtomicU64,
}

struct State {
    index: Option<u64>,
    /// By awaited index, then by order of arrival. Waiters are woken in this order.
    waiters: BTreeMap<(u64, u64), oneshot::Sender<()>>,
    next_waiter: u64,
    is_closed: bool,
}

/// Completes once an index is applied, or fails if nothing more is. The index may never come: a deposed leader can name
/// one beyond the end of its successor's log.
pub struct Waiter<'a> {
    applied: &'a AppliedIndex,
    /// Its place among the waiters, until it has completed.
    key: Option<(u64, u64)>,
    receiver: oneshot::Receiver<()>,
}

impl Future for Waiter<'_> {
    type Output = Result<(), oneshot::error::RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let received = ready!(Pin::new(&mut self.receiver).poll(context));
        self.key = None;
        Poll::Ready(received)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        if let Some(key) = self.key {
            self.applied.lock().waiters.remove(&key);
        }
    }
}

impl AppliedIndex {
    pub fn new(index: Option<u64>) -> Self {
        AppliedIndex {
            state: Mutex::new(State { index, waiters: BTreeMap::new(), next_waiter: 0, is_closed: false }),
            next: AtomicU64::new(index.map_or(0, |index| index.saturating_add(1))),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// The index of the last applied entry; `None` before the first.
    pub fn get(&self) -> Option<u64> {
        self.lock().index
    }

    /// Whether the entry at `index` is applied. Takes no lock.
    pub(crate) fn includes(&self, index: u64) -> bool {
        index < self.next.load(Ordering::Acquire)
    }

    /// Number of waiting reads.
    pub fn waiters(&self) -> usize {
        self.lock().waiters.len()
    }

    /// Notes that all entries up to `index` are applied and visible to reads.
    pub fn advance(&self, index: u64) {
        let ready = {
            let mut state = self.lock();
            assert!(state.index <= Some(index), "the applied index never decreases");
            state.index = Some(index);
            self.next.store(index.saturating_add(1), Ordering::Release);
            let first_later = index.saturating_add(1);
            let later = state.waiters.split_off(&(first_later, 0));
            std::mem::replace(&mut state.waiters, later)
        };
        for (_, waiter) in ready {
            // Sending fails if the read gave up at its deadline.
            let _ = waiter.send(());
        }
    }

    /// Fails waiting and later reads, because nothing more is applied.
    pub fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        state.waiters.clear();
    }

    /// Whether [`AppliedIndex::close`] was called.
    pub(crate) fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    /// Waits for `index`; `None` if it is applied already.
    pub fn wait(&self, index: u64) -> Option<Waiter<'_>> {
        let mut state = self.lock();
        if state.index.is_some_and(|applied| applied >= index) {
            return None;
        }
        let (sender, receiver) = oneshot::channel();
        if state.is_closed {
            return Some(Waiter { applied: self, key: None, receiver });
        }
        let number = state.next_waiter;
        state.next_waiter += 1;
        state.waiters.insert((index, number), sender);
        Some(Waiter { applied: self, key: Some((index, number)), receiver })
    }
}

#[cfg(test)]
mod tests {
    use super::AppliedIndex;

    #[test]
    fn waiters_wake_when_their_index_is_applied() {
        let applied = AppliedIndex::new(None);
        let (mut first, mut second) = (applied.wait(3).unwrap(), applied.wait(5).unwrap());
        applied.advance(2);
        assert!(first.receiver.try_recv().is_err());
        applied.advance(4);
        assert!(first.receiver.try_recv().is_ok());
        assert!(second.receiver.try_recv().is_err());
        assert!(applied.wait(4).is_none());
        applied.advance(9);
        assert!(second.receiver.try_recv().is_ok());
        assert_eq!(applied.get(), Some(9));
    }

    #[test]
    fn abandoned_waiters_are_removed() {
        let applied = AppliedIndex::new(Some(0));
        let _waiting = applied.wait(5);
        for index in 1..10 {
            drop(applied.wait(index));
        }
        assert_eq!(applied.waiters(), 1);
    }
}

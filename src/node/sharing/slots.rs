//! Bounds how much blocking work runs at a time, so that it leaves processors to other requests. Users take turns,
//! and so do the connections of one user.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Requester;
use crate::runtime::channel::oneshot;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock};
use crate::types::{Error, Gauges};

/// Number of connections below which none is forgotten.
const MIN_REMEMBERED: usize = 64;

/// What identifies a user.
pub trait User: Ord + Clone + Default + Send + 'static {}

impl<U: Ord + Clone + Default + Send + 'static> User for U {}

/// The slots of a member. Clones share them.
#[derive(Clone)]
pub struct WorkSlots<U: User>(Arc<Shared<U>>);

struct Shared<U: User> {
    slots: usize,
    max_waiting: usize,
    queue: Mutex<Queue<U>>,
}

#[derive(Default)]
struct Queue<U: User> {
    taken: usize,
    last_number: u64,
    /// In order of arrival.
    waiting: BTreeMap<u64, Waiting<U>>,
    /// Number of requests that got a slot.
    served: u64,
    /// The last one of each user and connection. Some that have none waiting are forgotten.
    users_served: BTreeMap<U, u64>,
    connections_served: BTreeMap<Requester<U>, u64>,
}

struct Waiting<U: User> {
    requester: Requester<U>,
    slot: oneshot::Sender<Slot<U>>,
}

/// Permission to work. Passes to the next request on drop.
struct Slot<U: User>(WorkSlots<U>);

impl<U: User> Drop for Slot<U> {
    fn drop(&mut self) {
        lock(&self.0.0.queue).taken -= 1;
        self.0.grant();
    }
}

/// Leaves the queue on drop.
struct InQueue<'a, U: User> {
    slots: &'a WorkSlots<U>,
    number: u64,
}

impl<U: User> Drop for InQueue<'_, U> {
    fn drop(&mut self) {
        // Dropped after the lock is released.
        let _removed = lock(&self.slots.0.queue).waiting.remove(&self.number);
    }
}

impl<U: User> WorkSlots<U> {
    /// `slots` requests may work at the same time, and `max_waiting` wait.
    pub fn new(slots: usize, max_waiting: usize) -> Self {
        WorkSlots(Arc::new(Shared { slots, max_waiting, queue: Mutex::default() }))
    }

    /// Adds the gauges of running and waiting work.
    pub fn gauges(&self, [running, waiting]: [&'static str; 2], gauges: &mut Gauges) {
        let queue = lock(&self.0.queue);
        gauges.add(running, queue.taken).limit(self.0.slots);
        gauges.add(waiting, queue.waiting.len()).limit(self.0.max_waiting);
    }

    /// Runs `work` on a thread for blocking work once it is the turn of `requester`. A thread cannot be stopped, so
    /// the slot stays taken until `work` returns, even if this future is dropped.
    ///
    /// Errors: TooManyRequests, Stopped.
    pub async fn run<R: Runtime, T: Send + 'static>(
        &self,
        requester: Requester<U>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.run_with::<R, _, _>(requester, async {}, work).await
    }

    /// The same for work that also needs `resource`, for which it waits in its turn.
    pub(crate) async fn run_with<R: Runtime, T: Send + 'static, G: Send + 'static>(
        &self,
        requester: Requester<U>,
        resource: impl Future<Output = G>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let slot = (self.acquire(requester).await?, resource.await);
        let done = R::spawn_blocking("slow work", move || (work(), slot)).await;
        done.map(|(result, _)| result).map_err(|_| Error::Stopped)
    }

    /// Errors: TooManyRequests.
    async fn acquire(&self, requester: Requester<U>) -> Result<Slot<U>, Error> {
        let (slot, granted) = oneshot::channel();
        let number = lock(&self.0.queue).add(Waiting { requester, slot }, self.0.max_waiting)?;
        let _in_queue = InQueue { slots: self, number };
        self.grant();
        // Fails if a request of a user with fewer requests takes the place.
        granted.await.map_err(|_| Error::TooManyRequests)
    }

    /// Gives free slots to waiting requests.
    fn grant(&self) {
        loop {
            let mut queue = lock(&self.0.queue);
            assert!(queue.taken <= self.0.slots, "no more work runs than there are slots");
            if queue.taken >= self.0.slots {
                return;
            }
            let Some(next) = queue.take_next() else { return };
            queue.taken += 1;
            drop(queue);
            // Fails if the request has ended. The slot then passes on when it is dropped.
            let _ = next.slot.send(Slot(self.clone()));
        }
    }
}

impl<U: User> Queue<U> {
    /// Adds a request and returns its number. Errors: TooManyRequests if the queue is full, and no other user or
    /// connection has more requests in it.
    fn add(&mut self, request: Waiting<U>, max_waiting: usize) -> Result<u64, Error> {
        if self.waiting.len() >= max_waiting {
            let number = self.dispensable(&request.requester).ok_or(Error::TooManyRequests)?;
            self.waiting.remove(&number);
        }
        self.last_number += 1;
        self.waiting.insert(self.last_number, request);
        assert!(self.waiting.len() <= max_waiting, "a request enters a full queue only in place of another");
        Ok(self.last_number)
    }

    /// The last request of the user with the most requests, if they are more than those of `requester` with one more.
    fn dispensable(&self, requester: &Requester<U>) -> Option<u64> {
        let (mut users, mut connections) = (BTreeMap::new(), BTreeMap::new());
        for Waiting { requester, .. } in self.waiting.values() {
            *users.entry(&requester.user).or_insert(0) += 1;
            *connections.entry(requester).or_insert(0) += 1;
        }
        let rank = |of: &Requester<U>| {
            let count = |count: Option<&usize>| count.copied().unwrap_or(0);
            (count(users.get(&of.user)), count(connections.get(of)))
        };
        let ranks = self.waiting.iter().map(|(number, waiting)| (rank(&waiting.requester), *number));
        let ((of_user, of_connection), number) = ranks.max()?;
        let (own, own_connection) = rank(requester);
        let is_own = self.waiting.get(&number)?.requester.user == requester.user;
        let gives_way = if is_own { of_connection > own_connection + 1 } else { of_user > own + 1 };
        gives_way.then_some(number)
    }

    /// Removes the request whose user, and then whose connection, was served the longest ago.
    fn take_next(&mut self) -> Option<Waiting<U>> {
        let turn = |of: &Requester<U>| (self.users_served.get(&of.user), self.connections_served.get(of));
        let next = self.waiting.iter().min_by_key(|(number, waiting)| (turn(&waiting.requester), **number));
        let number = *next?.0;
        let next = self.waiting.remove(&number)?;
        self.served += 1;
        self.users_served.insert(next.requester.user.clone(), self.served);
        self.connections_served.insert(next.requester.clone(), self.served);
        self.forget_absent();
        Some(next)
    }

    /// Bounds the memory for users and connections that no longer wait.
    fn forget_absent(&mut self) {
        if self.connections_served.len() > 2 * self.waiting.len() + knob!(MIN_REMEMBERED, 1) {
            let waiting: BTreeSet<_> = self.waiting.values().map(|waiting| &waiting.requester).collect();
            let users: BTreeSet<_> = waiting.iter().map(|requester| &requester.user).collect();
            self.users_served.retain(|user, _| users.contains(user));
            self.connections_served.retain(|requester, _| waiting.contains(requester));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::mpsc;
    use std::task::{Context, Poll, Waker};
    use std::time::Duration;

    use super::*;
    use crate::os::OsRuntime;
    use crate::runtime::timeout;

    const WAITING: usize = 64;

    fn poll<F: Future>(future: &mut Pin<Box<F>>) -> Poll<F::Output> {
        future.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    fn by(user: &'static str, connection: u64) -> Requester<&'static str> {
        Requester { user, connection }
    }

    #[test]
    fn waiting_requests_are_bounded() {
        let slots = WorkSlots::new(1, WAITING);
        let one = || Box::pin(slots.acquire(by("ann", 1)));
        let Poll::Ready(Ok(slot)) = poll(&mut one()) else { panic!("the slot is free") };
        let mut waiting: Vec<_> = (0..WAITING).map(|_| one()).collect();
        assert!(waiting.iter_mut().all(|request| poll(request).is_pending()));
        assert!(matches!(poll(&mut one()), Poll::Ready(Err(Error::TooManyRequests))));
        // A request that gives up makes space for another one.
        waiting.pop();
        assert!(poll(&mut one()).is_pending());
        drop(slot);
        assert!(matches!(poll(&mut waiting[0]), Poll::Ready(Ok(_))));
    }

    #[test]
    fn users_and_their_connections_take_turns() {
        let slots = WorkSlots::new(1, WAITING);
        let Poll::Ready(Ok(mut slot)) = poll(&mut Box::pin(slots.acquire(by("root", 1)))) else {
            panic!("the slot is free")
        };
        let guesses = (0..WAITING).map(|_| ("root", 1));
        let mut waiting: Vec<_> = guesses
            .chain([("ann", 2), ("root", 3), ("ann", 2)])
            .map(|(user, connection)| {
                let mut request = Box::pin(slots.acquire(by(user, connection)));
                assert!(poll(&mut request).is_pending(), "there is space for {user}");
                ((user, connection), request)
            })
            .collect();
        // Some guesses have given their places to others.
        waiting.retain_mut(|(_, request)| poll(request).is_pending());
        assert_eq!(waiting.len(), WAITING);
        let mut served = Vec::new();
        for _ in 0..5 {
            drop(slot);
            let granted = waiting.iter_mut().enumerate().find_map(|(at, (requester, request))| {
                let Poll::Ready(Ok(slot)) = poll(request) else { return None };
                Some((at, *requester, slot))
            });
            let (at, requester, next) = granted.expect("a waiting request gets the slot");
            served.push(requester);
            drop(waiting.remove(at));
            slot = next;
        }
        assert_eq!(served, [("ann", 2), ("root", 3), ("ann", 2), ("root", 1), ("root", 1)]);
    }

    #[test]
    fn a_slot_is_taken_as_long_as_its_thread_works() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async {
            let slots = WorkSlots::new(1, WAITING);
            let (finish, finished) = mpsc::channel::<()>();
            let work = slots.run::<OsRuntime, _>(by("ann", 1), move || finished.recv());
            assert!(timeout::<OsRuntime, _>(Duration::from_millis(20), work).await.is_none());
            assert!(poll(&mut Box::pin(slots.acquire(by("ann", 1)))).is_pending());
            finish.send(()).expect("the thread still works");
            assert!(slots.acquire(by("ann", 1)).await.is_ok());
        });
    }
}

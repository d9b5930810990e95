//! A queue of requests that are served in batches. Each request has a channel for its response.

use std::collections::VecDeque;

use super::{Notify, oneshot};
use crate::runtime::lock;
use crate::runtime::sync::{Mutex, MutexGuard};

/// A queued request.
pub struct Queued<Request, Response> {
    /// The request.
    pub request: Request,
    /// Takes the response. Sending fails if the client gave up at its deadline.
    pub response: oneshot::Sender<Response>,
}

/// Requests in order of arrival, taken in batches by one task.
pub struct BatchQueue<Request, Response> {
    state: Mutex<State<Request, Response>>,
    /// Notified when `State::wanted` requests are queued.
    enough: Notify,
}

struct State<Request, Response> {
    queued: VecDeque<Queued<Request, Response>>,
    /// The number of requests that the serving task waits for.
    wanted: usize,
    is_closed: bool,
}

impl<Request, Response> State<Request, Response> {
    /// On a closed queue, the receiver fails at once.
    fn push(&mut self, request: Request) -> oneshot::Receiver<Response> {
        let (response, receiver) = oneshot::channel();
        if !self.is_closed {
            self.queued.push_back(Queued { request, response });
        }
        receiver
    }
}

impl<Request, Response> Default for BatchQueue<Request, Response> {
    fn default() -> Self {
        let state = State { queued: VecDeque::new(), wanted: 1, is_closed: false };
        BatchQueue { state: Mutex::new(state), enough: Notify::new() }
    }
}

impl<Request, Response> BatchQueue<Request, Response> {
    fn lock(&self) -> MutexGuard<'_, State<Request, Response>> {
        lock(&self.state)
    }

    /// Queues a request. The receiver gets the response; it fails if the queue is closed before.
    pub fn push(&self, request: Request) -> oneshot::Receiver<Response> {
        let mut state = self.lock();
        let receiver = state.push(request);
        self.notify(state);
        receiver
    }

    /// Queues many requests at once.
    pub fn push_all(&self, requests: Vec<Request>) -> Vec<oneshot::Receiver<Response>> {
        let mut state = self.lock();
        let receivers = requests.into_iter().map(|request| state.push(request)).collect();
        self.notify(state);
        receivers
    }

    fn notify(&self, state: MutexGuard<'_, State<Request, Response>>) {
        let is_enough = state.queued.len() >= state.wanted;
        drop(state);
        if is_enough {
            self.enough.notify_one();
        }
    }

    /// The number of queued requests.
    pub fn len(&self) -> usize {
        self.lock().queued.len()
    }

    /// Whether no request is queued.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Waits until `wanted` requests, at least one, are queued.
    pub async fn wait_for(&self, wanted: usize) {
        while !self.has(wanted.max(1)) {
            self.enough.notified().await;
        }
    }

    /// Whether `wanted` requests are queued. Pushes notify from that number on.
    fn has(&self, wanted: usize) -> bool {
        let mut state = self.lock();
        state.wanted = wanted;
        state.queued.len() >= wanted
    }

    /// Takes the queued requests, at most `limit`.
    pub fn take_queued(&self, limit: usize) -> Vec<Queued<Request, Response>> {
        let mut state = self.lock();
        let count = state.queued.len().min(limit);
        state.queued.drain(..count).collect()
    }

    /// Takes the queued requests up to the first that does not fit.
    pub fn take_while(&self, mut fits: impl FnMut(&Request) -> bool) -> Vec<Queued<Request, Response>> {
        let mut state = self.lock();
        let count = state.queued.iter().take_while(|queued| fits(&queued.request)).count();
        state.queued.drain(..count).collect()
    }

    /// Fails the queued requests and all later ones. For a queue that is no longer served.
    pub fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        let queued = std::mem::take(&mut state.queued);
        drop(state);
        drop(queued);
    }
}

/// Gives all requests of a batch the same response.
pub fn respond_to_all<Request, Response: Clone>(batch: Vec<Queued<Request, Response>>, response: &Response) {
    for queued in batch {
        let _ = queued.response.send(response.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake, Waker};

    use super::*;

    /// Counts its wake-ups.
    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl WakeCounter {
        fn count(&self) -> usize {
            self.0.load(Ordering::Relaxed)
        }
    }

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn is_ready(wait: Pin<&mut impl Future<Output = ()>>, wakes: &Arc<WakeCounter>) -> bool {
        let waker = Waker::from(Arc::clone(wakes));
        wait.poll(&mut Context::from_waker(&waker)).is_ready()
    }

    #[test]
    fn a_waiting_task_wakes_once_enough_requests_are_queued() {
        let (queue, wakes) = (BatchQueue::<u8, ()>::default(), Arc::new(WakeCounter::default()));
        let mut wait = pin!(queue.wait_for(3));
        let mut responses = vec![queue.push(1)];
        assert!(!is_ready(wait.as_mut(), &wakes));
        responses.push(queue.push(2));
        assert_eq!(wakes.count(), 0);
        responses.extend(queue.push_all(vec![3, 4]));
        assert_eq!(wakes.count(), 1);
        assert!(is_ready(wait, &wakes));
        let taken: Vec<u8> = queue.take_queued(3).into_iter().map(|queued| queued.request).collect();
        assert_eq!((taken, queue.len()), (vec![1, 2, 3], 1));
    }

    #[test]
    fn an_abandoned_wait_for_many_does_not_delay_a_wait_for_one() {
        let (queue, wakes) = (BatchQueue::<u8, ()>::default(), Arc::new(WakeCounter::default()));
        assert!(!is_ready(pin!(queue.wait_for(3)), &wakes));
        let mut wait = pin!(queue.wait_for(1));
        assert!(!is_ready(wait.as_mut(), &wakes));
        let _response = queue.push(1);
        assert_eq!(wakes.count(), 1);
        assert!(is_ready(wait, &wakes));
        let _response = queue.push(2);
        assert!(is_ready(pin!(queue.wait_for(0)), &wakes));
    }

    #[test]
    fn a_closed_queue_fails_queued_and_later_requests() {
        let queue = BatchQueue::<u8, ()>::default();
        let mut queued = queue.push(1);
        queue.close();
        let mut later = queue.push(2);
        assert!(queue.is_empty());
        for response in [&mut queued, &mut later] {
            assert_eq!(response.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        }
    }
}

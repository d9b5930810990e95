//! One watch of the v2 API.

use std::collections::VecDeque;
use std::sync::Arc;

use super::hub::Hub;
use super::queues::Queue;
use crate::node::Node;
use crate::node::requests::Listed;
use crate::node::sharing::account::Charge;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::Runtime;
use crate::runtime::channel::Notify;
use crate::state::v2::{Caller, Event, Need, Read, Refusal};

/// The memory of a watcher besides its path and its queued events.
const WATCHER_BYTES: usize = 1024;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Watch {
    /// The first index of interest; 0 for the next one.
    pub since: u64,
    /// Otherwise it ends with its first event.
    pub is_stream: bool,
}

pub(crate) struct Watcher<R: Runtime> {
    node: Node<R>,
    hub: Arc<Hub<R>>,
    id: u64,
    wake: Arc<Notify>,
    caller: Caller,
    need: Need,
    _charge: Charge,
    _listed: Option<Listed>,
}

impl<R: Runtime> Watcher<R> {
    /// Returns the watcher with the store's index. Errors: HistoryCleared, TooManyRequests.
    pub(super) fn begin(
        node: Node<R>,
        hub: Arc<Hub<R>>,
        read: &Read,
        Watch { since, is_stream }: Watch,
        caller: Caller,
        memory: &ClientMemory,
    ) -> Result<(Self, u64), Refusal> {
        let _listed = node.list_watchers(None);
        hub.counts.watches.increment();
        let (path, is_recursive, wake) = (read.path.clone(), read.is_recursive, Arc::new(Notify::new()));
        let _charge = memory.reserve(WATCHER_BYTES + 2 * path.as_bytes().len())?;
        let mut published = hub.lock();
        let index = published.store.index();
        let since = if since == 0 { index + 1 } else { since };
        let (events, charge) = (VecDeque::new(), memory.watch_charge());
        let mut queue = Queue {
            path,
            is_recursive,
            is_stream,
            since,
            events,
            charge,
            is_closed: false,
            wake: wake.clone(),
        };
        for event in published.store.events_from(since)?.filter(|it| it.is_found_by(&read.path, is_recursive))
        {
            queue.push(event);
            if queue.is_closed {
                break;
            }
        }
        // The history has given it the events that are still in the backlog.
        queue.since = since.max(index + 1);
        let id = published.queues.add(queue);
        drop(published);
        Ok((Watcher { node, hub, id, wake, caller, need: read.need(), _charge, _listed }, index))
    }

    /// `None` at the end of the watch, and once its client has lost the permission.
    pub async fn next(&mut self) -> Option<Arc<Event>> {
        loop {
            if self.node.locks_v2(self.hub.snapshot().store.access()) {
                return None;
            }
            {
                let mut published = self.hub.lock();
                published.store.access().permit(&self.caller, &self.need).ok()?;
                let queue = published.queues.get(self.id);
                match queue.pop() {
                    None if !queue.is_closed => {}
                    event => return event,
                }
            }
            self.wake.notified().await;
        }
    }
}

impl<R: Runtime> Drop for Watcher<R> {
    fn drop(&mut self) {
        self.hub.lock().queues.remove(self.id);
    }
}

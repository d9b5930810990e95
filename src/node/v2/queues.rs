//! The events that v2 watchers have yet to receive.
//!
//! A watcher that cannot be given an event is closed after those that it has. Its client then resumes by index, so it
//! never skips one unawares.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::node::sharing::account::Charge;
use crate::node::sharing::budget::Urgency;
use crate::runtime::channel::Notify;
use crate::v2::{Change, Event, Path, Store};

/// Of all events of a queue but the first. Each may keep a deleted value in memory.
const MAX_QUEUED_BYTES: u64 = 4 << 20;

pub(super) struct Queue {
    pub path: Path,
    pub is_recursive: bool,
    pub is_stream: bool,
    /// The first index of interest.
    pub since: u64,
    pub events: VecDeque<Arc<Event>>,
    /// For all events but the first.
    pub charge: Charge,
    pub is_closed: bool,
    pub wake: Arc<Notify>,
}

impl Queue {
    pub fn push(&mut self, event: &Arc<Event>) {
        if self.is_closed || event.index() < self.since {
            return;
        }
        let bytes = self.charge.bytes() as u64 + if self.events.is_empty() { 0 } else { event.bytes() };
        let fits = bytes <= MAX_QUEUED_BYTES
            && !(self.is_stream && buggify!("full v2 queue"))
            && self.charge.resize(bytes as usize, Urgency::Fair).is_ok();
        sometimes!("a v2 watcher falls too far behind", !fits);
        self.events.extend(fits.then(|| event.clone()));
        self.is_closed = !fits || !self.is_stream;
        self.wake.notify_one();
    }

    pub fn pop(&mut self) -> Option<Arc<Event>> {
        let event = self.events.pop_front()?;
        assert!(
            self.is_stream || self.is_closed && self.events.is_empty(),
            "a watch that is not a stream ends with its first event"
        );
        drop(self.charge.split(self.events.front().map_or(0, |first| first.bytes() as usize)));
        assert_eq!(self.charge.bytes() > 0, self.events.len() > 1, "all events but the first are charged");
        Some(event)
    }
}

#[derive(Default)]
pub(super) struct Queues {
    by_id: BTreeMap<u64, Queue>,
    /// Invariant: has the paths of `by_id`.
    by_path: BTreeSet<(Path, u64)>,
    /// The lengths of those paths, so that an event looks up only the ancestors that may be watched.
    by_length: BTreeSet<(usize, u64)>,
    last_id: u64,
}

impl Queues {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn add(&mut self, queue: Queue) -> u64 {
        self.last_id += 1;
        self.by_path.insert((queue.path.clone(), self.last_id));
        self.by_length.insert((queue.path.as_bytes().len(), self.last_id));
        self.by_id.insert(self.last_id, queue);
        self.last_id
    }

    pub fn get(&mut self, id: u64) -> &mut Queue {
        self.by_id.get_mut(&id).expect("only its watcher removes a queue")
    }

    pub fn remove(&mut self, id: u64) {
        let queue = self.by_id.remove(&id).expect("a queue is removed once");
        self.by_length.remove(&(queue.path.as_bytes().len(), id));
        self.by_path.remove(&(queue.path, id));
        assert_eq!(
            [self.by_path.len(), self.by_length.len()],
            [self.len(); 2],
            "both indexes list each queue once"
        );
    }

    fn at(&mut self, path: &Path, mut visit: impl FnMut(&mut Queue)) {
        for (_, id) in self.by_path.range((path.clone(), 0)..=(path.clone(), u64::MAX)) {
            visit(self.by_id.get_mut(id).expect("both maps have it"));
        }
    }

    pub fn notify(&mut self, Change { event, removed }: &Change) {
        if self.by_id.is_empty() {
            return;
        }
        // etcd sends a stream the removal of its own path twice: as one of the removed nodes, and as any event.
        let own = event.action.removes().then_some(&event.path);
        removed
            .iter()
            .chain(own)
            .chain([&event.path])
            .for_each(|path| self.at(path, |queue| queue.push(event)));
        let is_watched =
            |length: &usize| self.by_length.range((*length, 0)..(*length + 1, 0)).next().is_some();
        let lengths: Vec<usize> = event.path.ancestor_lengths().filter(is_watched).collect();
        for directory in lengths
            .into_iter()
            .map(|length| event.path.cut(length))
            .chain([Path::root()])
            .filter(|it| event.is_visible_in(it))
        {
            self.at(&directory, |queue| {
                if queue.is_recursive {
                    queue.push(event);
                }
            });
        }
    }

    /// After a snapshot has replaced the store `before`.
    pub fn catch_up(&mut self, before: &Store, store: &Store) {
        for queue in self.by_id.values_mut() {
            let (path, is_recursive) = (queue.path.clone(), queue.is_recursive);
            let Ok(events) = store.events_from(queue.since.max(before.index() + 1)) else {
                queue.is_closed = true;
                queue.wake.notify_one();
                continue;
            };
            sometimes!("a v2 watcher follows a snapshot");
            let is_wanted = |event: &&Arc<Event>| {
                event.path == path
                    || is_recursive && event.is_visible_in(&path)
                    || event.action.removes() && path.below(&event.path).is_some()
            };
            events.filter(is_wanted).for_each(|event| queue.push(event));
        }
    }
}
